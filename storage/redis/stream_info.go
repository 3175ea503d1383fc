package redis

import (
	"github.com/parlorchat/parlor/storage/command"
	"github.com/parlorchat/parlor/storage/keyspace"
)

func xinfo(c *command.Call, args [][]byte) (command.Reply, error) {
	sub, err := subcommands{"stream": -3, "groups": 3, "consumers": 4, "help": 2}.check(args)
	if err != nil {
		return command.Reply{}, err
	}
	if sub == "help" {
		return helpReply(
			"XINFO <subcommand> [<arg> [value] [opt] ...]. Subcommands are:",
			"CONSUMERS <key> <groupname>",
			"    The consumers of a group.",
			"GROUPS <key>",
			"    The groups of a stream.",
			"STREAM <key> [FULL [COUNT <count>]]",
			"    What a stream knows of itself.",
			"HELP",
			"    Print this help."), nil
	}
	key := args[2]
	info, ok, err := c.XInfo(key)
	if err != nil {
		return command.Reply{}, err
	}
	if !ok {
		return command.Reply{}, command.ErrNoSuchKey
	}
	switch sub {
	case "groups":
		return groupsInfo(c, key)
	case "consumers":
		return consumersInfo(c, key, args[3])
	}
	return streamInfo(c, args[1], key, info, args[3:])
}

// namedReply puts a name before its value.
func namedReply(name string, value command.Reply) []command.Reply {
	return []command.Reply{command.BulkString(name), value}
}

func mapReply(fields ...[]command.Reply) command.Reply {
	var out []command.Reply
	for _, f := range fields {
		out = append(out, f...)
	}
	return command.Map(out...)
}

// headInfo is what both forms of XINFO STREAM begin with.
func headInfo(info keyspace.StreamInfo) [][]command.Reply {
	leaves := (info.Length + 99) / 100 // as many as Redis would have at its default
	return [][]command.Reply{
		namedReply("length", command.Int(info.Length)),
		namedReply("radix-tree-keys", command.Int(leaves)),
		namedReply("radix-tree-nodes", command.Int(leaves+1)),
		namedReply("last-generated-id", streamIDReply(info.Last)),
		namedReply("max-deleted-entry-id", streamIDReply(info.MaxDeleted)),
		namedReply("entries-added", command.Int(int64(info.Added))),
		namedReply("recorded-first-entry-id", streamIDReply(info.First)),
	}
}

func streamInfo(c *command.Call, sub, key []byte, info keyspace.StreamInfo, args [][]byte) (command.Reply, error) {
	count := int64(10)
	switch {
	case len(args) == 0:
		return shortInfo(c, key, info)
	case !is(args[0], "FULL") || (len(args) != 1 && len(args) != 3) || (len(args) == 3 && !is(args[1], "COUNT")):
		return command.Reply{}, command.Errorf("ERR", "unknown subcommand or wrong number of arguments for '"+string(sub)+"'. Try XINFO HELP.")
	case len(args) == 3:
		var err error
		if count, err = intArg(args[2]); err != nil {
			return command.Reply{}, err
		}
		if count < 0 {
			count = 10
		}
	}
	if count == 0 {
		count = 1<<63 - 1
	}
	return fullInfo(c, key, info, count)
}

func shortInfo(c *command.Call, key []byte, info keyspace.StreamInfo) (command.Reply, error) {
	edge := func(reverse bool) (command.Reply, error) {
		e := command.Null()
		err := c.XEach(key, keyspace.StreamID{}, keyspace.MaxStreamID, reverse, func(id keyspace.StreamID, fields [][]byte) bool {
			e = entryReply(id, fields)
			return false
		})
		return e, err
	}
	first, err := edge(false)
	if err != nil {
		return command.Reply{}, err
	}
	last, err := edge(true)
	return mapReply(append(headInfo(info),
		namedReply("groups", command.Int(info.Groups)),
		namedReply("first-entry", first),
		namedReply("last-entry", last))...), err
}

