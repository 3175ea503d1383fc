// Powercut writes to a group of three nodes whose disks forget what was not
// synced, cuts the power of all of them at once, again and again, and looks
// whether everything is there that was acknowledged. It tells two stories: of the log
// (log.go) and of the table (table.go). It needs Linux with FUSE and the right to mount.
//
//	go build -o parlor ./cmd/parlor
//	go -C testdata/powercut run . -parlor ../../parlor
//
// With -lie it must fail: that shows that it can.
package main

import (
	"flag"
	"fmt"
	"os"
	"time"
)

type options struct {
	binary string
	seed   uint64
	port   int
	lie    bool
}

func main() {
	var o options
	flag.StringVar(&o.binary, "parlor", "../../parlor", "the program to test")
	flag.Uint64Var(&o.seed, "seed", uint64(time.Now().UnixNano()), "of what the disks lose")
	flag.IntVar(&o.port, "port", 19400, "first of the ports to use")
	flag.BoolVar(&o.lie, "lie", false, "let the disks say that they have synced when they have not: losses must be found")
	writes := flag.Int("writes", 1_000_000, "acknowledged writes to make for the log")
	cuts := flag.Int("cuts", 20, "times that the power is cut in the middle of these; 0: leave that story out")
	rounds := flag.Int("rounds", 3, "times that it is cut at each moment of a table's life; 0: leave that story out")
	flag.Parse()
	fmt.Printf("seed %d\n", o.seed)
	var err error
	if *cuts > 0 {
		err = withGroup(o, [3]int{}, func(g *group) error { return cutLog(g, *writes, *cuts) })
	}
	if *rounds > 0 && err == nil {
		err = withGroup(o, smallDisks, func(g *group) error { return cutTable(g, o.seed, *rounds) })
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "powercut:", err)
		os.Exit(1)
	}
}
