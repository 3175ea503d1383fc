package api

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"

	"github.com/parlorchat/parlor/core"
	"github.com/parlorchat/parlor/rules"
	"github.com/parlorchat/parlor/storage/keyspace"
)

func (s *Server) webhookRoutes() {
	register(s, endpoint{method: http.MethodGet, path: "/v1/webhooks/{id}/deliveries", id: "getDeliveries", tag: "config", who: forAdmin,
		summary: "What waits for a webhook, and what was given up"}, s.deliveries)
}

const (
	// webhookConsumer is what the consumers' names of webhooks begin with.
	webhookConsumer = "webhook."
	// pendingSeen is how many events are looked at for those that wait.
	pendingSeen = 1000
	deadShown   = 20
)

// deliveryState is how far a webhook has got.
type deliveryState struct {
	Pending int               `json:"pending" doc:"Its events since the first that is not delivered; of the next 1 000 events of the site"`
	Since   int64             `json:"since,omitempty" doc:"When the first of them happened"`
	Dead    []core.DeadLetter `json:"dead" doc:"The last 20 that were given up, newest first"`
}

func (s *Server) deliveries(ctx context.Context, c *call, in *PathID) (*reply[deliveryState], error) {
	var out deliveryState
	found, err := s.look(ctx, func(tx *keyspace.Tx) (found bool, err error) {
		doc, found, err := core.GetConfig(tx, c.agent.Site, rules.KindWebhooks, in.ID)
		if err != nil || !found {
			return false, err
		}
		if out.Dead, err = core.DeadLetters(tx, c.agent.Site, webhookConsumer+in.ID, deadShown); err != nil {
			return true, err
		}
		return true, out.wait(tx, c.agent.Site, doc)
	})
	if err == nil && !found {
		err = problem(codeNotFound, fmt.Sprintf("there is no webhook %q", clip(in.ID, 64)))
	}
	return answer(out), err
}

// wait counts the events that a webhook has still to get. One that was never
// enabled has no place in the stream.
func (d *deliveryState) wait(tx *keyspace.Tx, site string, doc core.ConfigDocument) error {
	cursor, placed, err := core.ConsumerCursor(tx, site, webhookConsumer+doc.ID)
	if err != nil || !placed {
		return err
	}
	var hook struct{ Events []string }
	if err := json.Unmarshal(doc.Document, &hook); err != nil {
		return fmt.Errorf("decoding the webhook %s: %w", doc.ID, err)
	}
	seen := 0
	return core.EachEvent(tx, site, cursor.Seq, func(e core.Event) bool {
		if slices.Contains(hook.Events, e.Type) || slices.Contains(hook.Events, rules.AllEvents) {
			if d.Pending++; d.Pending == 1 {
				d.Since = e.At
			}
		}
		seen++
		return seen < pendingSeen
	})
}
