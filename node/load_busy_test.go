package node_test

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/internal/actions"
	"cloakroom/node"
)

// withJobs gives a node the smallest pool, and the principals job0 to job3.
func withJobs(cfg *node.Config) {
	cfg.Memory.SmallestPool = true
	for i := range 4 {
		job := node.Principal{Name: fmt.Sprint("job", i), Grant: cfg.Principals[0].Grant}
		job.Token = []byte("token-" + job.Name)
		cfg.Principals = append(cfg.Principals, job)
	}
}

func asJob(i int) []string { return []string{"Authorization", fmt.Sprint("Bearer token-job", i)} }

var longName = strings.Repeat("x", 250)

func (h *testNode) depositLongNames(count int) (ids []string) {
	for range count / 100 {
		ids = append(ids, h.depositAll(slices.Repeat([]string{`{"fields":{"display_name":"` + longName + `"}}`}, 100))...)
	}
	return ids
}

// uploadSlowly sends a batch as job0, and holds its last byte back.
func (h *testNode) uploadSlowly(body string, delay time.Duration) {
	slow := &slowReader{strings.NewReader(body), delay}
	req := must[*http.Request](h.t)(http.NewRequestWithContext(h.t.Context(), "POST", h.url+"/v1/subjects/batch", slow))
	req.ContentLength = int64(len(body))
	req.Header = http.Header{"Authorization": asJob(0)[1:], "Content-Type": {"application/json"}}
	answer := must[*http.Response](h.t)(h.client.Do(req))
	answer.Body.Close()
	if answer.StatusCode != 200 {
		h.t.Errorf("a slow upload got %d", answer.StatusCode)
	}
}

// fillPool starts an upload in requests that makes large answers wait for three seconds.
func (h *testNode) fillPool(requests *sync.WaitGroup) {
	requests.Go(func() { h.uploadSlowly(largeBatch(1), 3*time.Second) })
	await(h.t, "the upload runs", func() bool { return h.node.Pool().Stats().InUse >= h.node.Pool().MaxBuffer() })
}

func (h *testNode) awaitWaiting(count int) {
	await(h.t, "the requests wait", func() bool { return h.node.TurnStats().Waiting == count })
}

// Each answer used to keep its buffer while it waited for a larger one.
func TestLargeAnswersOfManyTokensDoNotDeadlockTheSmallestPool(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := newCluster(t, options{config: withJobs}).testNode
		ids := h.depositLongNames(400)
		const seed = 106
		random := rand.New(rand.NewPCG(seed, 0))
		var requests sync.WaitGroup
		for i := range 60 {
			some := ids[:1+random.IntN(len(ids))]
			requests.Go(func() { // ends with the answer
				a := h.call("POST", "/v1/resolve", resolveBody(`"display_name"`, some...), asJob(i%4)...)
				if got := strings.Count(a.body, longName); got != len(some) {
					t.Errorf("seed %d: got %d with %d of %d names", seed, a.status, got, len(some))
				}
			})
		}
		requests.Wait()
	})
}

// The first fetch stops early. The people after that point must not count as missing.
func TestAResolveTooLargeForOneFetchIsCompleteOnEveryNode(t *testing.T) {
	bubble(t, func(t *testing.T) {
		e := newCluster(t, options{nodes: 3})
		ids := e.depositLongNames(1000)
		for _, h := range e.list() {
			for _, level := range []string{"linearizable", "lease"} {
				if p := h.resolve(ids, `["display_name"]`, "Cloakroom-Consistency", level); len(p.Subjects) != len(ids) {
					t.Errorf("%s: got %d of %d people", level, len(p.Subjects), len(ids))
				}
			}
		}
	})
}

// The values behind secondary pseudonyms come from a further fetch, which stops early too. Its people must
// not count as unavailable.
func TestSecondariesBeyondTheFirstFetchAreComplete(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t, withTwoShops)
		street := strings.Repeat("x", 4000)
		fields := `"fields":{"address":{"street":"` + street + `"}}`
		ids := []string{h.deposit(`{` + fields + `}`).ID} // no secondary pseudonym, so the further fetch has only a part of the page
		for i := range 50 {
			source := fmt.Sprintf(`{"issuer":%q,"subject":"s%d",`, issuer, i)
			h.upsert(201, source+fields+`}`)
			ids = append(ids, h.upsert(201, source+`"domain":"shop",`+fields+`}`).ID)
		}
		a := h.call("POST", "/v1/resolve", resolveBody(`"address"`, ids...)).want(t, 200, "")
		if got := strings.Count(a.body, street); got != len(ids) {
			t.Errorf("got %d of %d addresses", got, len(ids))
		}
	})
}

