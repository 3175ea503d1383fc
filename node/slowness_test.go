//go:build !race

package node

// slowness is how many times as long members wait for each other as on a plain build.
const slowness = 1
