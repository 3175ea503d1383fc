package redis

import (
	"encoding/binary"
	"math"
	"slices"

	"github.com/parlorchat/parlor/storage/command"
	"github.com/parlorchat/parlor/storage/keyspace"
)

func hyperloglogCommands() []entry {
	return []entry{
		{"PFADD", -2, writeFast, oneKey, "2.8.9", "key [element …]", "Adds elements to a HyperLogLog.", pfadd},
		{"PFCOUNT", -2, read, allKeys, "2.8.9", "key …", "Estimates how many different elements HyperLogLogs have together.", pfcount},
		{"PFMERGE", -2, write, allKeys, "2.8.9", "destination [source …]", "Merges HyperLogLogs into one.", pfmerge},
	}
}

var (
	errNotHLL     = command.Errorf("WRONGTYPE", "Key is not a valid HyperLogLog string value.")
	errCorruptHLL = command.Errorf("INVALIDOBJ", "Corrupted HLL object detected")
)

// The string of a HyperLogLog is that of Redis: "HYLL", the encoding, 3 bytes
// of zeros, 8 bytes of a cached count whose highest bit says that it is stale,
// then the registers. They are dense, 6 bits each, or sparse, runs of equal
// ones: 00nnnnnn n+1 zeros, 01nnnnnn nnnnnnnn n+1 zeros, 1vvvvvnn n+1 times v+1.
const (
	hllRegisters = 1 << 14
	hllHeader    = 16
	hllDense     = 0
	hllSparse    = 1
	hllDenseSize = hllHeader + hllRegisters*6/8
	hllSparseMax = 3000 // bytes of a string that stays sparse
)

// hll is the string of a HyperLogLog.
type hll []byte

func newHLL() hll {
	h := make(hll, hllHeader, hllHeader+2)
	copy(h, "HYLL")
	h[4] = hllSparse
	return appendZeros(h, hllRegisters)
}

// readHLL gives the HyperLogLog at a key, nil if there is none.
func readHLL(c *command.Call, key []byte) (hll, error) {
	v, had, err := c.Get(key)
	if err != nil || !had {
		return nil, err
	}
	if len(v) < hllHeader || string(v[:4]) != "HYLL" || v[4] > hllSparse || (v[4] == hllDense && len(v) != hllDenseSize) {
		return nil, errNotHLL
	}
	return hll(v), nil
}

// appendZeros appends a run of zeros.
func appendZeros(b []byte, n int) []byte {
	if n > 64 {
		return append(b, 0x40|byte((n-1)>>8), byte(n-1))
	}
	return append(b, byte(n-1))
}

func sparseValue(value, n int) byte { return 0x80 | byte(value-1)<<2 | byte(n-1) }

// hllRun is a run of equal registers in the sparse form.
type hllRun struct{ value, n, size int }

// runAt reads the run at an offset; ok is false if it is cut off.
func (h hll) runAt(at int) (r hllRun, ok bool) {
	switch b := h[at]; {
	case b&0x80 != 0:
		return hllRun{int(b>>2&31) + 1, int(b&3) + 1, 1}, true
	case b&0x40 == 0:
		return hllRun{0, int(b&63) + 1, 1}, true
	case at+1 >= len(h):
		return hllRun{}, false
	default:
		return hllRun{0, int(b&63)<<8 + int(h[at+1]) + 1, 2}, true
	}
}

// hllHash is MurmurHash64A with the seed of Redis.
func hllHash(b []byte) uint64 {
	const m, r = 0xc6a4a7935bd1e995, 47
	h := uint64(0xadc83b19) ^ uint64(len(b))*m
	for ; len(b) >= 8; b = b[8:] {
		k := binary.LittleEndian.Uint64(b) * m
		k = (k ^ k>>r) * m
		h = (h ^ k) * m
	}
	if len(b) > 0 {
		var tail [8]byte
		copy(tail[:], b)
		h = (h ^ binary.LittleEndian.Uint64(tail[:])) * m
	}
	h = (h ^ h>>r) * m
	return h ^ h>>r
}

