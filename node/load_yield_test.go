package node_test

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"cloakroom/internal/wait"
)

// keepReading resolves a person every few milliseconds until stop is called. stop returns the longest time of a resolve.
func (h *testNode) keepReading(id string) (stop func() time.Duration) {
	ctx, cancel := context.WithCancel(h.t.Context())
	var slowest time.Duration
	read := func() {
		began := time.Now()
		if a := h.call("POST", "/v1/resolve", `{"ids":["`+id+`"],"fields":["display_name"]}`); !strings.Contains(a.body, "Ada") {
			h.t.Errorf("a resolve got %d %s", a.status, a.problem())
		}
		slowest = max(slowest, time.Since(began))
	}
	read()
	var reader sync.WaitGroup
	reader.Go(func() { wait.Every(ctx, 5*time.Millisecond, read) }) // ends with stop
	return func() time.Duration { cancel(); reader.Wait(); return slowest }
}

// largeBatch returns a body that counts as bulk work, however few people it has.
func largeBatch(people int) string {
	one := `{"fields":{"display_name":"Grace"}}`
	return `{"subjects":[` + strings.Repeat(one+",", people-1) + one + `]}` + strings.Repeat(" ", 65<<10)
}

// Batches used to take all memory for bodies, and each resolve then waited behind them.
func TestResolvesDoNotQueueBehindLargeBatches(t *testing.T) {
	if testing.Short() {
		t.Skip("long: a further case of TestLargeBatchesDoNotStallDuringReadsWithANodeDown")
	}
	bubble(t, func(t *testing.T) {
		h := newCluster(t, options{}).testNode
		stop := h.keepReading(h.deposit(`{"fields":{"display_name":"Ada"}}`).ID)
		body := largeBatch(1) + strings.Repeat(" ", h.node.Pool().MaxBuffer()-len(largeBatch(1)))
		var uploads sync.WaitGroup
		for range 4 {
			uploads.Go(func() { // ends with the answer
				req := must[*http.Request](t)(http.NewRequestWithContext(t.Context(), "POST", h.url+"/v1/subjects/batch", &slowReader{strings.NewReader(body), 200 * time.Millisecond}))
				req.ContentLength, req.Header = int64(len(body)), http.Header{"Authorization": {"Bearer " + allToken}, "Content-Type": {"application/json"}}
				answer := must[*http.Response](t)(h.client.Do(req))
				if answer.Body.Close(); answer.StatusCode != 200 {
					t.Errorf("a batch got %d", answer.StatusCode)
				}
			})
		}
		uploads.Wait()
		if slowest := stop(); slowest > 50*time.Millisecond {
			t.Errorf("a resolve took %v", slowest)
		}
	})
}

// slowReader waits once, before it returns the last byte.
type slowReader struct {
	rest  *strings.Reader
	delay time.Duration
}

func (r *slowReader) Read(p []byte) (int, error) {
	if r.rest.Len() == 1 {
		<-time.After(r.delay)
	}
	return r.rest.Read(p[:min(len(p), max(r.rest.Len()-1, 1))])
}

func TestLargeBatchesDoNotStallDuringReadsWithANodeDown(t *testing.T) {
	bubble(t, func(t *testing.T) {
		e := newCluster(t, options{nodes: 3, shards: 4})
		id := e.deposit(`{"fields":{"display_name":"Ada"}}`).ID
		e.kill("n3")
		for range 20 { // until every shard has a leader again
			e.deposit(`{"fields":{"display_name":"Alan"}}`)
		}
		e.resolve([]string{id}, `["display_name"]`)
		defer e.keepReading(id)()
		began := time.Now()
		for i := range 3 { // a refused batch must return its slot too
			e.call("POST", "/v1/subjects/batch", largeBatch(1)+"x").want(t, 400, "")
			a := e.call("POST", "/v1/subjects/batch", largeBatch(450), "Idempotency-Key", fmt.Sprint("batch-", i)).want(t, 200, "")
			if stored := strings.Count(a.body, `"version"`); stored != 450 {
				t.Errorf("stored %d of 450 people", stored)
			}
		}
		if took := time.Since(began); took >= time.Second {
			t.Errorf("the batches took %v, so one has waited for a slot that was not in use", took)
		}
	})
}
