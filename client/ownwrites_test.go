package client

import (
	"encoding/binary"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"cloakroom"
)

// scripted is a transport that gives its answers in order, and repeats the last.
type scripted struct {
	answers  []scriptedAnswer
	requests []*http.Request
}

type scriptedAnswer struct {
	status      int
	index, body string
}

func (s *scripted) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.Body != nil {
		r.Body.Close()
	}
	s.requests = append(s.requests, r)
	a := s.answers[min(len(s.requests), len(s.answers))-1]
	header := http.Header{indexHeader: {a.index}, "Content-Type": {"application/problem+json"}, "Retry-After": {"9"}}
	return &http.Response{StatusCode: a.status, Header: header, ContentLength: -1, Body: io.NopCloser(strings.NewReader(a.body))}, nil
}

func script(t *testing.T, cfg Config, answers ...scriptedAnswer) (*Client, *scripted) {
	t.Helper()
	s := &scripted{answers: answers}
	cfg.Addr, cfg.Transport, cfg.Retries = "127.0.0.1:1", s, -1
	c, err := New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	return c, s
}

// wantDemands checks which writes each request, from index first on, required the server to have applied.
func (s *scripted) wantDemands(t *testing.T, first int, want ...string) {
	t.Helper()
	var got []string
	for _, r := range s.requests[first:] {
		level := strings.TrimPrefix(r.Header.Get(consistencyHeader), "lease") // a lease demands no write
		got = append(got, level+r.Header.Get(indexHeader))
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func numbered(n int) (id cloakroom.Pseudonym) {
	binary.LittleEndian.PutUint32(id[:], uint32(n))
	id.SetRandomForm()
	return id
}

func wrote(id cloakroom.Pseudonym, index string) scriptedAnswer {
	return scriptedAnswer{http.StatusOK, index, fmt.Sprintf(`{"id":"%s","results":[{"id":"%[1]s"}]}`, id.String())}
}

var notFound = scriptedAnswer{status: http.StatusNotFound}

func TestReadsCarryTheIndexOfTheirPersonForOneLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ada, bo, ctx := numbered(1), numbered(2), t.Context()
		c, s := script(t, Config{}, wrote(ada, "i1"), notFound)
		if _, err := c.DepositBatch(ctx, []Subject{{}}); err != nil {
			t.Fatal(err)
		}
		for range 2 {
			<-time.After(3 * time.Second)
			c.Resolve(ctx, []cloakroom.Pseudonym{bo, ada}, Query{})
			c.Get(ctx, ada, Query{AllowStale: true})
			c.Arrange(ctx, []cloakroom.Pseudonym{ada}, Arrangement{})
			c.Search(ctx, Search{})
			c.Get(ctx, bo, Query{AllowStale: true})
		}
		s.wantDemands(t, 1, append(slices.Repeat([]string{"i1"}, 4), make([]string, 6)...)...)
	})
}

func TestAReadThatOneIndexCannotCoverIsLinearizable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ada, bo, cy, ctx := numbered(1), numbered(2), numbered(3), t.Context()
		c, s := script(t, Config{}, wrote(numbered(4), "i0"), wrote(ada, "i1"), wrote(bo, "i2"), scriptedAnswer{status: http.StatusGatewayTimeout}, notFound)
		for range 3 { // ada and bo end up in different maps
			<-time.After(2 * time.Second)
			c.Deposit(ctx, Subject{})
		}
		c.Patch(ctx, cy, "", nil)
		c.Get(ctx, ada, Query{AllowStale: true})
		c.Resolve(ctx, []cloakroom.Pseudonym{ada, bo}, Query{})
		c.Get(ctx, cy, Query{AllowStale: true})
		c.Search(ctx, Search{})
		c.Get(ctx, ada, Query{AllowStale: true, After: "+other"})
		s.wantDemands(t, 4, "i1", "linearizable", "linearizable", "linearizable", "linearizable+other")
	})
}

func TestAnIndexThatTheClusterDoesNotKnowFailsNoRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ada, unknown := numbered(1), scriptedAnswer{status: http.StatusBadRequest, body: `{"detail":"header Cloakroom-Index is not one that…"}`}
		c, s := script(t, Config{}, wrote(ada, "i1"), unknown, wrote(ada, ""))
		c.Deposit(t.Context(), Subject{})
		if _, err := c.Get(t.Context(), ada, Query{AllowStale: true}); err != nil {
			t.Error(err)
		}
		s.wantDemands(t, 1, "i1", "linearizable")
	})
}

func TestWritesThatDoNotFitIntoMemoryAreSeenToo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, s := script(t, Config{}, notFound)
		for n := range 2 * maxWritten {
			c.writes.add(numbered(n), "i1")
		}
		c.Get(t.Context(), numbered(maxWritten), Query{AllowStale: true})
		s.wantDemands(t, 0, "linearizable")
		if got := len(c.writes.newer); got != maxWritten {
			t.Errorf("the client remembers %d people, want %d", got, maxWritten)
		}
	})
}
