# make            what there is to make
STATICCHECK = go run honnef.co/go/tools/cmd/staticcheck@v0.8.2
GOVULNCHECK = go run golang.org/x/vuln/cmd/govulncheck@v1.10.0
RELEASE_GO  = $(shell cat cmd/parlor/packaging/toolchain)
RACED       = ./storage/... ./raftfsm/... ./node/... ./resp/... ./core/... ./api/... ./pipeline/... ./crowd/...
LONG        = $(shell find . -name '*_test.go' | xargs awk -F '[^A-Za-z0-9_]' '/^func (Test|Fuzz)/ { test = $$2 } /long\.(Test|Rounds)|rapid\.Check/ { print test }' | sort -u | paste -s -d '|' -)
export CGO_ENABLED ?= 0

help: ## this list
	@grep -E '^[a-z-]+:.*## ' Makefile | sed -E 's/^([a-z-]+):.*## /  make \1\t/' | expand -t 20

build: ## ./parlor
	go build -trimpath -o parlor ./cmd/parlor

release: ## static binaries for amd64 and arm64, deb, rpm and checksums in ./dist
	cmd/parlor/packaging/release.sh

advisories: ## whether a release would call code with a known vulnerability (DB=file://… where Go's list cannot be reached)
	GOTOOLCHAIN=$(RELEASE_GO) $(GOVULNCHECK) $(if $(DB),-db $(DB)) ./cmd/parlor

demo: ## three nodes, a demo shop and two agents on this machine
	go run ./cmd/parlor demo

test: ## everything that the README's test command runs
	go test ./...

long: ## in full, the tests that it leaves out or cuts short (testdata/long)
	go test -run '^($(LONG))$$' ./...

check: ## gofmt, vet (for macOS and Windows too), module checksums, staticcheck; that the fault battery fits the sources
	@test -z "$$(gofmt -l . | tee /dev/stderr)" || { echo "run gofmt -w on the files above"; exit 1; }
	go vet ./...
	GOOS=darwin go vet ./...
	GOOS=windows go vet ./...
	go mod verify
	$(STATICCHECK) ./...
	go -C testdata/chaos test -count=1 .
	go -C testdata/powercut vet .
	go -C testdata/compare vet .

race: ## the packages with goroutines of their own, under the race detector
	CGO_ENABLED=1 go test -race -run . -timeout 20m $(RACED)

shaken: ## all tests, TIMES=1, on a machine that stands still now and then: finds those that fail only sometimes
	go test -exec $(CURDIR)/testdata/shake.sh -run . -count=$(or $(TIMES),1) -timeout 2h ./...

web: ## bundle the widget and the console anew into web/dist
	go run ./web/build

types: ## check the types of the widget and the console, which the bundler does not (npm)
	npx --yes -p typescript@7.0.2 tsc -p web

golden: ## rewrite the golden files from what the code does now; read the diff
	go test ./rules ./core ./resp ./storage/redis ./cmd/parlor -update

logs: ## record NAME=… in testdata/logs: random logs (of one KIND=…) with the states they lead to, to which all later programs are held (redis-server)
	PARLOR_NEW_LOGS=$(or $(NAME),$(error give it a NAME)) go test ./raftfsm -run 'TestRecordLogs$$/$(KIND)' -count=1 -timeout 30m -coverpkg ./raftfsm,./core,./storage/redis,./storage/keyspace

differential: ## a million random commands against a real redis-server, a million over sockets, a million hostile ones, and a million on a cold table
	PARLOR_DIFFERENTIAL=1000000 go test ./storage/redis ./resp ./core ./raftfsm -run 'Differential|Hostile' -count=1 -timeout 60m -v

mob: ## VISITS=20000 connections do all that clients can, to each other too, and leave in all ways: nothing hangs or stays behind
	PARLOR_MOB=$(or $(VISITS),20000) go test ./resp -run 'TestAMobLeavesNothingBehind$$' -count=1 -timeout 60m -v

