//go:build !race

package node

// raced says whether the race detector is built in.
const raced = false

// slowness is how many times as long members wait for each other as on a plain build.
const slowness = 1
