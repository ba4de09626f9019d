package client_test

import (
	"slices"
	"testing"

	"cloakroom"
)

func TestScheduleErasureAndBlockSendsItsQueryParameter(t *testing.T) {
	id, _ := cloakroom.ParsePseudonym([]byte(adaID))
	c, sent := scripted(t, `{"id":"ADA","state":"scheduled","blocked_sources":0}`)
	if got, err := c.ScheduleErasureAndBlock(t.Context(), id, "help"); err != nil || got.BlockedSources == nil || *got.BlockedSources != 0 {
		t.Errorf("got %+v, %v; want a count of 0 blocked sources", got, err)
	}
	if want := []string{"/v1/subjects/" + adaID + "/erasure?block_source=true|help|||"}; !slices.Equal(sent(), want) {
		t.Errorf("got %q, want %q", sent(), want)
	}
}

func TestPendingErasuresReturnsAllPagesOrNone(t *testing.T) {
	const first = `{"erasures":[{"id":"ADA","state":"scheduled","scheduled_at":"2026-03-01T09:00:00Z"}],"next":3}`
	c, sent := scripted(t, first, `{"erasures":[],"next":7}`, `{"erasures":[{"id":"BO","state":"scheduled"}]}`)
	got, err := c.PendingErasures(t.Context())
	if err != nil || len(got) != 2 || got[0].ScheduledAt.Hour() != 9 || got[1].ID.String() != boID {
		t.Errorf("got %+v, %v; want two people", got, err)
	}
	if want := []string{"/v1/erasures?from=0|care|||", "/v1/erasures?from=3|care|||", "/v1/erasures?from=7|care|||"}; !slices.Equal(sent(), want) {
		t.Errorf("got %q, want %q", sent(), want)
	}
	c, _ = scripted(t, first)
	if got, err := c.PendingErasures(t.Context()); err == nil || got != nil {
		t.Errorf("without the second page: got %+v, %v", got, err)
	}
}