// hllPlace says which register an element belongs to, and what it asks for.
func hllPlace(element []byte) (register, value int) {
	h := hllHash(element)
	register = int(h & (hllRegisters - 1))
	h = h>>14 | 1<<50
	for value = 1; h&1 == 0; h >>= 1 {
		value++
	}
	return register, value
}

// denseAt gives a register of the dense form.
func (h hll) denseAt(i int) int {
	bit := i * 6
	at, shift := hllHeader+bit/8, bit%8
	v := int(h[at]) >> shift
	if shift > 2 {
		v |= int(h[at+1]) << (8 - shift)
	}
	return v & 63
}

// covers says whether the dense form stays as it is when an element is added.
func (h hll) covers(element []byte) bool {
	register, value := hllPlace(element)
	return h.denseAt(register) >= value
}

// put raises a register of the dense form.
func (h hll) put(i, value int) {
	bit := i * 6
	at, shift := hllHeader+bit/8, bit%8
	h[at] = h[at]&^byte(63<<shift) | byte(value<<shift)
	if shift > 2 {
		h[at+1] = h[at+1]&^byte(63>>(8-shift)) | byte(value>>(8-shift))
	}
}

// raise makes a register at least value. It gives the string, which may be
// another one, and whether it changed.
func (h hll) raise(c *command.Call, register, value int) (_ hll, changed bool, err error) {
	if h[4] == hllDense {
		return h.raiseDense(register, value)
	}
	c.Work(len(h) / keyspace.StepsOfARow)
	return h.raiseSparse(register, value)
}

func (h hll) raiseDense(register, value int) (_ hll, changed bool, err error) {
	if h.denseAt(register) >= value {
		return h, false, nil
	}
	h.put(register, value)
	return h, true, nil
}

func (h hll) raiseSparse(register, value int) (_ hll, changed bool, err error) {
	if value > 32 {
		return h.promote(register, value)
	}
	first, at, prev := 0, hllHeader, hllHeader
	var r hllRun
	for {
		if at >= len(h) {
			return h, false, errCorruptHLL
		}
		var ok bool
		if r, ok = h.runAt(at); !ok {
			return h, false, errCorruptHLL
		}
		if register < first+r.n {
			break
		}
		prev, at, first = at, at+r.size, first+r.n
	}
	if r.value >= value {
		return h, false, nil
	}
	if r.n == 1 && r.size == 1 {
		h[at] = sparseValue(value, 1)
	} else {
		run := func(b []byte, n int) []byte {
			switch {
			case n == 0:
				return b
			case r.value == 0:
				return appendZeros(b, n)
			}
			return append(b, sparseValue(r.value, n))
		}
		split := run(make([]byte, 0, 5), register-first)
		split = append(split, sparseValue(value, 1))
		split = run(split, first+r.n-1-register)
		if more := len(split) - r.size; more > 0 && len(h)+more > hllSparseMax {
			return h.promote(register, value)
		}
		h = slices.Replace(h, at, at+r.size, split...)
	}
	return h.mergeRuns(prev), true, nil
}

// mergeRuns joins equal neighbours near a place, as far as Redis looks.
func (h hll) mergeRuns(at int) hll {
	for steps := 0; at < len(h) && steps < 5; steps++ {
		r, ok := h.runAt(at)
		if !ok {
			break
		}
		if r.value > 0 && at+1 < len(h) {
			if next, ok := h.runAt(at + 1); ok && next.value == r.value && r.n+next.n <= 4 {
				h[at+1] = sparseValue(r.value, r.n+next.n)
				h = append(h[:at], h[at+1:]...)
				continue
			}
		}
		at += r.size
	}
	return h
}

// promote makes the string dense and raises a register.
func (h hll) promote(register, value int) (_ hll, changed bool, err error) {
	var all [hllRegisters]byte
	if err := h.raiseTo(&all); err != nil {
		return h, false, err
	}
	return h.denseWith(&all).raiseDense(register, value)
}

