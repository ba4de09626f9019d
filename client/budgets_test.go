package client_test

import (
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"time"

	"cloakroom"
	"cloakroom/client"
)

func TestALongRetryAfterReachesTheCallerUncut(t *testing.T) {
	var calls atomic.Int32
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		calls.Add(1)
		w.Header().Set("Content-Type", "application/problem+json")
		w.Header().Set("Retry-After", "86400")
		w.WriteHeader(http.StatusTooManyRequests)
		io.WriteString(w, `{"type":"/problems/budget"}`)
	}))
	defer server.Close()
	c, err := client.New(client.Config{Addr: server.URL})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	page, err := c.ResolveText(t.Context(), []string{"00000000-0000-4000-8000-000000000001"}, client.Query{Fields: []string{"display_name"}})
	p, _ := errors.AsType[*client.Problem](err)
	if !errors.Is(err, cloakroom.ErrBudgetExceeded) || p.RetryAfter != 24*time.Hour || calls.Load() != 1 || len(page.Unavailable) != 1 {
		t.Errorf("got %#v after %d calls, want one refusal for a day", p, calls.Load())
	}
}
