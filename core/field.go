package core

import (
	"encoding/json"
	"strconv"
	"strings"

	"github.com/parlorchat/parlor/storage/command"
	"github.com/parlorchat/parlor/storage/keyspace"
)

// field is one field of an object as its hash stores it. An empty value is
// not stored.
type field struct{ name, value string }

// object is what lives in a hash of its own.
type object interface {
	// fields gives the stored fields in the order in which they are shown.
	fields() []field
	// set takes a stored field over; unknown ones, of a later version, are
	// passed by.
	set(name, value string)
}

// ofObject says whether a key is that of an object itself. Ids have no colon, so
// one more is in the keys of what belongs to an object (site:{site}:consumers).
// Whoever names an object is a stranger: without this the hash of a site's
// consumers would be a site.
func ofObject(key string) bool { return strings.Count(key, ":") == 1 }

// load reads the hash at the key of an object into o; false if there is no such
// object.
func load(tx *keyspace.Tx, key string, o object) (bool, error) {
	if !ofObject(key) {
		return false, nil
	}
	fields := 0
	err := tx.HEach([]byte(key), func(name, value []byte) bool {
		fields++
		if len(value) > 0 && (value[0] == '{' || value[0] == '[') {
			decodes(tx, value)
		}
		both := string(name) + string(value) // one allocation
		o.set(both[:len(name)], both[len(name):])
		return true
	})
	tx.Work(4 * fields) // they are one row, but each is copied and looked up
	return fields > 0, err
}

// save writes what differs between the former fields of an object (nil: it is
// new) and its present ones. Both are in the order of fields.
func save(tx *keyspace.Tx, key string, before []field, o object) error {
	var set, cleared [][]byte
	for i, f := range o.fields() {
		was := ""
		if before != nil {
			was = before[i].value
		}
		switch {
		case was == f.value:
		case f.value == "":
			cleared = append(cleared, []byte(f.name))
		default:
			set = append(set, []byte(f.name), []byte(f.value))
		}
	}
	if len(set) > 0 {
		if _, err := tx.HSetAll([]byte(key), set); err != nil {
			return err
		}
	}
	if len(cleared) == 0 {
		return nil
	}
	_, err := tx.HDelAll([]byte(key), cleared)
	return err
}

// setHash writes fields to a hash.
func setHash(tx *keyspace.Tx, key string, fields ...field) error {
	_, err := tx.HSetAll([]byte(key), pairs(fields...))
	return err
}

// pairs gives names and values in turn, without those that are empty.
func pairs(fields ...field) [][]byte {
	size := 0
	for _, f := range fields {
		size += len(f.name) + len(f.value)
	}
	out, room := make([][]byte, 0, 2*len(fields)), make([]byte, size)
	take := func(text string) (b []byte) {
		n := copy(room, text)
		b, room = room[:n:n], room[n:]
		return b
	}
	for _, f := range fields {
		if f.value != "" {
			out = append(out, take(f.name), take(f.value))
		}
	}
	return out
}

// replyObject shows an object to a client of the Redis protocol: its stored
// fields, then those computed for this answer.
func replyObject(o object, computed ...field) command.Reply {
	var elems []command.Reply
	for _, list := range [][]field{o.fields(), computed} {
		for _, f := range list {
			if f.value != "" {
				elems = append(elems, command.BulkString(f.name), command.BulkString(f.value))
			}
		}
	}
	return command.Map(elems...)
}

// num stores a number or a time that 0 says nothing about.
func num(n int64) string {
	if n == 0 {
		return ""
	}
	return strconv.FormatInt(n, 10)
}

// count stores a number whose 0 is worth showing.
func count(n int64) string { return strconv.FormatInt(n, 10) }

func flag(b bool) string {
	if b {
		return "1"
	}
	return "0"
}

// mark stores a flag that is worth a field only where it is set.
func mark(b bool) string {
	if b {
		return "1"
	}
	return ""
}

func list(items []string) string {
	if len(items) == 0 {
		return ""
	}
	return toJSON(items)
}

func unList(value string) []string {
	var items []string
	if json.Unmarshal([]byte(value), &items) != nil {
		return nil
	}
	return items
}

func raw(value string) json.RawMessage {
	if value == "" || !json.Valid([]byte(value)) {
		return nil
	}
	return json.RawMessage(value)
}

func unNum(value string) int64 {
	n, err := strconv.ParseInt(value, 10, 64)
	if err != nil {
		return 0
	}
	return n
}
