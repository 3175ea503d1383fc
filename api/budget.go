package api

import "sync/atomic"

// budget is bytes of memory that strangers share. Any goroutine may call it.
type budget struct{ taken atomic.Int64 }

// take counts so many bytes unless all would be more than most then, and says so. If it has, release must follow.
func (b *budget) take(bytes, most int64) bool {
	if b.taken.Add(bytes) > most {
		b.release(bytes)
		return false
	}
	return true
}

func (b *budget) release(bytes int64) { b.taken.Add(-bytes) }
