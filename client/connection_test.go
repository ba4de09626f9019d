package client_test

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"cloakroom"
	"cloakroom/client"
)

const requestID = "Cloakroom-Request-Id"

func TestAnAnswerToAnotherRequestIsRefused(t *testing.T) {
	for _, status := range []int{http.StatusOK, http.StatusNoContent, http.StatusNotFound} {
		s, c, _ := start(t)
		seen := make(chan *http.Request, 2)
		s.Hook(func(w http.ResponseWriter, r *http.Request) bool {
			w.Header().Set("X-Request-Id", "from a proxy")
			w.Header().Set(requestID, r.Header.Get(requestID))
			if seen <- r; len(seen) == 1 {
				w.Header().Set(requestID, "another")
				w.WriteHeader(status)
			}
			w.Write([]byte(`{"version":"01","fields":{"display_name":"` + name + `"}}`))
			return true
		})
		found, err := c.Get(t.Context(), cloakroom.Pseudonym{}, client.Query{})
		if lost, ok := errors.AsType[*client.UnreachableError](err); !ok || lost.NothingSent() || found.Fields != nil {
			t.Fatalf("status %d: got %d fields and %v, want no answer", status, len(found.Fields), err)
		}
		if _, err := c.Get(t.Context(), cloakroom.Pseudonym{}, client.Query{}); err != nil {
			t.Fatalf("the next call: %v", err)
		}
		if first, second := <-seen, <-seen; first.RemoteAddr == second.RemoteAddr || first.Header.Get(requestID) == second.Header.Get(requestID) {
			t.Errorf("status %d: the next call has the same connection or id", status)
		}
	}
}

func TestAStreamOfAnotherRequestIsRefused(t *testing.T) {
	s, c, _ := start(t)
	var first sync.Once
	s.Hook(func(w http.ResponseWriter, r *http.Request) bool {
		id, cursor := r.Header.Get(requestID), "own"
		first.Do(func() { id, cursor = "another", "foreign" })
		w.Header().Set(requestID, id)
		w.Write([]byte("event: reset\nid: " + cursor + "\ndata: {}\n\n"))
		return true
	})
	err := c.Events(t.Context(), client.Watch{}, func(e client.Event) error { return errors.New(e.Cursor) })
	if !strings.HasSuffix(err.Error(), "own") {
		t.Errorf("the first event: %v", err)
	}
}

// expiring is a context whose deadline passes when it is cancelled.
type expiring struct{ context.Context }

func (e expiring) Err() error {
	if e.Context.Err() != nil {
		return context.DeadlineExceeded
	}
	return nil
}

func (expiring) Value(any) any { return nil }

func TestOneTimeoutDropsAllDeadConnections(t *testing.T) {
	s, c, _ := start(t)
	const pooled = 4
	var dead sync.Map
	var arrived, calls sync.WaitGroup
	arrived.Add(pooled)
	s.Hook(func(_ http.ResponseWriter, r *http.Request) bool {
		dead.Store(r.RemoteAddr, true)
		arrived.Done()
		arrived.Wait()
		return false
	})
	for range pooled {
		calls.Go(func() { c.Get(t.Context(), cloakroom.Pseudonym{}, client.Query{}) })
	}
	calls.Wait()
	for call, want := range []bool{true, false} {
		ctx, expire := context.WithTimeout(t.Context(), time.Minute)
		defer expire()
		s.Hook(func(_ http.ResponseWriter, r *http.Request) bool {
			_, silent := dead.Load(r.RemoteAddr)
			if silent {
				expire()
				<-r.Context().Done()
			}
			return silent
		})
		c.Get(expiring{ctx}, cloakroom.Pseudonym{}, client.Query{})
		if got := ctx.Err() != nil; got != want {
			t.Errorf("call %d took a dead connection: %v, want %v", call, got, want)
		}
	}
}
