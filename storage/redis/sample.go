package redis

import (
	"math/rand/v2"

	"github.com/parlorchat/parlor/storage/command"
)

// item is a field and its value, or a member and its score.
type item struct{ a, b []byte }

// sampler is a collection to choose from.
type sampler struct {
	key []byte
	one func(r *rand.Rand) (a, b []byte, err error)
	all func(fn func(a, b []byte) bool) error
}

// sample chooses n different items, or all, in their order, if there are no
// more; if n is negative, -n items that need not be different.
func sample(c *command.Call, n, size int64, s sampler) ([]item, error) {
	if size == 0 || n == 0 {
		return nil, nil
	}
	if n < 0 {
		return sampleAgain(c, -n, size, s)
	}
	if min(n, size) > mostGathered && !c.MayChange() {
		return nil, command.ErrReplyTooLarge
	}
	if n*3 < size && n <= size {
		return sampleSome(c, n, size, s)
	}
	var items []item
	var found gathered
	err := s.all(func(a, b []byte) bool {
		c.Hold(2, len(a)+len(b))
		items = append(items, item{a, b})
		return found.add(c, len(a)+len(b))
	})
	if err = found.check(err); err != nil {
		return nil, err
	}
	if n < size {
		random(c).Shuffle(len(items), func(i, j int) { items[i], items[j] = items[j], items[i] })
	}
	return items[:min(n, int64(len(items)))], nil
}

// drawnBytes is what an item takes besides its own bytes.
const drawnBytes = 48

func sampleAgain(c *command.Call, n, size int64, s sampler) ([]item, error) {
	if n > maxAgain {
		return nil, errTooRandom
	}
	c.Work(int(n)) // before the memory is taken
	c.Keep(int(n) * drawnBytes)
	items, bytes := make([]item, 0, n), 0
	r := c.Drawing(s.key, size, n, random(c))
	for range n {
		c.Work(1) // a small collection has no rows of its own
		a, b, err := s.one(r)
		if err != nil {
			return nil, err
		}
		if bytes += len(a) + len(b); bytes > maxAgainBytes {
			return nil, errTooRandom
		}
		c.Keep(len(a) + len(b))
		items = append(items, item{a, b})
	}
	return items, nil
}

// sampleSome draws until there are n different items, of many.
func sampleSome(c *command.Call, n, size int64, s sampler) ([]item, error) {
	c.Hold(2*n, 0)
	items := make([]item, 0, n)
	seen := make(map[string]struct{}, n)
	var found gathered
	r := c.Drawing(s.key, size, n, random(c))
	for int64(len(items)) < n {
		a, b, err := s.one(r)
		if err != nil {
			return nil, err
		}
		if _, ok := seen[string(a)]; !ok {
			c.Hold(0, 2*len(a)+len(b))
			seen[string(a)] = struct{}{}
			items = append(items, item{a, b})
			if !found.add(c, len(a)+len(b)) {
				return nil, command.ErrReplyTooLarge
			}
		}
	}
	return items, nil
}

// pairsOrFirsts answers items with or without what belongs to them, or the error
// that came of choosing them.
func pairsOrFirsts(items []item, pairs bool, err error) (command.Reply, error) {
	if !pairs {
		out := command.NewPack(int64(len(items)))
		for _, it := range items {
			out.Bulk(it.a)
		}
		return out.Array(err)
	}
	out := command.NewList(2 * len(items))
	for _, it := range items {
		out.Add(command.Bulk(it.a), command.Bulk(it.b))
	}
	return out.Pairs(err)
}