redis-suite: build ## Redis's own tests, of a checkout of 7.0.15 at REDIS_SRC=…, against this build (UNITS=…; Linux, tclsh)
	testdata/redis-suite/run.sh $(CURDIR)/parlor "$(REDIS_SRC)" $(UNITS)

portable: ## COMMANDS=100000 hostile ones, the golden vectors and the chat's scenarios come to the same on arm64 and with the next Go (amd64, qemu-user)
	testdata/portable.sh $(or $(COMMANDS),100000)

transcript: ## run the first chat on three real nodes and write docs/first-chat.md
	PARLOR_TRANSCRIPT=../../docs/first-chat.md go test ./cmd/parlor -run 'TestFirstChat$$' -count=1 -v

bench: ## Go benchmarks of the store, the state machine and the rules
	go test -run '^$$' -bench . -benchmem ./storage/... ./raftfsm ./rules ./resp

figures: ## writes during a backup of 1 GB, and the restart of a node with it
	PARLOR_FIGURES=1024 go test ./cmd/parlor -run 'TestBackupFigures$$' -count=1 -timeout 20m -v

stalls: ## how long writes take on NODES=3 while checkpoints, compactions and snapshots go on
	PARLOR_STALLS=60 PARLOR_NODES=$(NODES) go test ./cmd/parlor -run 'TestStallFigures$$' -count=1 -timeout 20m -v

bursts: ## how long writes take after each of BURSTS=3 that fill the memory of a node with 1 GB
	PARLOR_BURSTS=$(or $(BURSTS),3) go test ./cmd/parlor -run 'TestBurstFigures$$' -count=1 -timeout 60m -v

floods: ## how long writes take at each of three nodes while others write KEYS=2000000 faster than disks with IOPS=3000 do (Linux, root)
	PARLOR_FLOOD=$(or $(KEYS),2000000) PARLOR_SLOW_DISKS=$(or $(IOPS),3000) go test ./cmd/parlor -run 'TestFloodFigures$$' -count=1 -timeout 60m -v

expiry: ## writes while gigabytes on the disk expire together, SECONDS=60 after the filling began (Linux)
	PARLOR_EXPIRY=$(or $(SECONDS),60) go test ./cmd/parlor -run 'TestExpiryFigures$$' -count=1 -timeout 20m -v

cold: ## commands that look up thousands of rows, in keys of ELEMENTS=1000000, and feeds and queues, all on the disk only (Linux, root)
	PARLOR_COLD=$(or $(ELEMENTS),1000000) go test ./cmd/parlor -run 'TestCold(Feed)?Figures$$' -count=1 -timeout 30m -v

large: ## what a node with KEYS=10000000 keys costs beside one with 10 000, its restart, and a flush of all of them (Linux)
	PARLOR_LARGE_KEYS=$(or $(KEYS),10000000) go test ./cmd/parlor -run 'TestLargeFigures$$' -count=1 -timeout 3h -v

huge: ## a node with GB=20 of values: its memory, reads and writes at random, restart, compaction (Linux, 4 × GB of disk)
	PARLOR_HUGE=$(or $(GB),20) go test ./cmd/parlor -run 'TestHugeFigures$$' -count=1 -timeout 3h -v

huge-group: ## three nodes with GB=4 of values and 1 GB of memory each: two join, one is reseeded, a backup is restored (Linux, 12 × GB of disk)
	PARLOR_HUGE_GROUP=$(or $(GB),4) go test ./cmd/parlor -run 'TestHugeGroup$$' -count=1 -timeout 3h -v

crowded: ## a node with GB=4 of values on a disk (FS=ext4, xfs, btrfs) that has no room to compact them: its file does not grow (Linux, root)
	PARLOR_CROWDED=$(or $(GB),4) PARLOR_FS=$(FS) go test ./cmd/parlor -run 'TestCrowdedDisk$$' -count=1 -timeout 3h -v

