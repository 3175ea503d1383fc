package main

import (
	"fmt"
	"net"
	"os"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// detour is a port of the hosts' bridge that makes lines long. A host that is to be far from another is told a hardware
// address for him that is the detour's; what it sends comes here, waits, and goes on to the true one. So TCP itself
// has the delay, with its windows and timers, and the kernel needs no netem.
type detour struct {
	port *os.File

	mu    sync.Mutex
	delay map[link]time.Duration
}

// onItsWay is a frame, and when it is to arrive.
type onItsWay struct {
	frame []byte
	due   time.Time
}

const (
	detourName = "detour"
	// framesOnALine is how many a direction holds; more are lost.
	framesOnALine = 20000
	frameBytes    = 2048
)

// byDetour is the hardware address by which one host reaches another late.
func byDetour(l link) net.HardwareAddr { return net.HardwareAddr{2, 0, 0, 1, byte(l.from), byte(l.to)} }

func newDetour(bridge string) (*detour, error) {
	fd, err := syscall.Open("/dev/net/tun", syscall.O_RDWR|syscall.O_NONBLOCK|syscall.O_CLOEXEC, 0)
	if err != nil {
		return nil, fmt.Errorf("opening /dev/net/tun: %w", err)
	}
	request, _ := unix.NewIfreq(detourName) // the name is short enough
	request.SetUint16(unix.IFF_TAP | unix.IFF_NO_PI)
	if err = unix.IoctlIfreq(fd, unix.TUNSETIFF, request); err == nil {
		err = sh("ip", "link", "set", detourName, "master", bridge, "txqueuelen", fmt.Sprint(framesOnALine), "up")
	}
	if err != nil {
		syscall.Close(fd)
		return nil, fmt.Errorf("making a port for delays: %w", err)
	}
	d := &detour{port: os.NewFile(uintptr(fd), detourName), delay: map[link]time.Duration{}}
	go d.take()
	return d, nil
}

func (d *detour) set(l link, delay time.Duration) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.delay[l] = delay
}

// take puts what comes on its line, until the port is closed.
func (d *detour) take() {
	lines := map[link]chan onItsWay{}
	for {
		frame := make([]byte, frameBytes)
		n, err := d.port.Read(frame)
		if err != nil {
			break
		}
		to, from := net.HardwareAddr(frame[:6]), frame[6:12]
		l := link{int(to[4]), int(to[5])}
		if to.String() != byDetour(l).String() {
			continue // the bridge shows everybody what is for nobody whom it knows
		}
		copy(from, to) // the bridge would look for the sender here otherwise
		copy(to, hardware(l.to))
		if lines[l] == nil {
			lines[l] = make(chan onItsWay, framesOnALine)
			go d.deliver(lines[l])
		}
		d.mu.Lock()
		due := time.Now().Add(d.delay[l])
		d.mu.Unlock()
		select {
		case lines[l] <- onItsWay{frame[:n], due}:
		default:
		}
	}
	for _, line := range lines {
		close(line)
	}
}

func (d *detour) deliver(line <-chan onItsWay) {
	for f := range line {
		time.Sleep(time.Until(f.due))
		_, _ = d.port.Write(f.frame) // or it is lost, as frames may be
	}
}
