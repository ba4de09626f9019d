package node_test

import (
	"cloakroom/internal/wait"

	"bytes"
	"context"
	"io"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"cloakroom"
)

// reader resolves the same page at one node in a loop, and records the longest latency.
type reader struct {
	url, body string
	client    *http.Client
	from      atomic.Int64 // nanoseconds since begin; earlier requests do not count
	begin     time.Time

	pages         atomic.Int64 // answered so far
	calls, failed int
	longest       time.Duration // longest latency of the requests that count
	before        time.Duration // longest latency of the earlier ones
}

func (r *reader) run(ctx context.Context) {
	for wait.For(ctx, 5*time.Millisecond) == nil {
		call := time.Since(r.begin)
		ok := r.ask()
		took := time.Since(r.begin) - call
		r.pages.Add(1)
		if from := r.from.Load(); from == 0 || int64(call+took) < from {
			r.before = max(r.before, took)
			continue
		}
		r.calls++
		r.longest = max(r.longest, took)
		if !ok {
			r.failed++
		}
	}
}

// ask reports whether every id was answered.
func (r *reader) ask() bool {
	req, err := http.NewRequest("POST", r.url+"/v1/resolve", strings.NewReader(r.body))
	if err != nil {
		return false
	}
	req.Header.Set("Authorization", "Bearer "+allToken)
	req.Header.Set("Content-Type", "application/json")
	resp, err := r.client.Do(req)
	if err != nil {
		return false
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	return err == nil && resp.StatusCode == 200 && !bytes.Contains(text, []byte(`"unavailable":["`)) && !bytes.Contains(text, []byte(`"missing":["`))
}

// minLeaseLeft is the least time that a read lease has left when its leader dies.
const minLeaseLeft = 2 * time.Second

// A leader dies, and a third of the connections with it. Callers at the remaining replicas notice
// nothing, because the read leases outlast the election.
func TestReadsGoOnWhileALeaderDies(t *testing.T) {
	bubble(t, func(t *testing.T) {
		nodes := mustStartCluster(t, 3)
		var ids []string
		for i := range 40 {
			ids = append(ids, nodes[i%3].deposit(ada).ID)
		}
		dies := 0
		for i, h := range nodes {
			if h.node.Leads(0) {
				dies = i
			}
		}
		rest := []*testNode{nodes[(dies+1)%3], nodes[(dies+2)%3]}
		for _, h := range rest {
			await(t, "the replicas hold leases and all subjects", func() bool {
				begin := time.Now()
				p := h.resolve(ids, `["email"]`)
				return len(p.Subjects) == len(ids) && time.Since(begin) < 100*time.Millisecond
			})
		}
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		var running sync.WaitGroup
		var readers []*reader
		body := `{"ids":["` + strings.Join(ids, `","`) + `"],"fields":["email"]}`
		for _, h := range rest {
			r := &reader{url: h.url, body: body, client: h.client, begin: time.Now()}
			readers = append(readers, r)
			running.Go(func() { r.run(ctx) }) // ends with ctx
		}
		more := func(n int64) { // waits for n more pages from each reader
			t.Helper()
			for _, r := range readers {
				want := r.pages.Load() + n
				await(t, "more pages are answered", func() bool { return r.pages.Load() >= want })
			}
		}
		more(200) // until the leases are fresh and the usual latency is known
		killed := time.Now()
		for _, r := range readers {
			r.from.Store(int64(killed.Sub(r.begin)))
		}
		nodes[dies].crash()
		await(t, "every shard has another leader", func() bool {
			for shard := range cloakroom.ShardID(2) {
				if !rest[0].node.Leads(shard) && !rest[1].node.Leads(shard) {
					return false
				}
			}
			return true
		})
		elected := time.Since(killed)
		more(200)
		stop()
		running.Wait()
		for i, r := range readers {
			t.Logf("reader %d: %d pages, the longest took %v, before %v; the leads were taken over in %v", i+1, r.calls, r.longest, r.before, elected)
			if r.calls == 0 || r.failed > 1 { // only the last call may fail, because it was cancelled
				t.Errorf("reader %d: %d of %d pages failed", i+1, r.failed, r.calls)
			}
			limit := 500*time.Millisecond + r.before
			if elected > minLeaseLeft { // on a busy machine it takes more than one election
				limit += elected
			}
			if r.longest > limit {
				t.Errorf("reader %d waited for %v, want at most %v", i+1, r.longest, limit)
			}
		}
	})
}
