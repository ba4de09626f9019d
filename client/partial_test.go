package client

import (
	"net/http"
	"slices"
	"testing"
	"time"
)

func TestWithoutPartialBudgetSupportA429ReportsTheIDsAsOverBudget(t *testing.T) {
	ids := []string{numbered(1).String()}
	c, s := script(t, Config{PartialBudget: true}, scriptedAnswer{status: http.StatusBadRequest},
		scriptedAnswer{status: http.StatusOK, body: `{"missing":["` + ids[0] + `"]}`},
		scriptedAnswer{status: http.StatusTooManyRequests, body: `{"type":"/problems/budget"}`})
	if page, err := c.ResolveText(t.Context(), ids, Query{}); err != nil || !slices.Equal(page.Missing, ids) {
		t.Fatalf("got %v, %v; want the id as missing", page, err)
	}
	page, err := c.ResolveText(t.Context(), ids, Query{})
	if err != nil || !slices.Equal(page.OverBudget, ids) || page.RetryAfter != 9*time.Second {
		t.Fatalf("got %v, %v; want the id over the budget", page, err)
	}
	sizes := []int64{s.requests[0].ContentLength, s.requests[1].ContentLength, s.requests[2].ContentLength}
	if without := sizes[0] - int64(len(`,"partial_budget":true`)); sizes[1] != without || sizes[2] != without {
		t.Errorf("got bodies of %d bytes, want only the first with partial_budget", sizes)
	}
}
