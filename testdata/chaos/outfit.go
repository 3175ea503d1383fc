package main

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"os"
	"time"
)

// outfit is in what machines differ. Each group has some of everything.
type outfit struct {
	fileSystem string // of its disk, if it has one of its own and the kind can be made here
	secure     bool   // clients speak TLS with it
	processors int    // that its runtime is told to have; 0: the machine's
}

// outfitOf gives another one to each machine, and combines them anew with each seed.
func outfitOf(seed uint64, machine int) outfit {
	turn := func(every uint64) uint64 { return (seed/every + uint64(machine)) % 3 }
	return outfit{
		fileSystem: []string{"ext4", "xfs", "btrfs"}[turn(1)],
		secure:     turn(3) != 0,
		processors: []int{0, 0, 8}[turn(9)], // eight have four event loops
	}
}

// trusting is for clients who ask for no proof: it is not what is tested here.
func trusting() *tls.Config { return &tls.Config{InsecureSkipVerify: true} }

// dialRESP connects as a Redis client.
func (m *machine) dialRESP() (net.Conn, error) {
	dialer := &net.Dialer{Timeout: time.Second}
	if m.secure {
		return tls.DialWithDialer(dialer, "tcp", m.resp, trusting())
	}
	return dialer.Dial("tcp", m.resp)
}

// url is that of a path of the node's HTTP door.
func (m *machine) url(path string) string {
	if m.secure {
		return "https://" + m.http + path
	}
	return "http://" + m.http + path
}

// outfitted gives the flags and the environment for what the machine has.
func (m *machine) outfitted() (flags, env []string) {
	if m.secure {
		for _, name := range []string{"--http-tls-cert", "--http-tls-key", "--resp-tls-cert", "--resp-tls-key"} {
			flags = append(flags, name, m.certificate)
		}
	}
	if m.processors > 0 {
		env = append(env, fmt.Sprint("GOMAXPROCS=", m.processors))
	}
	return flags, env
}

// writeCertificate makes a file with a certificate and its key, which count however clocks are set.
func writeCertificate(path string) error {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return err
	}
	template := &x509.Certificate{DNSNames: []string{"chaos"}, NotBefore: time.Now().AddDate(-1, 0, 0), NotAfter: time.Now().AddDate(1, 0, 0)}
	cert, certErr := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	private, keyErr := x509.MarshalPKCS8PrivateKey(key)
	if err := errors.Join(certErr, keyErr); err != nil {
		return fmt.Errorf("making a certificate: %w", err)
	}
	both := append(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert}), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: private})...)
	return os.WriteFile(path, both, 0o600)
}
