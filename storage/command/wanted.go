package command

import (
	"slices"

	"github.com/parlorchat/parlor/storage/keyspace"
)

// Wants appends what a call in a database will ask for, as far as its arguments tell, for
// keyspace.Tx.Load. The arguments may be wrong.
func (s *Spec) Wants(wanted []keyspace.Wanted, db uint8, args [][]byte) []keyspace.Wanted {
	keys := s.Keys(args)
	for i, key := range keys[:min(len(keys), max(keyspace.MostWanted-len(wanted), 0))] {
		w := keyspace.Wanted{DB: s.Database(db), Key: key}
		if i == 0 && !s.Is(Module) {
			w.Elements = s.elements(args)
		}
		wanted = append(wanted, w)
	}
	return wanted
}

// rehearsedBytes is how long the arguments of a command may be that is rehearsed: they are parsed each time.
const rehearsedBytes = 32 << 10

// Rehearse carries a call in a database out for keyspace.Tx.Rehearse, if that can be worth it. The arguments may be wrong.
func (s *Spec) Rehearse(c *Call, db uint8, args [][]byte) error {
	if s.Is(Internal) || !s.ArityOK(len(args)) {
		return nil
	}
	c.Work(len(args))
	size := 0
	for _, arg := range args {
		size += len(arg)
	}
	if size > rehearsedBytes {
		return nil
	}
	c.Select(s.Database(db))
	c.Answering(!s.Is(Write))
	_, err := s.Run(c, slices.Clone(args))
	return err
}

// elements gives the arguments that Args calls fields or members. Where options stand
// before many of them, some of these are taken for ones.
func (s *Spec) elements(args [][]byte) (found [][]byte) {
	at := 1
	for i, a := range s.Args {
		if a.Optional {
			continue
		}
		parts := s.Args[i : i+1]
		if a.Type == "block" {
			parts = a.Args
		}
		part := slices.IndexFunc(parts, func(a Arg) bool { return a.Name == "field" || a.Name == "member" })
		switch {
		case part < 0:
			at += len(parts)
		case a.Multiple:
			for j := len(args) - len(parts) + part; j >= at; j -= len(parts) {
				found = append(found, args[j])
			}
			slices.Reverse(found)
			return found
		case at+part < len(args):
			return args[at+part : at+part+1]
		}
	}
	return nil
}
