package gateway

import (
	"context"
	"errors"
	"maps"
	"net/http"
	"sync"
	"time"

	"cloakroom"
	"cloakroom/client"
)

const (
	maxPendingSignOuts = 10_000
	maxSignOutPause    = 5 * time.Minute // between two attempts to store a refused sign-out
)

// sessionKey identifies a session in all of its cookies and tokens.
type sessionKey struct {
	app, id string
	person  cloakroom.Pseudonym
}

func (s *session) key() sessionKey { return sessionKey{s.App, s.ID, s.Person} }

// pendingSignOuts lists the sign-outs that the cluster has not stored yet.
type pendingSignOuts struct {
	mu   sync.Mutex
	list map[sessionKey]*pendingSignOut
}

type pendingSignOut struct{ since, due time.Time } // only retry uses due

// add returns false if the list is full. It evicts nothing, so that further sign-outs cannot revive a session.
func (p *pendingSignOuts) add(key sessionKey, now time.Time) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.list) < maxPendingSignOuts {
		p.list[key] = &pendingSignOut{since: now}
	}
	return p.list[key] != nil
}

func (p *pendingSignOuts) has(key sessionKey) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.list[key] != nil
}

// retry tries to store the sign-outs that are due, and forgets those that are older than ttl.
func (p *pendingSignOuts) retry(now time.Time, ttl time.Duration, store func(sessionKey) error) {
	p.mu.Lock()
	maps.DeleteFunc(p.list, func(_ sessionKey, entry *pendingSignOut) bool { return now.Sub(entry.since) > ttl })
	list := maps.Clone(p.list)
	p.mu.Unlock()
	for key, entry := range list {
		if now.Before(entry.due) {
			continue
		}
		if err := store(key); err == nil {
			p.mu.Lock()
			delete(p.list, key)
			p.mu.Unlock()
		} else if refusal, ok := errors.AsType[*client.Problem](err); ok && refusal.Status < http.StatusInternalServerError {
			entry.due = now.Add(min(now.Sub(entry.since), maxSignOutPause)) // each refusal is audited, so the pauses double
		} else {
			return
		}
	}
}

func (s *Server) retrySignOuts(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-time.After(time.Second):
			s.pending.retry(s.now(), s.cfg.sessionTTL+tokenTTL, func(key sessionKey) error { return s.revoke(ctx, key) })
		}
	}
}
