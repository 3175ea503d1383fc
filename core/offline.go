package core

import (
	"encoding/json"
	"fmt"

	"github.com/parlorchat/parlor/storage/command"
	"github.com/parlorchat/parlor/storage/keyspace"
)

// Status of an offline message.
const (
	OfflineOpen = "open"
	OfflineDone = "done"
)

// OfflineMessage is what a visitor left in the offline form because nobody was
// there, for an agent to answer later.
type OfflineMessage struct {
	ID        string            `json:"id"`
	Site      string            `json:"site"`
	Visitor   string            `json:"visitor"`
	Status    string            `json:"status"`
	Name      string            `json:"name,omitempty"`
	Email     string            `json:"email,omitempty"`
	Fields    map[string]string `json:"fields,omitempty"` // of the form: field id to answer
	PageURL   string            `json:"page_url,omitempty"`
	PageTitle string            `json:"page_title,omitempty"`
	CreatedAt int64             `json:"created_at"`
	DoneAt    int64             `json:"done_at,omitempty"`
	DoneBy    string            `json:"done_by,omitempty"` // the agent, if one was named
}

// OfflineCreate keeps a message of a visitor's. EXISTS: the same one was kept
// before.
type OfflineCreate struct {
	Visitor, ID string // ID: UUIDv7
	Fields      map[string]string
	Name, Email string // who he says he is
}

func (r OfflineCreate) Args() command.Args {
	return build("OFFLINE.CREATE", r.Visitor, r.ID, toJSON(r.Fields)).text("NAME", r.Name).text("EMAIL", r.Email).args
}

func (OfflineCreate) Result(r command.Reply) error { return resultOK(r) }

// OfflineStatus marks a message as done, or opens it again.
type OfflineStatus struct{ Site, ID, Status, By string }

func (r OfflineStatus) Args() command.Args {
	return build("OFFLINE.STATUS", r.Site, r.ID, r.Status).text("BY", r.By).args
}

func (OfflineStatus) Result(r command.Reply) error { return resultOK(r) }

// OfflineRemove removes a message.
type OfflineRemove struct{ Site, ID string }

func (r OfflineRemove) Args() command.Args { return build("OFFLINE.REMOVE", r.Site, r.ID).args }

func (OfflineRemove) Result(r command.Reply) (removed bool, err error) { return resultBool(r) }

// GetOfflineMessage reads a message that was left on a site.
func GetOfflineMessage(tx *keyspace.Tx, site, id string) (m OfflineMessage, ok bool, err error) {
	value, ok, err := tx.HGet([]byte(keyOffline(site)), []byte(id))
	if err != nil || !ok {
		return OfflineMessage{}, false, err
	}
	decodes(tx, value)
	if err := json.Unmarshal(value, &m); err != nil {
		return OfflineMessage{}, false, fmt.Errorf("reading offline message %s: %w", id, err)
	}
	return m, true, nil
}

// OfflineFilter narrows ListOfflineMessages; an empty field does not.
type OfflineFilter struct{ Status, Visitor string }

// ListOfflineMessages reads the messages left on a site, newest first; without
// a status the open ones, then the others. cursor and limit are as in
// ListVisitors.
func ListOfflineMessages(tx *keyspace.Tx, site string, f OfflineFilter, cursor string, limit int) (messages []OfflineMessage, next string, err error) {
	messages = []OfflineMessage{}
	take := func(id string) (full bool, err error) {
		m, ok, err := GetOfflineMessage(tx, site, id)
		if ok && (f.Status == "" || m.Status == f.Status) {
			messages = append(messages, m)
		}
		return len(messages) >= limit, err
	}
	if f.Visitor != "" {
		next, err = pageThrough(tx, keyVisitorOffline(f.Visitor), cursor, take)
		return messages, next, err
	}
	next, err = eachStatus([]string{OfflineOpen, OfflineDone}, f.Status, cursor, func(status, cursor string) (string, error) {
		return pageThrough(tx, keyOfflineIn(site, status), cursor, take)
	})
	return messages, next, err
}