func TestAWaitingReadHoldsNoBufferAndSeesErasuresAndRevocations(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := newCluster(t, options{config: withJobs}).testNode
		ids := h.depositLongNames(300)
		idle := h.node.Pool().Stats().InUse
		var requests sync.WaitGroup // its goroutines end with their answers
		h.fillPool(&requests)

		var kept, revoked, arranged response
		body := resolveBody(`"display_name"`, ids...)
		arrange := `{"ids":["` + strings.Join(ids, `","`) + `"],"field":"display_name","contains":"xxx"}`
		requests.Go(func() { kept = h.call("POST", "/v1/resolve", body, asJob(1)...) })
		requests.Go(func() { revoked = h.call("POST", "/v1/resolve", body, asJob(2)...) })
		requests.Go(func() { arranged = h.call("POST", "/v1/arrange", arrange, asJob(3)...) })
		h.awaitWaiting(3)
		if held := h.node.Pool().Stats().InUse - idle - h.node.Pool().MaxBuffer(); held > 0 {
			t.Errorf("the waiting requests hold %d bytes", held)
		}
		h.call("DELETE", "/v1/subjects/"+ids[0], "").want(t, 200, "")
		if err := h.node.Revoke(t.Context(), "job2"); err != nil {
			t.Fatal(err)
		}
		before := h.node.AuditLines()
		requests.Wait()

		if got := strings.Count(kept.body, longName); got != len(ids)-1 || revoked.status != 401 {
			t.Errorf("got %d names, and %d for the revoked token", got, revoked.status)
		}
		var order struct{ IDs []string }
		arranged.decode(t, &order)
		if !slices.Equal(order.IDs, ids[1:]) {
			t.Errorf("the arrange got %d with %d ids", arranged.status, len(order.IDs))
		}
		if got := strings.Count(h.node.AuditLines(), `"job1"`) - strings.Count(before, `"job1"`); got != 1 {
			t.Errorf("the resolve has %d audit entries", got)
		}
	})
}

func TestAWaitingReadObeysAGrantThatWasNarrowed(t *testing.T) {
	cases := []struct {
		name   string
		narrow func(*directory.Grant)
		status int
	}{
		{"masked", func(g *directory.Grant) { g.Form = directory.FormMasked }, 200},
		{"another action", func(g *directory.Grant) { g.Actions = []actions.Action{actions.Deposit} }, 403},
		{"another field", func(g *directory.Grant) {
			g.AllFields = false
			g.Fields = []cloakroom.FieldNumber{cloakroom.FirstField + 1}
		}, 403},
	}
	bubble(t, func(t *testing.T) {
		h := newCluster(t, options{config: withJobs}).testNode
		body := resolveBody(`"display_name"`, h.depositLongNames(300)...)
		var requests sync.WaitGroup // its goroutines end with their answers
		h.fillPool(&requests)
		answers := make([]response, len(cases))
		var narrowed []node.Principal
		for i, c := range cases {
			requests.Go(func() { answers[i] = h.call("POST", "/v1/resolve", body, asJob(1+i)...) })
			job := h.cfg.Principals[2+i] // after dev and job0
			c.narrow(&job.Grant)
			narrowed = append(narrowed, job)
		}
		h.awaitWaiting(len(cases))
		if err := h.node.Declare(t.Context(), nil, narrowed); err != nil {
			t.Error(err)
		}
		requests.Wait()

		for i, c := range cases {
			if got := strings.Count(answers[i].body, longName); got != 0 || answers[i].status != c.status {
				t.Errorf("%s: got %d with %d plain names, want %d with none", c.name, answers[i].status, got, c.status)
			}
		}
	})
}

// The body is wiped during the wait.
func TestAWaitingReadKeepsThePurposeAndTheFormOfItsBody(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := newCluster(t, options{config: withJobs}).testNode
		ids := h.depositLongNames(300)
		h.setFlags(deposited{ID: ids[0]}, `{"restrictions":{"display":true}}`)
		h.setFlags(deposited{ID: ids[1]}, `{"restrictions":{"support":true}}`)
		var requests sync.WaitGroup // its goroutines end with their answers
		h.fillPool(&requests)
		var answer response
		body := `{"ids":` + quoted(ids) + `,"fields":["display_name"],"purpose":"display","form":"masked"}`
		requests.Go(func() { answer = h.call("POST", "/v1/resolve", body, asJob(1)...) })
		h.awaitWaiting(1)
		requests.Wait()

		var p page
		answer.want(t, 200, "").decode(t, &p)
		if len(p.Subjects) != len(ids)-1 || !slices.Equal(p.Missing, ids[:1]) {
			t.Errorf("got %d people and %d missing, want all but the one who has restricted the purpose", len(p.Subjects), len(p.Missing))
		}
		if strings.Contains(answer.body, longName) {
			t.Error("got plain names")
		}
	})
}

func TestSlowUploadsDelayNoPageAndHealthNamesTheirPrincipal(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := newCluster(t, options{config: withJobs}).testNode
		stop := h.keepReading(h.deposit(`{"fields":{"display_name":"Ada"}}`).ID)
		var uploads sync.WaitGroup // its goroutines end with their answers
		for i := range 40 {
			body := largeBatch(1)
			if i >= 4 {
				body = body[:15<<10] // small, but many
			}
			uploads.Go(func() { h.uploadSlowly(body, 150*time.Millisecond) })
		}
		uploads.Wait()
		if slowest := stop(); slowest > 50*time.Millisecond {
			t.Errorf("a resolve took %v", slowest)
		}
		if got := fmt.Sprint(h.node.Operators().OwnWarnings()); !strings.Contains(got, "requests of job0") {
			t.Errorf("the warnings are %s", got)
		}
		follow(t, h.node, "send fewer requests at the same time", func() {
			for range 4 {
				h.uploadSlowly(largeBatch(1), 150*time.Millisecond)
			}
			<-time.After(time.Minute)
		})
	})
}
