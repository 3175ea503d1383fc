package keyspace

// Match says whether s matches a pattern as KEYS, PSUBSCRIBE and ACL rules write them, byte by byte: ? and * , [a-c],
// [^a], and \ before a character that stands for itself. It takes at most len(s) times len(pattern) steps, which the caller has to bound.
func Match(s, pattern []byte) bool {
	match, _ := glob(s, pattern)
	return match
}

// Match is the function of that name within a command: its steps are Work. Patterns and names of the usual lengths take
// far fewer than they might, so theirs are counted afterwards.
func (t *Tx) Match(s, pattern []byte) bool {
	const usual = 64 << 10
	if steps := len(s) * len(pattern); steps > usual {
		t.Work(steps / StepsOfARow)
	}
	match, steps := glob(s, pattern)
	if steps >= StepsOfARow {
		t.Work(steps / StepsOfARow)
	}
	return match
}

// glob goes back to the last star only, which is enough, and tells how many steps it has taken.
func glob(s, pattern []byte) (match bool, steps int) {
	starP, starS := -1, 0
	i, p := 0, 0
	for i < len(s) {
		if p < len(pattern) && pattern[p] == '*' {
			starP, starS = p, i
			p++
			continue
		}
		if p < len(pattern) {
			next, ok := globOne(s[i], pattern, p)
			if steps += next - p; ok {
				i, p = i+1, next
				continue
			}
		}
		if starP < 0 {
			return false, steps + p
		}
		starS++
		i, p = starS, starP+1
	}
	for p < len(pattern) && pattern[p] == '*' {
		p++
	}
	return p == len(pattern), steps + p
}

// globOne compares one character with the pattern at p, which is no star, and
// gives where the pattern goes on.
func globOne(c byte, pattern []byte, p int) (next int, ok bool) {
	switch pattern[p] {
	case '?':
		return p + 1, true
	case '[':
		return globClass(c, pattern, p+1)
	case '\\':
		if p+1 < len(pattern) {
			p++
		}
	}
	return p + 1, c == pattern[p]
}

// globClass compares with the class that begins after the bracket. A class
// without an end goes to the end of the pattern.
func globClass(c byte, pattern []byte, p int) (next int, ok bool) {
	not := p < len(pattern) && pattern[p] == '^'
	if not {
		p++
	}
	for ; p < len(pattern) && pattern[p] != ']'; p++ {
		switch {
		case pattern[p] == '\\' && p+1 < len(pattern):
			p++
			ok = ok || pattern[p] == c
		case p+2 < len(pattern) && pattern[p+1] == '-':
			lo, hi := pattern[p], pattern[p+2]
			if lo > hi {
				lo, hi = hi, lo
			}
			ok = ok || (lo <= c && c <= hi)
			p += 2
		default:
			ok = ok || pattern[p] == c
		}
	}
	if p < len(pattern) {
		p++
	}
	return p, ok != not
}

// LiteralPrefix gives what everything that matches a pattern begins with.
func LiteralPrefix(pattern []byte) (prefix []byte) {
	for p := 0; p < len(pattern) && pattern[p] != '*' && pattern[p] != '?' && pattern[p] != '['; p++ {
		if pattern[p] == '\\' && p+1 < len(pattern) {
			p++
		}
		prefix = append(prefix, pattern[p])
	}
	return prefix
}
