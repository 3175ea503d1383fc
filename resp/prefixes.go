package resp

import "iter"

// prefixIndex has sets of things under prefixes, and finds those of a name without a look at the
// others: thousands of prefixes have few lengths. The zero value is empty.
type prefixIndex[T comparable] struct {
	under   map[string]map[T]struct{}
	lengths map[int]int // how many prefixes have each
}

func (p *prefixIndex[T]) add(prefix string, thing T) {
	if p.under == nil {
		p.under, p.lengths = map[string]map[T]struct{}{}, map[int]int{}
	}
	if p.under[prefix] == nil {
		p.under[prefix] = map[T]struct{}{}
		p.lengths[len(prefix)]++
	}
	p.under[prefix][thing] = struct{}{}
}

// remove is for what was added.
func (p *prefixIndex[T]) remove(prefix string, thing T) {
	if delete(p.under[prefix], thing); len(p.under[prefix]) > 0 {
		return
	}
	delete(p.under, prefix)
	if p.lengths[len(prefix)]--; p.lengths[len(prefix)] == 0 {
		delete(p.lengths, len(prefix))
	}
}

// of gives the length of each prefix that a name has, and what is under it, in any order.
func (p *prefixIndex[T]) of(name []byte) iter.Seq2[int, map[T]struct{}] {
	return func(yield func(int, map[T]struct{}) bool) {
		for n := range p.lengths {
			if n > len(name) {
				continue
			}
			if things := p.under[string(name[:n])]; things != nil && !yield(n, things) {
				return
			}
		}
	}
}
