package core

import (
	"slices"
	"strings"

	"github.com/parlorchat/parlor/storage/keyspace"
)

// sieve is a VisitorFilter made ready for many visitors. A client chooses how long its parts are, so what
// takes time by them is done once, or counted as work for each visitor.
type sieve struct {
	VisitorFilter
	page    []byte // Page, in lower case
	name    string // Name, likewise
	varWork int    // of looking up all Vars
}

func newSieve(f VisitorFilter) *sieve {
	s := &sieve{VisitorFilter: f, page: []byte(strings.ToLower(f.Page)), name: strings.ToLower(f.Name)}
	for name := range f.Vars {
		s.varWork += 1 + len(name)/keyspace.StepsOfARow
	}
	return s
}

// matches says whether a visitor, with his variables, passes the filter.
func (f *sieve) matches(tx *keyspace.Tx, v *Visitor) (bool, error) {
	if !f.matchesFields(tx, v) {
		return false, nil
	}
	tx.Work(f.varWork)
	for name, want := range f.Vars {
		if !strings.EqualFold(v.Vars[name], want) {
			return false, nil
		}
	}
	if f.Department == "" && f.Agent == "" {
		return true, nil
	}
	department, agent, err := whereIs(tx, v)
	return (f.Department == "" || department == f.Department) && (f.Agent == "" || agent == f.Agent), err
}

func (f *sieve) matchesFields(tx *keyspace.Tx, v *Visitor) bool {
	return (f.ID == "" || v.ID == f.ID) &&
		(f.Status == "" || v.Status == f.Status) &&
		(f.Segment == "" || slices.Contains(v.Segments, f.Segment)) &&
		(f.Campaign == "" || v.Campaign == f.Campaign) &&
		(f.Page == "" || f.matchesPage(tx, v.PageURL)) &&
		(f.Country == "" || strings.EqualFold(v.Country, f.Country)) &&
		(f.Language == "" || strings.EqualFold(v.Language, f.Language)) &&
		(f.Name == "" || strings.Contains(strings.ToLower(v.Name), f.name)) &&
		(f.Email == "" || strings.EqualFold(v.Email, f.Email))
}

func (f *sieve) matchesPage(tx *keyspace.Tx, url string) bool {
	tx.Work(len(url) / 8) // to change the case of what is not ASCII is slow
	return tx.Match([]byte(strings.ToLower(url)), f.page)
}

// whereIs gives the department and the agent that a visitor is with: of his
// ongoing chat, else the department of his route.
func whereIs(tx *keyspace.Tx, v *Visitor) (department, agent string, err error) {
	if v.Chat != "" {
		c, ok, err := loadChat(tx, v.Chat)
		if err != nil || ok {
			return c.Department, c.Agent, err
		}
	}
	if v.Route != nil {
		department = v.Route.Department
	}
	return department, "", nil
}

// eachStatus pages through the objects of one status, or of all, one status
// after the other. The cursor of all statuses begins with the one it is in.
// page answers "" when a status is at its end and the page is not full.
func eachStatus(order []string, status, cursor string, page func(status, cursor string) (next string, err error)) (string, error) {
	if status != "" {
		return page(status, cursor)
	}
	at := 0
	if in, rest, ok := strings.Cut(cursor, ":"); ok && slices.Contains(order, in) {
		at, cursor = slices.Index(order, in), rest
	} else if cursor != "0" && cursor != "" {
		return "", fail(CodeInvalid, "cursor %q is not one that a list answered", clip(cursor, 80))
	}
	for _, in := range order[at:] {
		next, err := page(in, cursor)
		if err != nil {
			return "", err
		}
		if next != "" {
			return in + ":" + next, nil
		}
		cursor = ""
	}
	return "", nil
}
