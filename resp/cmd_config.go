package resp

import (
	"bytes"
	"slices"

	"github.com/parlorchat/parlor/storage/command"
	"github.com/parlorchat/parlor/storage/keyspace"
)

func configCommands() []local {
	spec := func(name string, arity int, summary string, args ...command.Arg) command.Spec {
		return command.Spec{Name: name, Arity: arity, Flags: command.Admin, Group: "server", Since: "2.0.0", Summary: summary,
			Categories: []string{"admin", "slow", "dangerous"}, Args: args}
	}
	pair := command.Arg{Name: "parameter-value", Type: "block", Multiple: true, Args: []command.Arg{
		{Name: "parameter", Type: "string"}, {Name: "value", Type: "string"}}}
	return []local{
		{spec: spec("GET", -3, "Answers settings by pattern.", command.Arg{Name: "parameter", Type: "string", Multiple: true}), run: configGet},
		{spec: spec("SET", -4, "Changes settings of this node until it stops, all of them or none.", pair), run: configSet, secret: true},
		{spec: spec("RESETSTAT", 2, "Sets the counters to zero."),
			run: func(s *session, _ [][]byte) (command.Reply, error) {
				s.server.resetStats()
				return command.OK, nil
			}},
		refusedSub("REWRITE", 2, command.Errorf("ERR", "The server is running without a config file")),
	}
}

// configGet answers with the names that Redis has for what there is, spelt as
// the client did if it gave no pattern. The password is never shown.
func configGet(s *session, args [][]byte) (command.Reply, error) {
	patterns := make([][]byte, len(args)-2)
	for i, arg := range args[2:] {
		var err error
		if patterns[i], err = namePattern(arg); err != nil {
			return command.Reply{}, err
		}
	}
	var out []command.Reply
	for _, p := range s.server.parameters() {
		name := []byte(p.name)
		i := slices.IndexFunc(patterns, func(pattern []byte) bool { return keyspace.Match(name, pattern) })
		if i < 0 {
			continue
		}
		if !bytes.ContainsAny(patterns[i], "*?[") {
			name = args[2+i]
		}
		out = append(out, command.BulkString(string(name)), command.BulkString(p.get()))
	}
	return command.Map(out...), nil
}

func configSet(s *session, args [][]byte) (command.Reply, error) {
	var words []string
	for _, a := range args[2:] {
		words = append(words, string(a))
	}
	if err := s.server.Configure(words...); err != nil {
		return command.Reply{}, err
	}
	var names []string
	for i := 0; i < len(words); i += 2 {
		names = append(names, words[i])
	}
	s.server.log.Info("settings were changed", "by", s.userName(), "addr", s.addr, "names", names)
	return command.OK, nil
}

// namePattern makes of a client's pattern one for names in lower case.
func namePattern(arg []byte) ([]byte, error) {
	if len(arg) > maxPattern {
		return nil, errLongPattern
	}
	return bytes.ToLower(arg), nil
}

// resetStats sets to zero what INFO tells of commands and connections, but not
// what is so now.
func (s *Server) resetStats() {
	s.catalog.resetStats()
	s.failures.reset()
	st := &s.stats
	for _, n := range []interface{ Store(int64) }{
		&st.Accepted, &st.Refused, &st.Killed, &st.TimedOut, &st.Lagged, &st.Evicted, &st.Commands, &st.Failed, &st.ProtocolErrors,
		&st.AuthFailures, &st.BytesIn, &st.BytesOut, &st.Hits, &st.Misses,
	} {
		n.Store(0)
	}
	s.rates.reset()
}
