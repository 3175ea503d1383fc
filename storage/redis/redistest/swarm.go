package redistest

import (
	"slices"
	"strconv"
	"strings"
)

// themes are the kinds of keys that belong together.
var themes = [][]string{{"$K"}, {"$f"}, {"$h"}, {"$H"}, {"$S"}, {"$l", "numbers"}, {"$Z"}, {"$Z", "$L"}, {"$p"}, {"$Q"}, {"$Q"}, {"$Q"},
	{"$C", "MSET", "stock:list", "stock:set", "stock:zset"}}

// Some gives the templates for a round: all of them, or as a rule a random part of those about one type.
//
// Among all, a command seldom finds what it takes five others to prepare, such as a pending entry that was
// deleted, and no key grows large beside those that remove it. Groce et al., "Swarm Testing", 2012.
func (m *Maker) Some(templates []string) []string {
	theme, leave := themes[m.R.IntN(len(themes))], 0.2+0.4*m.R.Float64()
	some := slices.DeleteFunc(slices.Clone(templates), func(template string) bool {
		about := slices.ContainsFunc(theme, func(kind string) bool { return slices.Contains(strings.Fields(template), kind) })
		return !about || m.R.Float64() < leave
	})
	if len(some) < 3 || m.R.IntN(4) == 0 {
		return templates
	}
	return append(some, "DUMP "+theme[0]+" "+theme[0])
}

// Garbled makes a command as Command does, and unless the Maker is careful mixes one in ten with another
// of its name: options come in other orders and companies, and without their values.
func (m *Maker) Garbled(templates []string) []string {
	for {
		if args := m.garbled(templates); !m.portable || !upToTheProcessor(args) {
			return args
		}
	}
}

// upToTheProcessor says whether Redis answers a command otherwise elsewhere than on amd64, as Parlor does not: it has
// another long double there, and 7.0 makes another integer of a timeout that fits none.
func upToTheProcessor(args []string) bool {
	name := strings.ToUpper(args[0])
	huge := func(arg string) bool { f, _ := strconv.ParseFloat(arg, 64); return f >= 1e16 }
	waits := name == "BLMOVE" || name[0] == 'B' && strings.Contains(name, "POP")
	return strings.HasSuffix(name, "INCRBYFLOAT") || waits && slices.ContainsFunc(args, huge)
}

func (m *Maker) garbled(templates []string) []string {
	template := m.Pick(templates...)
	args := m.Command(template)
	if m.Careful || m.R.IntN(10) != 0 {
		return args
	}
	name, _, _ := strings.Cut(template, " ")
	kin := slices.DeleteFunc(slices.Clone(Templates), func(t string) bool { return !strings.HasPrefix(t, name+" ") })
	other := m.Command(m.Pick(append(kin, template)...))
	piece := func(args []string) (from, to int) { // behind name and key
		from = min(2+m.R.IntN(len(args)), len(args))
		return from, min(from+m.R.IntN(4), len(args))
	}
	from, to := piece(args)
	if m.R.IntN(2) == 0 {
		to = from
	}
	i, j := piece(other)
	garbled := slices.Concat(args[:from], other[i:j], args[to:])
	if slices.ContainsFunc(kin, hasTime) || slices.Contains(garbled, "*") {
		return args // any number could become a time, which two servers do not see pass together; a Duel takes a star for XADD's id
	}
	return garbled
}

func hasTime(template string) bool {
	return slices.ContainsFunc([]string{"$R000", "$T", "$P", "$w"}, func(kind string) bool { return strings.Contains(template, kind) })
}
