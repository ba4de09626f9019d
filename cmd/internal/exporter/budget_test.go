package exporter

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"cloakroom"
	"cloakroom/client"
)

func TestAnExportOverBudgetWaitsOnlyIfRetryAfterIsWithinMaxWait(t *testing.T) {
	var ids strings.Builder
	for i := range 1050 {
		fmt.Fprintf(&ids, "00000000-0000-4000-8000-%012d\n", i)
	}
	for window, want := range map[time.Duration]struct {
		people, waits int
		err           error
	}{time.Minute: {1050, 10, nil}, 24 * time.Hour: {100, 0, cloakroom.ErrBudgetExceeded}} {
		synctest.Test(t, func(t *testing.T) {
			list, err := OpenList(strings.NewReader(ids.String()))
			if err != nil {
				t.Fatal(err)
			}
			used, waits := map[time.Time]int{}, 0
			resolve := func(_ context.Context, ids []cloakroom.Pseudonym, _ client.Query) (*client.Resolved, error) {
				if used[time.Now()]+len(ids) > 100 {
					return nil, &client.Problem{Type: "/problems/budget", Status: 429, RetryAfter: window}
				}
				used[time.Now()] += len(ids)
				got := &client.Resolved{Subjects: map[cloakroom.Pseudonym]client.Fields{}}
				for _, id := range ids {
					got.Subjects[id] = nil
				}
				return got, nil
			}
			var out strings.Builder
			summary, err := Run(t.Context(), Config{Resolve: whole(resolve), MaxWait: time.Hour, Waiting: func(time.Duration) { waits++ }}, list, &out)
			if !errors.Is(err, want.err) || summary.Exported != want.people || waits != want.waits ||
				out.String() != "pseudonym\n"+ids.String()[:want.people*(cloakroom.PseudonymTextLen+1)] {
				t.Errorf("100/%v: got %+v after %d waits, %v; want %+v", window, summary, waits, err, want)
			}
		})
	}
}
