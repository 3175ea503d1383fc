package core

import (
	"encoding/json"
	"slices"
	"strings"

	"github.com/parlorchat/parlor/storage/command"
	"github.com/parlorchat/parlor/storage/keyspace"
)

var nameWords = keywords{"NAME": 1}

// runDepartmentCreate is DEPARTMENT.CREATE.
func runDepartmentCreate(s *step, args []string) (command.Reply, error) {
	o, err := nameWords.parse(args[3:])
	if err != nil {
		return command.Reply{}, err
	}
	site, err := s.site(args[2])
	if err != nil {
		return command.Reply{}, err
	}
	return command.OK, s.createDepartment(args[1], site, o.text("NAME"))
}

func (s *step) createDepartment(id string, site *Site, name string) error {
	if err := checkName("department", id); err != nil {
		return err
	}
	if s.exists(keyDepartment(id)) {
		return fail(CodeExists, "department %q exists already; ids are shared by all sites", id)
	}
	d := &Department{ID: id, Site: site.ID, CreatedAt: s.Now}
	if err := d.rename(name); err != nil {
		return err
	}
	s.add(keyDepartment(id), d)
	if _, err := s.SAdd([]byte(keySiteDepartments(site.ID)), []byte(id)); err != nil {
		return err
	}
	return s.emitDepartment(EventDepartmentCreated, d)
}

// rename gives the department a name; without one it is called by its id.
func (d *Department) rename(name string) error {
	if name == "" {
		name = d.ID
	}
	d.Name = name
	return checkText("NAME", name, maxName)
}

// runDepartmentUpdate is DEPARTMENT.UPDATE.
func runDepartmentUpdate(s *step, args []string) (command.Reply, error) {
	o, err := nameWords.parse(args[2:])
	if err != nil {
		return command.Reply{}, err
	}
	d, err := s.department(args[1])
	if err != nil || !o.given("NAME") {
		return command.OK, err
	}
	was := d.Name
	if err := d.rename(o.text("NAME")); err != nil || d.Name == was {
		return command.OK, err
	}
	return command.OK, s.emitDepartment(EventDepartmentUpdated, d)
}

// runDepartmentRemove is DEPARTMENT.REMOVE. Chats that go on keep its id; its
// agents stay.
func runDepartmentRemove(s *step, args []string) (command.Reply, error) {
	d, ok, err := get[Department](s, keyDepartment(args[1]))
	if err != nil || !ok {
		return command.Bool(false), err
	}
	waiting, err := s.ZLen([]byte(keyQueue(d.ID)))
	if err != nil {
		return command.Reply{}, err
	}
	if waiting > 0 {
		return command.Reply{}, fail(CodeConflict, "%d chats wait in department %q; transfer or end them first", waiting, d.ID)
	}
	if rules, err := rulesNaming(s.Tx, d.Site, d.ID, ""); err != nil {
		return command.Reply{}, err
	} else if rules != "" {
		return command.Reply{}, fail(CodeConflict, "rules name department %q: %s; change them first", d.ID, rules)
	}
	agents, err := s.members(d.ID)
	if err != nil {
		return command.Reply{}, err
	}
	s.remove(keyDepartment(d.ID))
	s.Delete([]byte(keyDepartmentAgents(d.ID)))
	if _, err := s.SRem([]byte(keySiteDepartments(d.Site)), []byte(d.ID)); err != nil {
		return command.Reply{}, err
	}
	if err := s.emitDepartment(EventDepartmentRemoved, d); err != nil {
		return command.Reply{}, err
	}
	for _, a := range agents {
		if _, err := s.SRem([]byte(keyAgentDepartments(a.ID)), []byte(d.ID)); err != nil {
			return command.Reply{}, err
		}
		if err := s.emitAgent(EventAgentUpdated, a); err != nil {
			return command.Reply{}, err
		}
	}
	return command.Bool(true), nil
}

// rulesNaming gives the rules of a site that send chats to a department or an agent, or ask
// how the department is, as kind/id. What a valid rule is may grow; that "to" and "field" name
// them does not change, so that all versions refuse alike.
func rulesNaming(tx *keyspace.Tx, site, department, agent string) (string, error) {
	var found []string
	for _, kind := range []string{"segments", "campaign_rules", "routes", "invitations"} {
		docs, err := SiteConfig(tx, site, kind)
		if err != nil {
			return "", err
		}
		for _, doc := range docs {
			var rule struct {
				To   struct{ Department, Agent string }
				When any
			}
			decodes(tx, doc.Document)
			if json.Unmarshal(doc.Document, &rule) != nil {
				continue
			}
			if department != "" && (rule.To.Department == department || asksFor(rule.When, department)) || agent != "" && rule.To.Agent == agent {
				found = append(found, kind+"/"+doc.ID)
			}
		}
	}
	return clip(strings.Join(found, ", "), 1_000), nil
}

// asksFor says whether a part of a condition has a field of a department.
func asksFor(condition any, department string) bool {
	switch c := condition.(type) {
	case []any:
		return slices.ContainsFunc(c, func(part any) bool { return asksFor(part, department) })
	case map[string]any:
		field, _ := c["field"].(string)
		if rest, ok := strings.CutPrefix(field, "department."+department+"."); ok && !strings.Contains(rest, ".") {
			return true
		}
		for _, part := range c {
			if asksFor(part, department) {
				return true
			}
		}
	}
	return false
}

// runDepartmentList is DEPARTMENT.LIST.
func runDepartmentList(c *command.Call, args []string) (command.Reply, error) {
	if err := knownSite(c, args[1]); err != nil {
		return command.Reply{}, err
	}
	departments, err := ListDepartments(c.Tx, args[1])
	if err != nil {
		return command.Reply{}, err
	}
	replies := make([]command.Reply, len(departments))
	for i := range departments {
		d := &departments[i]
		replies[i] = replyObject(d, field{"agents", count(d.Agents)}, field{"online", count(d.Online)},
			field{"queue_length", count(d.QueueLength)})
	}
	return command.Array(replies...), nil
}
