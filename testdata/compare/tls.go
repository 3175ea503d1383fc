package main

import (
	"bufio"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"time"
)

// With -tls, one node stands beside one Redis as with -single, and both speak TLS only.

func compareOverTLS(binary string, only *regexp.Regexp, rounds, requests int) error {
	binary, err := filepath.Abs(binary)
	if err != nil {
		return err
	}
	dir, err := os.MkdirTemp("", "parlor-compare-")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(dir) }()
	var servers processes
	defer servers.stop()
	if err := startWithTLS(&servers, dir, binary); err != nil {
		return err
	}
	loads := slices.DeleteFunc(smallLoads(), func(l load) bool { return l.name != "SET" && l.name != "GET" })
	secure := []string{"--tls", "--insecure"}
	for i, l := range loads {
		loads[i].args = slices.Concat(secure, l.args)
		if l.before != nil {
			loads[i].before = slices.Concat(secure, l.before)
		}
	}
	const shared = "SET, a record each"
	if err := compareSingle(loads, only, rounds, requests); err != nil || !only.MatchString(shared) {
		return err
	}
	ours, theirs, err := inRounds(rounds, func(port int) (figure, error) { return shareConnection(port, requests) })
	if err == nil {
		fmt.Printf("| %s | 1 | %d | %.0f | | | %.0f | | | %s |\n", shared, callers, median(ours).perSecond, median(theirs).perSecond, verdict(ours, theirs))
	}
	return err
}

// startWithTLS gives both servers the standard library's certificate for tests.
func startWithTLS(servers *processes, dir, parlor string) error {
	site := httptest.NewTLSServer(nil)
	site.Close()
	key, err := x509.MarshalPKCS8PrivateKey(site.TLS.Certificates[0].PrivateKey)
	if err != nil {
		return err
	}
	pair := filepath.Join(dir, "pair.pem")
	both := slices.Concat(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: site.Certificate().Raw}), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key}))
	if err := os.WriteFile(pair, both, 0o600); err != nil {
		return err
	}
	err = errors.Join(
		servers.launch(dir, parlor, append(serveArgs(dir), "--resp-tls-cert", pair, "--resp-tls-key", pair)...),
		servers.launch(dir, "redis-server", "--port", "0", "--tls-port", strconv.Itoa(redisPort), "--bind", "127.0.0.1", "--tls-cert-file", pair, "--tls-key-file", pair,
			"--tls-auth-clients", "no", "--dir", dir, "--appendonly", "yes", "--appendfsync", "always", "--save", ""))
	if err != nil {
		return err
	}
	return eventually(func() error {
		_, _, err := inRounds(1, func(port int) (figure, error) { return shareConnection(port, 1) })
		return err
	})
}

// callers is how many commands are under way on a connection that is shared.
const callers = 200

// shareConnection writes as libraries do whose callers share one connection (ioredis, Lettuce): each command
// when it is given, and so in a record of its own.
func shareConnection(port, requests int) (figure, error) {
	conn, err := tls.Dial("tcp", fmt.Sprintf("127.0.0.1:%d", port), &tls.Config{InsecureSkipVerify: true})
	if err != nil {
		return figure{}, err
	}
	defer func() { _ = conn.Close() }()
	in, began := bufio.NewReader(conn), time.Now()
	for i := range requests + callers {
		if i >= callers {
			if line, err := in.ReadString('\n'); line != "+OK\r\n" {
				return figure{}, fmt.Errorf("SET is answered %q, %v", line, err)
			}
		}
		if i < requests {
			if _, err := conn.Write(command("SET", "key:"+strconv.Itoa(i), value)); err != nil {
				return figure{}, err
			}
		}
	}
	return figure{perSecond: float64(requests) / time.Since(began).Seconds()}, nil
}
