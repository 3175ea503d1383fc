package api

import (
	"net/netip"
	"time"
	"unicode/utf8"

	"github.com/parlorchat/parlor/core"
	"github.com/parlorchat/parlor/rules"
	"github.com/parlorchat/parlor/storage/keyspace"
)

// scene is what decisions about a visitor are taken on: his site, himself and
// who is there, all at one instant, and the site's config as of then or later.
type scene struct {
	site        core.Site
	version     configVersion
	config      *siteConfig  // nil until it is taken from siteConfigs
	visitor     core.Visitor // zero if he is new
	known       bool
	departments map[string]rules.Department
}

// readScene reads a scene but for its config. found is false if the site or,
// if visitor is not "", the visitor does not exist.
func readScene(tx *keyspace.Tx, site, visitor string) (sc scene, found bool, err error) {
	if sc.site, found, err = core.GetSite(tx, site); err != nil || !found {
		return sc, false, err
	}
	if visitor != "" {
		if sc.visitor, sc.known, err = core.GetVisitor(tx, visitor); err != nil || !sc.known || sc.visitor.Site != site {
			return sc, false, err
		}
	}
	if sc.departments, err = core.DepartmentStates(tx, site); err != nil {
		return sc, false, err
	}
	sc.version, err = readConfigVersion(tx, sc.site)
	return sc, true, err
}

// factsOf gives what the rules may know. The counters of a visitor that the
// call at hand is about to raise are the caller's to raise.
func factsOf(sc *scene, now time.Time) rules.Facts {
	v := &sc.visitor
	facts := rules.Facts{
		Visitor: rules.Visitor{
			ID: v.ID, Name: v.Name, Email: v.Email, Phone: v.Phone, Status: v.Status,
			Language: v.Language, TimeZone: v.TimeZone, Screen: v.Screen,
			Browser: v.Browser, OS: v.OS, Device: v.Device, IP: v.IP, Country: v.Country,
			Visits: v.Visits, PageCount: v.PageCount, ChatCount: v.ChatCount,
		},
		Page:        rules.Page{URL: v.PageURL, Title: v.PageTitle, Referrer: v.Referrer},
		LandingURL:  v.LandingURL,
		Vars:        v.Vars,
		Campaign:    v.Campaign,
		Departments: sc.departments,
	}
	if v.VisitAt > 0 {
		facts.Visitor.TimeOnSiteS = max(0, now.UnixMilli()-v.VisitAt) / 1000
	}
	for rule, visit := range v.Invited {
		facts.ShownVisitor = append(facts.ShownVisitor, rule)
		if visit == v.Visits {
			facts.ShownVisit = append(facts.ShownVisit, rule)
		}
	}
	return facts
}

// maxExplain is how much of an explanation is kept with a visitor, in bytes.
const maxExplain = 32 << 10

// decisions puts a decision in the form in which core keeps it.
func decisions(d rules.Decision) *core.Decisions {
	explain := encode(d.Explanation.Matched())
	if len(explain) > maxExplain {
		explain = nil
	}
	return &core.Decisions{
		Campaign: d.Campaign,
		Segments: d.Segments,
		Route:    coreRoute(d.Route),
		Explain:  explain,
	}
}

func coreRoute(r rules.Route) *core.Route {
	priority := r.Priority
	return &core.Route{Department: r.Department, Agent: r.Agent, Priority: &priority, Rule: r.Rule}
}

// changes says whether a decision differs from what is kept with a visitor. A
// new explanation of the same decision is not worth a write.
func changes(v *core.Visitor, d *core.Decisions) bool {
	return v.Campaign != d.Campaign || string(encode(v.Segments)) != string(encode(d.Segments)) && len(v.Segments)+len(d.Segments) > 0 ||
		string(encode(v.Route)) != string(encode(d.Route))
}

// available says whether a chat on this route would be answered.
func (s *Server) available(sc *scene, r rules.Route) string {
	var reachable bool
	err := s.node.View(func(tx *keyspace.Tx) (err error) {
		reachable, err = core.Reachable(tx, sc.site.ID, coreRoute(r))
		return err
	})
	if err != nil {
		s.log.Error("reading who is there", "site", sc.site.ID, "err", err)
	}
	if reachable {
		return "online"
	}
	return "offline"
}

// addressText is an address as the rules and the agents see it.
func addressText(addr netip.Addr) string {
	if !addr.IsValid() {
		return ""
	}
	return addr.String()
}

// clip shortens a text to at most n bytes, whole characters, and drops what
// is not UTF-8.
func clip(text string, n int) string {
	if len(text) > n {
		for n > 0 && !utf8.RuneStart(text[n]) {
			n--
		}
		text = text[:n]
	}
	if utf8.ValidString(text) {
		return text
	}
	clean := make([]rune, 0, len(text))
	for _, r := range text {
		if r != utf8.RuneError {
			clean = append(clean, r)
		}
	}
	return string(clean)
}