func fullInfo(c *command.Call, key []byte, info keyspace.StreamInfo, count int64) (command.Reply, error) {
	found, err := entriesBetween(c, key, keyspace.StreamID{}, keyspace.MaxStreamID, count, false)
	entries, err := found.Array(err)
	if err != nil {
		return command.Reply{}, err
	}
	groups, size := []command.Reply{}, gathered{bytes: entries.Size()}
	err = c.XEachGroup(key, func(name []byte, g *keyspace.StreamGroup) bool {
		groups = append(groups, fullGroupInfo(c, name, g, count, &size))
		return size.add(c, describedCost+len(name))
	})
	return mapReply(append(headInfo(info),
		namedReply("entries", entries),
		namedReply("groups", command.Array(groups...)))...), size.check(err)
}

// Bytes of memory, besides names: of what is said of a group or a consumer, and of a pending entry.
const describedCost, pendingCost = 1 << 10, 48

// fullGroupInfo counts what it makes, and gives up when that is too much.
func fullGroupInfo(c *command.Call, name []byte, g *keyspace.StreamGroup, count int64, size *gathered) command.Reply {
	pendingOf := func(consumer []byte) command.Reply {
		var out command.Pack
		g.EachPending(consumer, keyspace.StreamID{}, keyspace.MaxStreamID, func(p keyspace.Pending) bool {
			packPending(&out, p, consumer == nil, p.Delivered)
			return size.add(c, pendingCost+len(p.Consumer)) && out.Len() < count
		})
		all, err := out.Array(nil)
		size.tooMuch = size.tooMuch || err != nil
		return all
	}
	var members []keyspace.Consumer
	g.EachConsumer(func(m keyspace.Consumer) bool {
		m.Name = append([]byte{}, m.Name...)
		members = append(members, m)
		return size.add(c, describedCost+len(m.Name))
	})
	consumers := make([]command.Reply, len(members))
	for i, m := range members {
		consumers[i] = mapReply(
			namedReply("name", command.Bulk(m.Name)),
			namedReply("seen-time", command.Int(m.Seen)),
			namedReply("pel-count", command.Int(m.Pending)),
			namedReply("pending", pendingOf(m.Name)))
	}
	return mapReply(
		namedReply("name", command.Bulk(name)),
		namedReply("last-delivered-id", streamIDReply(g.Last)),
		namedReply("entries-read", readReply(g)),
		namedReply("lag", lagReply(g)),
		namedReply("pel-count", command.Int(g.Pending())),
		namedReply("pending", pendingOf(nil)),
		namedReply("consumers", command.Array(consumers...)))
}

func readReply(g *keyspace.StreamGroup) command.Reply {
	if g.EntriesRead == unknownRead {
		return command.Null()
	}
	return command.Int(g.EntriesRead)
}

func lagReply(g *keyspace.StreamGroup) command.Reply {
	n, ok := lag(g)
	if !ok {
		return command.Null()
	}
	return command.Int(n)
}

func groupsInfo(c *command.Call, key []byte) (command.Reply, error) {
	var out command.List
	err := c.XEachGroup(key, func(name []byte, g *keyspace.StreamGroup) bool {
		return out.Add(mapReply(
			namedReply("name", command.Bulk(name)),
			namedReply("consumers", command.Int(g.Members())),
			namedReply("pending", command.Int(g.Pending())),
			namedReply("last-delivered-id", streamIDReply(g.Last)),
			namedReply("entries-read", readReply(g)),
			namedReply("lag", lagReply(g))))
	})
	return out.Array(err)
}

func consumersInfo(c *command.Call, key, group []byte) (command.Reply, error) {
	g, err := c.XGroup(key, group)
	if err != nil {
		return command.Reply{}, err
	}
	if g == nil {
		return command.Reply{}, errNoGroupFor(key, group)
	}
	var out command.List
	g.EachConsumer(func(m keyspace.Consumer) bool {
		return out.Add(mapReply(
			namedReply("name", command.Bulk(m.Name)),
			namedReply("pending", command.Int(m.Pending)),
			namedReply("idle", command.Int(max(c.Now-m.Seen, 0)))))
	})
	return out.Array(nil)
}
