package core

import (
	"encoding/json"

	"github.com/parlorchat/parlor/storage/keyspace"
)

const (
	hour = 60 * 60 * 1000 // ms
	day  = 24 * hour
)

// retentionID is the id of the one config object of the kind "retention".
const retentionID = "default"

// defaultRetention is for how many days a site that says nothing else keeps
// visitors who only looked at pages, and events. A browser that comes back later
// than that is a new visitor anyway: its token has expired.
const defaultRetention = 30

// Retention says for how many days a site keeps what it has of its visitors; 0:
// for ever.
type Retention struct {
	ID  string `json:"id"`
	Rev int64  `json:"rev"` // 0: nothing was set
	// Visitors counts from the last sign of a visitor of whom neither a chat
	// nor an offline message is kept.
	Visitors int64 `json:"visitors_days,omitempty"`
	Chats    int64 `json:"chats_days,omitempty"`            // from the end of a chat
	Offline  int64 `json:"offline_messages_days,omitempty"` // from when it was left
	// Events hold what visitors did and wrote: they are kept for no longer
	// than the shortest of the others.
	Events int64 `json:"events_days,omitempty"`
}

// GetRetention reads what is in force on a site.
func GetRetention(tx *keyspace.Tx, site string) (Retention, error) {
	r := Retention{ID: retentionID, Visitors: defaultRetention, Events: defaultRetention}
	value, ok, err := tx.HGet([]byte(keyConfig(site, kindRetention)), []byte(retentionID))
	if err != nil {
		return Retention{}, err
	}
	if ok && json.Unmarshal(value, &r) != nil {
		return Retention{ID: retentionID}, nil // what nobody understands removes nothing
	}
	for _, days := range []int64{r.Visitors, r.Chats, r.Offline} {
		if days > 0 {
			r.Events = min(r.Events, days)
		}
	}
	return r, nil
}

// document is the config object, with what was not set.
func (r Retention) document() ConfigDocument {
	return ConfigDocument{ID: r.ID, Document: []byte(toJSON(r))}
}

// outdated gives the time up to which something is too old at now: whole hours,
// so that what gets too old one by one is removed together.
func outdated(now, days int64) int64 {
	if days <= 0 {
		return 0
	}
	return now - now%hour - days*day
}