slow-disks: ## three nodes on disks that take 100 requests a second: a cold start, a write of half a minute, checkpoints; a leader who alone has one (Linux, root)
	PARLOR_SLOW_DISKS=$(or $(IOPS),100) go test ./cmd/parlor -run 'TestSlowDisks' -count=1 -timeout 30m -v

tight: ## three nodes with 1 GB each under loads that would take more: copies, large values, many readers, a node that is slow or away (Linux)
	PARLOR_TIGHT=20 go test ./cmd/parlor -run 'TestTightMemory$$' -count=1 -timeout 90m -v

strangers: ## thousands without a password at a leader with 1 GB: handshakes, pipelines, bodies that do not end (Linux)
	PARLOR_STRANGERS=25 go test ./cmd/parlor -run 'TestStrangers$$' -count=1 -timeout 20m -v

large-keys: ## how long single commands on keys of a million elements stop the state machine
	PARLOR_LARGE=1000000 go test ./storage/redis -run 'LargeKeys$$' -count=1 -timeout 2h -v

failover: ## ROUNDS=20 kills, transfers and standstills of the leader as a client sees them, and the memory of idle nodes
	PARLOR_FAILOVER=$(or $(ROUNDS),20) go test ./cmd/parlor -run 'Test(Failover|Standstill)Figures$$' -count=1 -timeout 30m -v

browsers: ## ROUNDS=60 of chats over bad lines while nodes fail and are restored: windows and consoles show what the group has (Linux, Node 20)
	PARLOR_BROWSERS=$(or $(ROUNDS),60) go test ./cmd/parlor -run 'TestBrowsersShow' -count=1 -timeout 0 -v

powercut: build ## all power is cut, on disks that forget what was not synced: in a million writes, in checkpoints, compactions, installations and starts (Linux, FUSE, root)
	go -C testdata/powercut run . -parlor $(CURDIR)/parlor

chaos: ## MINUTES=5 of nodes killed, paused and cut off, disks full and clocks set under load; what clients saw is checked (SEED=… repeats, Linux)
	go -C testdata/chaos run . -source $(CURDIR) -minutes $(or $(MINUTES),5) $(if $(SEED),-seed $(SEED)) $(if $(OUT),-out $(abspath $(OUT)))

simulation: ## three times RUNS=10000 groups of raft and its transport in virtual time, then whole members, operators and recoveries for MINUTES=5 each: requests are lost, late and repeated
	PARLOR_SIMULATION=$(or $(RUNS),10000) go test ./node/transport/simulation -count=1 -timeout 0 -v
	PARLOR_STORM=$(or $(MINUTES),5)m go test ./node -run 'WeatherAStorm$$' -count=1 -timeout 0 -v

mixed: ## upgrades under load, in every order, with steps back: from the commit in cmd/parlor/testdata/previous, and to the next level
	PARLOR_MIXED=1 go test ./cmd/parlor -run 'TestMixedVersions$$' -count=1 -timeout 60m -v

damage: ## every byte of a log cut off, every bit turned over, every crash twice
	PARLOR_DAMAGE=1 go test ./raftfsm ./storage -run 'CutOff|TurnsOver|TurnOver|CrashesAtAnyPoint|IsSound|Proofreader' -count=1 -timeout 60m -v

properties: ## each property test again and again for SECONDS=60 (PACKAGES=./...): finds the case that fails one run of CI in a hundred
	testdata/properties.sh $(or $(SECONDS),60) $(or $(PACKAGES),./...)

fuzz: ## each fuzz target for a minute (PACKAGES=./...)
	testdata/fuzz.sh $(or $(PACKAGES),./...)

.PHONY: help build release advisories demo test long check race shaken web golden logs differential mob redis-suite portable transcript bench figures properties fuzz powercut chaos simulation damage stalls bursts floods expiry cold large huge huge-group crowded slow-disks tight strangers large-keys mixed failover browsers
.DEFAULT_GOAL := help
