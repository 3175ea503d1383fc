package api

import (
	"context"
	"net/http"
	"strings"

	"github.com/parlorchat/parlor/core"
	"github.com/parlorchat/parlor/storage/keyspace"
)

func (s *Server) offlineRoutes() {
	register(s, endpoint{method: http.MethodPost, path: "/v1/visitor/offline-messages", id: "leaveMessage", tag: "visitor", who: forVisitor,
		summary: "Leaves a message while nobody is there", current: true}, s.leaveMessage)

	const tag = "offline"
	register(s, endpoint{method: http.MethodGet, path: "/v1/offline-messages", id: "listOfflineMessages", tag: tag, who: forAgent,
		summary: "The messages left on the site: open, then done, newest first"}, s.listOffline)
	register(s, endpoint{method: http.MethodPost, path: "/v1/offline-messages/{id}/done", id: "closeOfflineMessage", tag: tag, who: forAgent,
		summary: "The agent has answered a message, or nothing is to be done about it"}, s.offlineBecomes(core.OfflineDone))
	register(s, endpoint{method: http.MethodPost, path: "/v1/offline-messages/{id}/reopen", id: "reopenOfflineMessage", tag: tag, who: forAgent,
		summary: "A message is to be looked at again"}, s.offlineBecomes(core.OfflineOpen))
}

// offlineInput is the offline form as a visitor has filled it in.
type offlineInput struct {
	Body struct {
		Fields map[string]string `json:"fields" doc:"The form's answers by field id"`
	}
}

// leaveMessage keeps a message whether or not somebody has come meanwhile: the
// visitor was told that he will be written to, and may be gone already.
func (s *Server) leaveMessage(ctx context.Context, c *call, in *offlineInput) (*reply[created], error) {
	sc, err := s.scene(ctx, c)
	if err != nil {
		return nil, err
	}
	form := sc.config.campaign(sc.visitor.Campaign).offlineFields()
	if err := checkForm("body.fields.", form, in.Body.Fields); err != nil {
		return nil, err
	}
	fields, vars := map[string]string{}, map[string]string{}
	for id, text := range in.Body.Fields {
		if text = strings.TrimSpace(text); text != "" {
			fields[id], vars[core.OfflineVar+id] = text, text
		}
	}
	if len(fields) == 0 {
		return nil, invalid("body.fields", "the form is empty")
	}
	id, err := s.newID(c, "offline message", c.visitor.Visitor)
	if err != nil {
		return nil, err
	}
	name, email := whoFrom(form, fields)
	leave := core.OfflineCreate{Visitor: c.visitor.Visitor, ID: id, Fields: fields, Name: name, Email: email}
	// The variables are for rules. A visitor who has too many has left his
	// message all the same.
	replies, err := s.propose(ctx, c, leave.Args(), core.VisitorUpdate{ID: c.visitor.Visitor, Vars: vars}.Args())
	if err != nil {
		return nil, err
	}
	if err := leave.Result(replies[0]); err != nil && core.CodeOf(err) != core.CodeExists { // EXISTS: the same call was made before
		return nil, err
	}
	return answer(created{ID: id}), nil
}

// offlineListInput narrows the list of offline messages.
type offlineListInput struct {
	Paging
	Status  string `query:"status" enum:"open,done"`
	Visitor string `query:"visitor" maxLength:"64"`
}

// offlineList is a part of the list of offline messages.
type offlineList struct {
	Messages   []core.OfflineMessage `json:"offline_messages"`
	NextCursor string                `json:"next_cursor,omitempty" doc:"None: this is the end"`
}

func (s *Server) listOffline(_ context.Context, c *call, in *offlineListInput) (*reply[offlineList], error) {
	var out offlineList
	err := s.node.Walk(func(tx *keyspace.Tx) (err error) {
		filter := core.OfflineFilter{Status: in.Status, Visitor: in.Visitor}
		out.Messages, out.NextCursor, err = core.ListOfflineMessages(tx, c.agent.Site, filter, in.Cursor, in.Limit)
		return err
	})
	if err != nil {
		return nil, err
	}
	return answer(out), nil
}

// offlineBecomes makes the handler that gives a message a status.
func (s *Server) offlineBecomes(status string) func(context.Context, *call, *idInput) (*reply[core.OfflineMessage], error) {
	return func(ctx context.Context, c *call, in *idInput) (*reply[core.OfflineMessage], error) {
		err := do(ctx, s, c, core.OfflineStatus{Site: c.agent.Site, ID: in.ID, Status: status, By: c.agent.ID})
		if err != nil {
			return nil, err
		}
		var out core.OfflineMessage
		found, err := s.read(func(tx *keyspace.Tx) (found bool, err error) {
			out, found, err = core.GetOfflineMessage(tx, c.agent.Site, in.ID)
			return found, err
		})
		if err == nil && !found {
			err = problem(codeNotFound, "there is no such message")
		}
		if err != nil {
			return nil, err
		}
		return answer(out), nil
	}
}
