package client

import (
	"errors"
	"strings"
	"testing"

	"cloakroom"
)

func TestTheActorIsSentOrRefusedWithoutBeingQuoted(t *testing.T) {
	c, s := script(t, Config{Actor: "job"}, notFound)
	for _, actor := range []string{"", strings.Repeat("é", 129), "secret\r\n", "secret\u0085", "secret\xff", " secret"} {
		_, err := c.Get(WithActor(t.Context(), actor), numbered(1), Query{})
		if !errors.Is(err, cloakroom.ErrMalformed) || strings.Contains(err.Error(), "secret") {
			t.Errorf("actor %q: got %v, want ErrMalformed", actor, err)
		}
	}
	c.Get(WithActor(t.Context(), "Zoë 李"), numbered(1), Query{})
	c.Erase(t.Context(), numbered(1))
	for i, want := range []string{"Zoë 李", "job"} {
		if got := s.requests[i].Header.Get("Cloakroom-Actor"); got != want {
			t.Errorf("request %d: got the actor %q, want %q", i, got, want)
		}
	}
}

func TestActorsShareNoCachedValue(t *testing.T) {
	withCache(t, CacheConfig{}, func(c *cached) {
		for _, actor := range []string{"a", "b", "a"} {
			if _, err := c.client.Resolve(WithActor(c.t.Context(), actor), []cloakroom.Pseudonym{numbered(1)}, Query{}); err != nil {
				c.t.Fatal(err)
			}
		}
		if c.asked != 2 {
			c.t.Errorf("the node was asked %d times, want 2", c.asked)
		}
	})
}
