// Package simulation has tests only. They run groups of the real raft over the real transport, in virtual
// time (testing/synctest), on a network and on disks that do the worst that they may: a request is lost, or its
// answer, or it arrives when its sender has given it up, or twice; any one goroutine stands still for seconds; a process
// ends between any two writes. That is for orders of events which real processes hardly ever come to in a test.
//
// What must hold is in history_test.go. Storms mix all troubles; succession_test.go has stories that aim at what storms seldom hit.
// The table and the log's files are models, with the
// rules of package raftfsm; members lose their votes, but removals are left to the storms of package node, and recoveries do not occur.
// A run cannot be repeated, since raft and Go's
// scheduler have chances of their own: one that fails tells what has happened in it.
package simulation
