package audittrail

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"cloakroom"
	"cloakroom/internal/sysapi"
	"cloakroom/internal/wait"
	"cloakroom/node/audit"
)

func TestAJobRunsOnlyWhileItsCallerPolls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		js, ran := newJobs[int](t.Context(), 1), make(chan time.Duration, 1)
		work := func(ctx context.Context, p *progress) (int, error) {
			began := time.Now()
			p.add(1, 2)
			err := wait.For(ctx, time.Hour)
			ran <- time.Since(began)
			return 7, err
		}
		got, p, err := js.poll(t.Context(), "a", work)
		if _, _, err := js.poll(t.Context(), "b", work); !errors.Is(err, cloakroom.ErrOverloaded) {
			t.Errorf("over the limit: %v", err)
		}
		for p != nil && *p == (sysapi.AuditProgress{Done: 1, Total: 2}) {
			got, p, err = js.poll(t.Context(), "a", work)
		}
		if d := <-ran; got != 7 || err != nil || d != time.Hour {
			t.Errorf("got %d, %v after %v", got, err, d)
		}
		for patience, want := range map[time.Duration]time.Duration{time.Second: time.Second, time.Minute: jobLease} {
			ctx, cancel := context.WithTimeout(t.Context(), patience)
			_, _, err := js.poll(ctx, "a", work)
			cancel()
			if d := <-ran; d != want {
				t.Errorf("an abandoned job ran for %v, want %v: %v", d, want, err)
			}
		}
	})
}

func TestAListWaitsForOtherListsButNotForAHungDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		trail := &Trail{ctx: t.Context(), cfg: Config{Log: new(audit.Log)}, searchJobs: newJobs[*response](t.Context(), 1),
			searches: make(chan struct{}, 1), longSearches: make(chan struct{})} // other lists have all places
		const busy = 5 * time.Minute
		go func() {
			for range busy / time.Second {
				<-time.After(time.Second)
				trail.scanned.Add(1)
				if _, err := trail.handle(t.Context(), &request{Export: new(sysapi.AuditExport), Within: time.Second}); err != nil {
					t.Errorf("an export beside the lists: %v", err)
				}
			}
		}()
		began := time.Now()
		_, err := trail.await(t.Context(), "", &request{Job: "a", Within: time.Second, progress: new(progress)}, searchTimeout)
		if took := time.Since(began); !errors.Is(err, cloakroom.ErrAuditUnavailable) || took < busy || took > busy+2*searchTimeout {
			t.Errorf("got %v after %v", err, took)
		}
	})
}
