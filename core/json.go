package core

import (
	"bytes"
	"encoding/json"
	"strings"

	"github.com/parlorchat/parlor/storage/keyspace"
)

// toJSON encodes v on one line, map keys sorted, without HTML escapes. The
// values of this package always encode.
func toJSON(v any) string {
	var b bytes.Buffer
	enc := json.NewEncoder(&b)
	enc.SetEscapeHTML(false)
	if err := enc.Encode(v); err != nil {
		panic("core: encoding a domain value: " + err.Error())
	}
	text := strings.TrimSuffix(b.String(), "\n")
	if strings.Contains(text, "\xe2\x80") || strings.Contains(text, `\ufffd`) {
		return oneSpelling.Replace(text)
	}
	return text
}

// decodes counts that a stored text is about to be decoded, which takes far longer than to read it: some 40 ns a byte.
// Uncounted, a transaction of lists would hold the state machine up for a minute or more before its budget is spent.
func decodes(tx *keyspace.Tx, text []byte) { tx.Work(32 + len(text)/2) }

// oneSpelling decides what encoding/json writes in one way up to Go 1.26 and in another since: separators of lines in
// a RawMessage, and bytes that are no UTF-8. The text is stored, and members may be built with either. The first pair
// keeps an escaped backslash from beginning the second.
var oneSpelling = strings.NewReplacer(`\\`, `\\`, `\ufffd`, "\ufffd", "\u2028", `\u2028`, "\u2029", `\u2029`)
