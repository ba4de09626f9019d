package api

import (
	"context"
	"testing"
	"time"

	"cloakroom"
)

func TestABusyNodeAnswersProbesAndScrapes(t *testing.T) {
	refused := make(chan string, 8)
	f := startServer(t, new(fakeService), func(cfg *Config) {
		cfg.Limits.Requests = 1
		cfg.Observe = func(call string, status int, _ time.Duration) {
			if status == 503 {
				refused <- call
			}
		}
	})
	f.server.inFlight.Add(1)
	defer f.server.inFlight.Add(-1)
	for _, path := range []string{"/livez", "/readyz", "/metrics"} {
		if a := f.do("GET", path, ""); a.status != 200 {
			t.Errorf("%s: got %d, want 200", path, a.status)
		}
	}
	checkProblem(t, f.do("POST", "/v1/resolve", okIDs), 503, "overloaded")
	waitFor(t, "the shed request to be observed", func() bool { return len(refused) > 0 })
	if call := <-refused; call != "resolve" {
		t.Errorf("observed %q, want resolve", call)
	}
	checkProblem(t, f.do("GET", "/livez", "{}"), 503, "overloaded")

	f.server.monitoring.Add(monitorSlots)
	checkProblem(t, f.do("GET", "/metrics", ""), 503, "overloaded")
	if a := f.do("GET", "/livez", ""); a.status != 200 {
		t.Errorf("/livez in a flood of scrapes: got %d, want 200", a.status)
	}
	if stats := f.server.Stats(); stats.Shed != 3 || stats.Congested != 0 {
		t.Errorf("got %+v, want 3 shed", stats)
	}
}

// fullQueues refuses each item of a batch.
type fullQueues struct{ Writer }

func (fullQueues) DepositBatch(_ context.Context, _ *WriteRequest, _ Batch, results []Deposited) error {
	for i := range results {
		results[i].Err = cloakroom.ErrOverloaded
	}
	return nil
}

func TestEachWayOfSheddingIsCountedOnce(t *testing.T) {
	f := startServer(t, &fakeService{err: cloakroom.ErrOverloaded}, func(cfg *Config) {
		cfg.Routes.Writer, cfg.Limits.Streams, cfg.Limits.StreamsEach = fullQueues{cfg.Routes.Writer}, 2, 1
	})
	checkProblem(t, f.do("POST", "/v1/resolve", okIDs), 503, "overloaded")
	f.do("POST", "/v1/subjects/batch", `{"subjects":[{"fields":{"a":"b"}},{"fields":{"a":"c"}}]}`)
	for _, holder := range []string{theCaller.Principal, "another"} {
		if err := f.server.streams.enter(holder); err != nil {
			t.Fatal(err)
		}
		f.do("GET", "/v1/events", "")
	}
	if s := f.server.Stats(); s.Congested != 2 || s.StreamsOverEach != 1 || s.StreamsOverLimit != 1 || s.Shed != 0 {
		t.Errorf("got %+v, want 2 congested requests and one stream over each limit", s)
	}
}
