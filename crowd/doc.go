// Package crowd keeps thousands of clients from taking the processors that a
// member needs to stay in its group.
//
// Go's runtime knows no priorities: a goroutine that the network has woken runs
// after all others that can. If those of ten thousand clients can, each step of a
// write waits for all of them, and so does a heartbeat: the leader loses its office
// to whoever connects. So they wait here, where the runtime does not see them.
// Short work passes a Turnstile, for which a Pacer stops whole connections; the
// handshakes of TLS, which take a millisecond each and cannot be refused for want
// of a password, take turns (Handshakes).
//
// The package must not know what is said on connections, nor that there is a group.
package crowd
