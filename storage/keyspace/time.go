package keyspace

// A write has the time at which it went into the log, and readers see it later. So a reader may find that a key's time has
// come while a write from before that is about to give it a new one: he has *presumed* that it expires. Only up to the
// *settled* time, before which no further write can come, is that certain.

// Now is the Tx's time in ms since 1970.
func (t *Tx) Now() int64 { return t.now }

// SettledAt tells a reader the settled time, in ms since 1970. Without that it is his own.
func (t *Tx) SettledAt(ms int64) { t.unsettled = max(t.now-ms, 0) }

// Presumed says whether a key or a field was taken for expired whose time is later than the settled one. KeyCount
// does not tell.
func (t *Tx) Presumed() bool { return t.presumed }

// PresumeNothing takes a reader back to the settled time.
func (t *Tx) PresumeNothing() { t.now, t.unsettled = t.now-t.unsettled, 0 }

// past says whether the time of a key or a field has come; 0 never does.
func (t *Tx) past(at int64) bool {
	if at == 0 || at > t.now {
		return false
	}
	t.presumed = t.presumed || at > t.now-t.unsettled
	return true
}

// expired says whether the time of an object has come, or of all its fields.
func (t *Tx) expired(o *object) bool { return t.past(o.gone()) }