// denseWith gives a dense string with the header of this one, and these registers.
func (h hll) denseWith(all *[hllRegisters]byte) hll {
	d := append(make(hll, 0, hllDenseSize), h[:hllHeader]...)
	d[4] = hllDense
	for r := all[:]; len(r) >= 4; r = r[4:] {
		d = append(d, r[0]|r[1]<<6, r[1]>>2|r[2]<<4, r[2]>>4|r[3]<<2)
	}
	return d
}

// fourRegisters unpacks three bytes of the dense form.
func fourRegisters(b []byte) (r0, r1, r2, r3 byte) {
	return b[0] & 63, (b[0]>>6 | b[1]<<2) & 63, (b[1]>>4 | b[2]<<4) & 63, b[2] >> 2
}

// eachRun calls fn with the runs of the sparse form, and the register that each begins at.
func (h hll) eachRun(fn func(first int, r hllRun)) error {
	first := 0
	for at := hllHeader; at < len(h); {
		r, ok := h.runAt(at)
		if !ok || first+r.n > hllRegisters {
			return errCorruptHLL
		}
		fn(first, r)
		at, first = at+r.size, first+r.n
	}
	if first != hllRegisters {
		return errCorruptHLL
	}
	return nil
}

// raiseTo makes registers at least the ones of the string.
func (h hll) raiseTo(all *[hllRegisters]byte) error {
	if h[4] == hllSparse {
		return h.eachRun(func(first int, r hllRun) {
			for i := first; r.value > 0 && i < first+r.n; i++ {
				all[i] = max(all[i], byte(r.value))
			}
		})
	}
	for b, r := h[hllHeader:], all[:]; len(b) >= 3 && len(r) >= 4; b, r = b[3:], r[4:] {
		r0, r1, r2, r3 := fourRegisters(b)
		// Widened, because the compiler takes the greater of two bytes by a jump.
		r[0], r[1] = byte(max(uint(r[0]), uint(r0))), byte(max(uint(r[1]), uint(r1)))
		r[2], r[3] = byte(max(uint(r[2]), uint(r2))), byte(max(uint(r[3]), uint(r3)))
	}
	return nil
}

// hllHistogram says how many registers have each value, in four parts that are to be
// added: neighbours are often equal, and one counter would have each wait for the last.
type hllHistogram [4][64]uint32

func (c *hllHistogram) add(r0, r1, r2, r3 byte) {
	c[0][r0&63]++
	c[1][r1&63]++
	c[2][r2&63]++
	c[3][r3&63]++
}

// addString counts the registers of a HyperLogLog.
func (c *hllHistogram) addString(h hll) error {
	if h[4] == hllSparse {
		return h.eachRun(func(_ int, r hllRun) { c[0][r.value] += uint32(r.n) })
	}
	for b := h[hllHeader:]; len(b) >= 3; b = b[3:] {
		c.add(fourRegisters(b))
	}
	return nil
}

// estimate is the estimator of Otmar Ertl that Redis has.
func (c *hllHistogram) estimate() int64 {
	const m, q = float64(hllRegisters), 50
	with := func(value int) float64 { return float64(c[0][value] + c[1][value] + c[2][value] + c[3][value]) }
	z := m * hllTau((m-with(q+1))/m)
	for j := q; j >= 1; j-- {
		z = (z + with(j)) * 0.5
	}
	z += float64(m * hllSigma(with(0)/m))
	count := math.Round(0.721347520444481703680 * m * m / z)
	if count >= 1<<63 { // of registers that somebody has set; what it is as an integer differs between processors
		return math.MaxInt64
	}
	return int64(count)
}

func hllSigma(x float64) float64 {
	if x == 1 {
		return math.Inf(1)
	}
	y, z := 1.0, x
	for before := math.NaN(); z != before; y += y {
		before = z
		x *= x
		z += float64(x * y)
	}
	return z
}

