package gateway

import (
	"strconv"
	"testing"
	"time"

	"cloakroom"
	"cloakroom/client"
)

func TestPendingSignOutsAreBounded(t *testing.T) {
	p, now := pendingSignOuts{list: map[sessionKey]*pendingSignOut{}}, time.Now()
	for i := range maxPendingSignOuts + 1 {
		if got, want := p.add(sessionKey{id: strconv.Itoa(i)}, now), i < maxPendingSignOuts; got != want {
			t.Fatalf("add %d: got %v, want %v", i, got, want)
		}
	}
	calls := 0
	p.retry(now, time.Hour, func(sessionKey) error { calls++; return cloakroom.ErrUnavailable })
	if calls != 1 || len(p.list) != maxPendingSignOuts {
		t.Errorf("in an outage: got %d calls and %d entries, want 1 and all", calls, len(p.list))
	}
	p.retry(now, time.Hour, func(sessionKey) error { return nil })
	if len(p.list) > 0 {
		t.Errorf("after it: got %d entries, want 0", len(p.list))
	}
}

func TestARefusedSignOutIsRetriedEverMoreRarelyUntilItExpires(t *testing.T) {
	p, now, calls := pendingSignOuts{list: map[sessionKey]*pendingSignOut{}}, time.Now(), 0
	p.add(sessionKey{}, now)
	for age := time.Second; age < 2*time.Hour; age += time.Second {
		p.retry(now.Add(age), time.Hour, func(sessionKey) error { calls++; return &client.Problem{Status: 409} })
		if got, want := p.has(sessionKey{}), age <= time.Hour; got != want {
			t.Fatalf("after %v: got %v, want %v", age, got, want)
		}
	}
	if calls != 20 {
		t.Errorf("got %d calls, want 20", calls)
	}
}

func TestASignOutIsStoredSoonAfterALongRefusal(t *testing.T) {
	p, now := pendingSignOuts{list: map[sessionKey]*pendingSignOut{}}, time.Now()
	p.add(sessionKey{}, now)
	refused := now.Add(24 * time.Hour)
	p.retry(refused, 720*time.Hour, func(sessionKey) error { return &client.Problem{Status: 409} })
	p.retry(refused.Add(maxSignOutPause), 720*time.Hour, func(sessionKey) error { return nil })
	if p.has(sessionKey{}) {
		t.Error("the sign-out still waits")
	}
}
