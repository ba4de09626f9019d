//go:build linux

package hosts

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"cloakroom/internal/test/history"
)

// Recording is the history of clients that used the same subjects through all nodes, with both
// linearizable reads and reads by lease. Each subject is a register with its own history.
type Recording struct {
	*history.History
	client *http.Client
	token  string
	nodes  func() []*Node
	ids    []string
	states atomic.Uint64

	mu         sync.Mutex
	unexpected []string // answers that the history cannot represent
}

// RecordHistory runs that many clients on that many subjects until stop is closed. It waits for their
// running requests and returns the history.
func (f *Fleet) RecordHistory(token string, seed uint64, clients, subjects int, stop <-chan struct{}) *Recording {
	begun := time.Now()
	c := &Recording{History: history.New(func() time.Duration { return time.Since(begun) }), client: f.Client(), token: token, nodes: f.Serving}
	c.client.Timeout = 6 * time.Second
	rng := rand.New(rand.NewPCG(seed, 3))
	for range subjects {
		c.ids = append(c.ids, newID(rng))
	}
	var all sync.WaitGroup
	for i := range clients {
		w := &historyClient{Recording: c, rng: rand.New(rand.NewPCG(seed, uint64(100+i)))}
		all.Go(func() { // ends when stop is closed
			for {
				select {
				case <-stop:
					return
				default:
					w.step()
				}
			}
		})
	}
	all.Wait()
	c.client.CloseIdleConnections()
	return c
}

// Histories returns the number of subjects with at least one operation.
func (c *Recording) Histories() int {
	with := map[int]bool{}
	for _, op := range c.Operations() {
		with[op.Subject] = true
	}
	return len(with)
}

// Unexpected returns the unexpected answers, which are not part of the history.
func (c *Recording) Unexpected() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.unexpected
}

type historyClient struct {
	*Recording
	rng *rand.Rand
}

func (w *historyClient) step() {
	nodes := w.nodes()
	n, subject := nodes[w.rng.IntN(len(nodes))], w.rng.IntN(len(w.ids))
	switch dice := w.rng.IntN(200); {
	case dice < 50:
		w.write(n, subject)
	case dice < 51: // about once per history, so that most subjects end erased
		w.erase(n, subject)
	default:
		w.read(n, subject)
	}
	<-time.After(time.Duration(w.rng.IntN(20)) * time.Millisecond)
}

func (w *historyClient) write(n *Node, subject int) {
	state := history.State(w.states.Add(1))
	op := history.Operation{Subject: subject, Verb: history.Write, State: state, Call: w.Now()}
	a := n.send(w.client, w.token, "PUT", "/v1/subjects/"+w.ids[subject], fmt.Sprintf(`{"fields":{"display_name":"v%d"}}`, state))
	if a.code == 201 { // the write created the subject, so it was absent before
		op.Swap, op.From = true, history.Absent
	}
	w.recordWrite(op, a)
}

func (w *historyClient) erase(n *Node, subject int) {
	op := history.Operation{Subject: subject, Verb: history.Write, State: history.Erased, Call: w.Now()}
	w.recordWrite(op, n.send(w.client, w.token, "DELETE", "/v1/subjects/"+w.ids[subject], ""))
}

// recordWrite adds the outcome of a write to the history.
func (w *historyClient) recordWrite(op history.Operation, answer response) {
	op.Return, op.Note = w.Now(), answer.String()
	saw := history.Operation{Subject: op.Subject, Verb: history.Read, Call: op.Call, Return: op.Return, Note: op.Note}
	switch {
	case answer.err != nil && dialFailed(answer.err), answer.code == 503, answer.code == 429: // nothing was done
		return
	case answer.err != nil, answer.code == 504:
		op.Return = history.Never
	case answer.code/100 == 2:
	case answer.code == 409:
		saw.State = history.Erased
		op = saw
	case answer.code == 404:
		saw.State = history.Gone
		op = saw
	default:
		w.recordUnexpected(answer)
		return
	}
	w.Add(op)
}

func (w *historyClient) read(n *Node, subject int) {
	verb, level := history.LeaseRead, "lease"
	if w.rng.IntN(3) == 0 {
		verb, level = history.Read, "linearizable"
	}
	op := history.Operation{Subject: subject, Verb: verb, Call: w.Now()}
	a := n.send(w.client, w.token, "GET", "/v1/subjects/"+w.ids[subject], "", "Cloakroom-Consistency", level)
	op.Return, op.Note = w.Now(), "at "+a.node
	switch {
	case a.err != nil, a.code == 503, a.code == 504, a.code == 429:
		return
	case a.code == 404:
		op.State = history.Gone
	case a.code == 200:
		var s struct{ Fields map[string]string }
		var v uint64
		if json.Unmarshal(a.body, &s) != nil || strings.TrimLeft(s.Fields["display_name"], "v0123456789") != "" {
			w.recordUnexpected(a)
			return
		}
		fmt.Sscanf(s.Fields["display_name"], "v%d", &v) // if this fails, v stays 0, a version that no client writes
		op.State = history.State(v)
	default:
		w.recordUnexpected(a)
		return
	}
	w.Add(op)
}

func (w *historyClient) recordUnexpected(answer response) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.unexpected = append(w.unexpected, answer.String())
}
