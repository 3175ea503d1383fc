package main

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// In short rounds one server writes its checkpoint, or its log anew, while the other one is measured;
// long ones are at hours in which the machine is not the same. With -apart each has one long run, cut into
// slices that alternate, and is stopped (SIGSTOP) together with its client between them.
//
// The clocks of who is stopped go on, as does a sync that he has begun: what he does by the clock comes twice as often
// in his own time, and his rests cost him half.

// slice is how long one works at a time. It is below the time after which a leader doubts that he leads.
const slice = 300 * time.Millisecond

// compareApart prints a row for each of smallLoads, on servers of its own. round is the time that each has in one.
func compareApart(binary string, only *regexp.Regexp, rounds int, round time.Duration) error {
	fmt.Printf("| command | clients | pipeline | parlor | redis | parlor is | in the median round | with 95 %% |\n|---|---:|---:|---:|---:|---:|---:|---:|\n")
	for _, l := range smallLoads() {
		if !only.MatchString(l.title()) {
			continue
		}
		err := besideRedis(binary, false, func(both pair) error {
			ours, theirs, err := l.runApart(both, rounds, round)
			if err != nil {
				return err
			}
			p, r := together(ours).perSecond(), together(theirs).perSecond()
			fmt.Printf("| %s | %d | %d | %.0f | %.0f | %.2f × | %s |\n", l.name, l.clients, l.pipeline, p, r, p/r,
				verdict(inFigures(ours, rounds), inFigures(theirs, rounds)))
			return nil
		})
		if err != nil {
			return fmt.Errorf("%s: %w", l.title(), err)
		}
	}
	return nil
}

// work is what a server has done in some slices.
type work struct {
	commands int
	took     time.Duration
}

func (w work) perSecond() float64 { return float64(w.commands) / w.took.Seconds() }

func together(all []work) (sum work) {
	for _, w := range all {
		sum.commands, sum.took = sum.commands+w.commands, sum.took+w.took
	}
	return sum
}

// inFigures gives one for each round. A slice by itself would be with a checkpoint or without.
func inFigures(all []work, rounds int) (figures []figure) {
	for round := range slices.Chunk(all, len(all)/rounds) {
		figures = append(figures, figure{perSecond: together(round).perSecond()})
	}
	return figures
}

// runApart gives the work of each slice.
func (l load) runApart(both pair, rounds int, round time.Duration) (ours, theirs []work, err error) {
	if err := (stock{}).prepare(l); err != nil {
		return nil, nil, err
	}
	runs := map[int]*longRun{}
	for port, s := range both.byPort {
		if runs[port], err = beginRun(s, port, l.client(port, math.MaxInt32)); err != nil {
			return nil, nil, err
		}
		defer runs[port].end()
	}
	return inRounds(rounds*max(int(round/slice), 1), func(port int) (work, error) { return runs[port].goOn() })
}

// longRun is a server with its client. Both are stopped, but in goOn.
type longRun struct {
	server  server
	client  *exec.Cmd
	gone    chan struct{} // is closed when the client has ended
	said    bytes.Buffer  // by the client, of errors
	monitor net.Conn
	answers *bufio.Reader
	done    int // commands, at the end of the last slice
}

// beginRun has a first slice that does not count, in which the client connects.
func beginRun(s server, port int, client *exec.Cmd) (*longRun, error) {
	monitor, err := net.Dial("tcp", fmt.Sprintf("127.0.0.1:%d", port))
	if err != nil {
		return nil, err
	}
	r := &longRun{server: s, client: client, gone: make(chan struct{}), monitor: monitor, answers: bufio.NewReader(monitor)}
	client.Stderr = &r.said
	if err := client.Start(); err != nil {
		return nil, errors.Join(err, monitor.Close())
	}
	go func() {
		_ = client.Wait() // it is not to end at all
		close(r.gone)
	}()
	if _, err := r.goOn(); err != nil {
		r.end()
		return nil, err
	}
	return r, nil
}

// goOn lets them work for a slice.
func (r *longRun) goOn() (w work, err error) {
	began, before := time.Now(), r.done
	r.signal(syscall.SIGCONT)
	defer r.signal(syscall.SIGSTOP)
	select {
	case <-r.gone: // as it does at the first error that it is answered
		return w, fmt.Errorf("redis-benchmark has ended: %s", r.said.String())
	case <-time.After(slice):
	}
	if r.done, err = r.commands(); err != nil {
		return w, fmt.Errorf("asking how many commands were carried out: %w", err)
	}
	return work{r.done - before, time.Since(began)}, nil
}

func (r *longRun) signal(s syscall.Signal) {
	r.server.signal(s)
	_ = r.client.Process.Signal(s) // goOn notices if it is gone
}

// commands is how many the server has carried out since its start.
func (r *longRun) commands() (int, error) {
	if _, err := r.monitor.Write(command("INFO", "stats")); err != nil {
		return 0, err
	}
	var size int
	if _, err := fmt.Fscanf(r.answers, "$%d\r\n", &size); err != nil {
		return 0, err
	}
	stats := make([]byte, size+len("\r\n"))
	if _, err := io.ReadFull(r.answers, stats); err != nil {
		return 0, err
	}
	_, rest, _ := strings.Cut(string(stats), "total_commands_processed:")
	number, _, _ := strings.Cut(rest, "\r\n")
	return strconv.Atoi(number)
}

func (r *longRun) end() {
	_ = r.client.Process.Kill()
	<-r.gone
	_ = r.monitor.Close()
}
