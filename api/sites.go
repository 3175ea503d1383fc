package api

import (
	"encoding/json"
	"log/slog"
	"sync"
	"sync/atomic"

	"github.com/parlorchat/parlor/core"
	"github.com/parlorchat/parlor/rules"
	"github.com/parlorchat/parlor/storage/keyspace"
)

// configVersion names a state of a site's config objects: only the clock keeps revisions from coming again after a restore.
type configVersion struct {
	epoch string
	rev   int64
}

func readConfigVersion(tx *keyspace.Tx, site core.Site) (configVersion, error) {
	epoch, err := core.Epoch(tx)
	return configVersion{epoch, site.ConfigRev}, err
}

// siteConfig is one site's config objects, compiled. It does not change.
type siteConfig struct {
	version   configVersion
	set       *rules.Set
	campaigns map[string]*campaign
}

// reaches says whether there is a config, and it is no older than a version.
func (c *siteConfig) reaches(v configVersion) bool {
	return c != nil && c.version.epoch == v.epoch && c.version.rev >= v.rev
}

// campaign gives a campaign, or the default one if it is gone.
func (c *siteConfig) campaign(id string) *campaign {
	for _, id := range []string{id, rules.DefaultCampaign} {
		if found := c.campaigns[id]; found != nil {
			return found
		}
	}
	return &campaign{ID: rules.DefaultCampaign}
}

// siteConfigs holds the compiled config objects of the sites.
type siteConfigs struct {
	node  Node
	log   *slog.Logger
	sites sync.Map // id → *compiledSite
}

type compiledSite struct {
	latest    atomic.Pointer[siteConfig]
	compiling sync.Mutex
}

// get gives the config of a site that exists, no older than a version. It must not be called in a View.
//
// To compile hundreds of rules takes as long as a hundred page views, and all who come meanwhile want the same. So one
// does it at a time, with what is stored by then, and that serves all who have waited.
func (sc *siteConfigs) get(site string, want configVersion) (*siteConfig, error) {
	entry, ok := sc.sites.Load(site)
	if !ok {
		entry, _ = sc.sites.LoadOrStore(site, &compiledSite{})
	}
	cs := entry.(*compiledSite)
	if have := cs.latest.Load(); have.reaches(want) {
		return have, nil
	}
	cs.compiling.Lock()
	defer cs.compiling.Unlock()
	have := cs.latest.Load()
	if have.reaches(want) {
		return have, nil
	}
	var docs rules.Config
	err := sc.node.View(func(tx *keyspace.Tx) error { // no Walk: that may wait in line behind clients of the Redis port
		present, _, err := core.GetSite(tx, site)
		if err != nil {
			return err
		}
		if want, err = readConfigVersion(tx, present); err != nil || have.reaches(want) { // the epoch has changed meanwhile
			return err
		}
		docs, err = readDocuments(tx, site, rules.KindSegments, rules.KindCampaignRules, rules.KindRoutes, rules.KindInvitations, rules.KindCampaigns)
		return err
	})
	if err != nil || docs == nil {
		return have, err
	}
	made := compileConfig(docs, want, sc.log.With("site", site))
	cs.latest.Store(made)
	return made, nil
}

// readDocuments reads a site's config objects of some kinds.
func readDocuments(tx *keyspace.Tx, site string, kinds ...string) (rules.Config, error) {
	docs := rules.Config{}
	for _, kind := range kinds {
		list, err := core.SiteConfig(tx, site, kind)
		if err != nil {
			return nil, err
		}
		docs[kind] = map[string][]byte{}
		for _, doc := range list {
			docs[kind][doc.ID] = doc.Document
		}
	}
	return docs, nil
}

func compileConfig(docs rules.Config, version configVersion, log *slog.Logger) *siteConfig {
	set, err := rules.Compile(docs)
	if err != nil {
		log.Warn("some rules of a site are left out", "err", err)
	}
	made := &siteConfig{version: version, set: set, campaigns: map[string]*campaign{}}
	for id, doc := range docs[rules.KindCampaigns] {
		c := &campaign{}
		if err := json.Unmarshal(doc, c); err != nil {
			log.Warn("a campaign of a site is left out", "campaign", id, "err", err)
			continue
		}
		made.campaigns[id] = c
	}
	return made
}