func hllTau(x float64) float64 {
	if x == 0 || x == 1 {
		return 0
	}
	y, z := 1.0, 1-x
	for before := math.NaN(); z != before; {
		before = z
		x = math.Sqrt(x)
		y *= 0.5
		d := 1 - x
		z -= float64(float64(d*d) * y)
	}
	return z / 3
}

// stale marks the cached count, which reads do not renew here.
func (h hll) stale() hll {
	h[15] |= 0x80
	return h
}

func pfadd(c *command.Call, args [][]byte) (command.Reply, error) {
	old, err := readHLL(c, args[1])
	if err != nil {
		return command.Reply{}, err
	}
	elements := args[2:]
	if old != nil && old[4] == hllDense { // which few elements change: it is not copied for the others
		for len(elements) > 0 && old.covers(elements[0]) {
			elements = elements[1:]
		}
		if len(elements) == 0 {
			return command.Int(0), nil
		}
	}
	changed := old == nil
	h := newHLL()
	if old != nil {
		h = append(make(hll, 0, len(old)+4), old...)
	}
	for _, e := range elements {
		register, value := hllPlace(e)
		var more bool
		if h, more, err = h.raise(c, register, value); err != nil {
			return command.Reply{}, err
		}
		changed = changed || more
	}
	if !changed {
		return command.Int(0), nil
	}
	return command.Int(1), c.SetKeepTTL(args[1], h.stale())
}

func pfcount(c *command.Call, args [][]byte) (command.Reply, error) {
	if len(args) > 2 {
		return countUnion(c, args[1:])
	}
	h, err := readHLL(c, args[1])
	switch {
	case err != nil || h == nil:
		return command.Int(0), err
	case h[15]&0x80 == 0:
		return command.Int(int64(binary.LittleEndian.Uint64(h[8:]))), nil
	}
	c.Work(len(h) / keyspace.StepsOfARow)
	var counts hllHistogram
	if err := counts.addString(h); err != nil {
		return command.Reply{}, err
	}
	return command.Int(counts.estimate()), nil
}

// countUnion is PFCOUNT of several keys.
func countUnion(c *command.Call, keys [][]byte) (command.Reply, error) {
	var all [hllRegisters]byte
	for i, key := range keys {
		c.LoadKeys(i, keyspace.Each(keys))
		c.NextKey()
		h, err := readHLL(c, key)
		if err != nil {
			return command.Reply{}, err
		}
		if h == nil {
			continue
		}
		c.Work(len(h) / keyspace.StepsOfARow)
		if err := h.raiseTo(&all); err != nil {
			return command.Reply{}, err
		}
	}
	var counts hllHistogram
	for r := all[:]; len(r) >= 4; r = r[4:] {
		counts.add(r[0], r[1], r[2], r[3])
	}
	return command.Int(counts.estimate()), nil
}

func pfmerge(c *command.Call, args [][]byte) (command.Reply, error) {
	var all [hllRegisters]byte
	c.Work(len(all) / keyspace.StepsOfARow)
	out, dense := newHLL(), false
	for i, key := range args[1:] {
		c.LoadKeys(i, keyspace.Each(args[1:]))
		c.NextKey()
		h, err := readHLL(c, key)
		if err != nil {
			return command.Reply{}, err
		}
		if h == nil {
			continue
		}
		c.Work(len(h) / keyspace.StepsOfARow)
		if err := h.raiseTo(&all); err != nil {
			return command.Reply{}, err
		}
		dense = dense || h[4] == hllDense
		if i == 0 {
			out = h
		}
	}
	if dense {
		return command.OK, c.SetKeepTTL(args[1], out.denseWith(&all).stale())
	}
	out = slices.Clone(out)
	var err error
	for i, v := range all {
		if v == 0 {
			continue
		}
		if out, _, err = out.raise(c, i, int(v)); err != nil {
			return command.Reply{}, err
		}
	}
	return command.OK, c.SetKeepTTL(args[1], out.stale())
}
