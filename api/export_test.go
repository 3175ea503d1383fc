package api

import (
	"time"

	"github.com/danielgtaylor/huma/v2"
)

// OpenAPI gives tests the document with its schemas.
func (s *Server) OpenAPI() *huma.OpenAPI { return s.api.OpenAPI() }

// Routes gives tests all routes of the router, by method.
func (s *Server) Routes() map[string][]string { return s.router.List() }

// SignVisitor makes a visitor token as this server would.
func SignVisitor(key []byte, site, visitor string, expires time.Time) string {
	return signVisitor(key, visitorClaims{Site: site, Visitor: visitor, Expires: expires.UnixMilli()})
}

// Sockets gives the number of open sockets.
func (s *Server) Sockets() int { return s.sockets.count() }

// Polls gives the number of long-polls that wait.
func (s *Server) Polls() int { return int(s.polls.Load()) }

// Bytes of a visitor's portion, of the events that a feed holds at most, and of the budget of long answers.
const (
	VisitorPortion = visitorPortion
	RingBytes      = ringBytes
	LongAnswers    = longAnswers
)

// InRing gives the bytes of a site's events that are in memory.
func (s *Server) InRing(site string) (bytes int) {
	f := s.hub.feed(site)
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, fr := range f.ring {
		if fr != nil {
			bytes += len(fr.body)
		}
	}
	return bytes
}

// InAnswers gives how much of that budget is taken, and TakeOfAnswers takes some for good.
func (s *Server) InAnswers() int64      { return s.answers.taken.Load() }
func (s *Server) TakeOfAnswers(n int64) { s.answers.taken.Add(n) }

// LongBodies is the budget of long bodies, in bytes.
const LongBodies = longBodies

// InBodies gives how much of it is taken, and TakeOfBodies takes some for good.
func (s *Server) InBodies() int64      { return s.bodies.taken.Load() }
func (s *Server) TakeOfBodies(n int64) { s.bodies.taken.Add(n) }
