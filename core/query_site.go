package core

import (
	"bytes"
	"sort"

	"github.com/parlorchat/parlor/rules"
	"github.com/parlorchat/parlor/storage/keyspace"
)

// GetSite reads a site; ok is false if there is none.
func GetSite(tx *keyspace.Tx, id string) (site Site, ok bool, err error) {
	if ok, err = load(tx, keySite(id), &site); err != nil || !ok {
		return Site{}, false, err
	}
	site.LastEvent, err = LastEvent(tx, id)
	return site, true, err
}

// ListSites gives the ids of all sites in their order.
func ListSites(tx *keyspace.Tx) ([]string, error) { return members(tx, keySites) }

// GetConfig reads one config object. That of the kind "retention" always
// exists, and says what is in force.
func GetConfig(tx *keyspace.Tx, site, kind, id string) (doc ConfigDocument, ok bool, err error) {
	if kind == kindRetention && id == retentionID {
		r, err := GetRetention(tx, site)
		return r.document(), err == nil, err
	}
	value, ok, err := tx.HGet([]byte(keyConfig(site, kind)), []byte(id))
	if err != nil || !ok {
		return ConfigDocument{}, false, err
	}
	return ConfigDocument{id, bytes.Clone(value)}, true, nil
}

// SiteConfig reads all config objects of a kind in the order of their ids.
// Site.ConfigRev says whether any has changed since.
func SiteConfig(tx *keyspace.Tx, site, kind string) ([]ConfigDocument, error) {
	if kind == kindRetention {
		r, err := GetRetention(tx, site)
		return []ConfigDocument{r.document()}, err
	}
	var docs []ConfigDocument
	err := tx.HEach([]byte(keyConfig(site, kind)), func(id, value []byte) bool {
		tx.Work(12 + len(value)/128) // it is copied, and sorted
		docs = append(docs, ConfigDocument{string(id), bytes.Clone(value)})
		return true
	})
	sort.Slice(docs, func(i, j int) bool { return docs[i].ID < docs[j].ID })
	return docs, err
}

// GetDepartment reads a department with its computed fields.
func GetDepartment(tx *keyspace.Tx, id string) (d Department, ok bool, err error) {
	if ok, err = load(tx, keyDepartment(id), &d); err != nil || !ok {
		return Department{}, false, err
	}
	a, err := departmentAvailability(tx, id)
	d.Agents, d.Online, d.QueueLength = a.members, a.online, a.waiting
	return d, true, err
}

// ListDepartments reads a site's departments in the order of their ids.
func ListDepartments(tx *keyspace.Tx, site string) ([]Department, error) {
	ids, err := members(tx, keySiteDepartments(site))
	if err != nil {
		return nil, err
	}
	out := make([]Department, 0, len(ids))
	for _, id := range ids {
		d, ok, err := GetDepartment(tx, id)
		if err != nil {
			return nil, err
		}
		if ok {
			out = append(out, d)
		}
	}
	return out, nil
}

// DepartmentStates gives what rules may ask of a site's departments, by id. Unlike ListDepartments it need not read all who are here.
func DepartmentStates(tx *keyspace.Tx, site string) (map[string]rules.Department, error) {
	ids, err := members(tx, keySiteDepartments(site))
	if err != nil {
		return nil, err
	}
	states := make(map[string]rules.Department, len(ids))
	for _, id := range ids {
		var d rules.Department
		if err := eachHere(tx, id, func(candidate) bool { d.Online = true; return false }); err != nil {
			return nil, err
		}
		waiting, err := tx.ZLen([]byte(keyQueue(id)))
		if err != nil {
			return nil, err
		}
		d.Queue = int(waiting)
		states[id] = d
	}
	return states, nil
}

// departmentAvailability says who could take a chat of a department now.
func departmentAvailability(tx *keyspace.Tx, department string) (a availability, err error) {
	if a.members, err = tx.SLen([]byte(keyDepartmentAgents(department))); err != nil {
		return a, err
	}
	if a.waiting, err = tx.ZLen([]byte(keyQueue(department))); err != nil {
		return a, err
	}
	err = eachHere(tx, department, func(c candidate) bool {
		a.online++
		a.capacity += c.maxChats
		return true
	})
	return a, err
}
