package main

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"
)

// What is said just before the process ends must be there.
func TestALineIsWrittenWhenTheOutletReturns(t *testing.T) {
	var log bytes.Buffer
	o := newOutlet(&log, func(int) { t.Error("a line was lost") })
	o.patience = time.Hour
	for i := range 1000 {
		line := fmt.Sprintln("line", i)
		_, _ = io.WriteString(o, line)
		if got := log.Next(log.Len()); string(got) != line {
			t.Fatalf("%q was said, %q is written", line, got)
		}
	}
}

// Who reads again after a long time gets the first lines in their order, and the number of the others.
func TestAReaderWhoHangsHoldsNobodyUp(t *testing.T) {
	r, w := io.Pipe()
	defer func() { _ = r.Close() }()
	var o *outlet
	o = newOutlet(w, func(lost int) { _, _ = fmt.Fprintln(o, "lost", lost) })
	o.patience = time.Millisecond
	line := func(i int) string { return fmt.Sprintf("%1023d", i) }
	const said = 3 * outletBytes / 1024
	for i := range said {
		_, _ = fmt.Fprintln(o, line(i))
	}
	lines, read := bufio.NewScanner(r), 0
	for lines.Scan() && lines.Text() == line(read) {
		read++
	}
	if kept := outletBytes / 1024; read < kept || read > kept+1 || lines.Text() != fmt.Sprint("lost ", said-read) {
		t.Errorf("of %d lines there are %d, and then %q", said, read, strings.TrimSpace(lines.Text()))
	}
}

// logDisk takes nothing while it is full.
type logDisk struct{ full bool }

func (d *logDisk) Write(p []byte) (int, error) {
	if d.full {
		return 0, errors.New("no space left on device")
	}
	return len(p), nil
}

func TestLinesThatCouldNotBeWrittenAreCounted(t *testing.T) {
	disk, told := &logDisk{full: true}, make(chan int, 3)
	o := newOutlet(disk, func(lost int) { told <- lost })
	o.patience = time.Hour
	_, _ = fmt.Fprintln(o, "one")
	_, _ = fmt.Fprintln(o, "two")
	disk.full = false
	_, _ = fmt.Fprintln(o, "three")
	if lost := <-told; lost != 2 {
		t.Errorf("%d are said to be lost", lost)
	}
}
