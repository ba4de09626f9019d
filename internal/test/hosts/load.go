//go:build linux

package hosts

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
)

// Load is a set of clients that use a fleet like services behind a load balancer. A client sends
// each request to a random node, and to the next if it cannot connect. Each client has its own
// subjects, remembers the answers about them, and checks every later answer against those.
type Load struct {
	t           testing.TB
	token       string
	client      *http.Client
	nodes       func() []*Node      // the nodes to send requests to
	pace        time.Duration       // pause between two requests of a client
	shouldRetry func(response) bool // whether to try the next node

	stop    chan struct{}
	running sync.WaitGroup

	mu       sync.Mutex
	requests int
	failed   []string // requests with an error or no answer
	wrong    []string // answers that contradict earlier ones
	slowest  time.Duration
	clients  []*worker
}

// StartLoad starts that many clients. Each sends at most one request per pace.
func (f *Fleet) StartLoad(token string, clients int, pace time.Duration, nodes func() []*Node) *Load {
	return f.startLoad(token, clients, pace, nodes, func(a response) bool { return dialFailed(a.err) })
}

// StartLoadWithoutBalancer is StartLoad for clients without a load balancer. They do not know which nodes are
// ready, and try the next after a 503 or a broken connection. They try no node twice.
func (f *Fleet) StartLoadWithoutBalancer(token string, clients int, pace time.Duration, nodes []*Node) *Load {
	return f.startLoad(token, clients, pace, func() []*Node { return slices.Clone(nodes) },
		func(a response) bool { return a.err != nil || a.code == http.StatusServiceUnavailable })
}

func (f *Fleet) startLoad(token string, clients int, pace time.Duration, nodes func() []*Node, again func(response) bool) *Load {
	l := &Load{
		t:           f.t,
		token:       token,
		client:      f.Client(),
		nodes:       nodes,
		pace:        pace,
		shouldRetry: again,
		stop:        make(chan struct{}),
	}
	seed := rand.Uint64()
	f.t.Logf("load: seed %d", seed)
	for i := range clients {
		w := &worker{Load: l, rng: rand.New(rand.NewPCG(seed, uint64(i))), subjects: map[string]*subject{}}
		l.clients = append(l.clients, w)
		l.running.Go(w.run) // ends with Stop
	}
	f.t.Cleanup(func() { l.Stop() })
	return l
}

// Serving returns the nodes that clients are sent to, for [Fleet.StartLoad]: those that
// run, have reported ready, and have had no [Node.Exclude].
func (f *Fleet) Serving() []*Node {
	var nodes []*Node
	for _, name := range f.Names() {
		if n := f.Node(name); n.serves() {
			nodes = append(nodes, n)
		}
	}
	return nodes
}

// LoadStats sums up the outcomes of a load's requests.
type LoadStats struct {
	Requests int
	Failed   []string // requests with an error or no answer
	Wrong    []string // answers that contradict what was acknowledged
	Slowest  time.Duration
	Subjects int
}

// Stats returns the outcomes so far.
func (l *Load) Stats() LoadStats {
	l.mu.Lock()
	defer l.mu.Unlock()
	t := LoadStats{Requests: l.requests, Failed: slices.Clone(l.failed), Wrong: slices.Clone(l.wrong), Slowest: l.slowest}
	for _, w := range l.clients {
		w.mu.Lock()
		t.Subjects += len(w.subjects)
		w.mu.Unlock()
	}
	return t
}

// Stop ends the clients, and waits for their running requests.
func (l *Load) Stop() LoadStats {
	select {
	case <-l.stop:
	default:
		close(l.stop)
	}
	l.running.Wait()
	l.client.CloseIdleConnections()
	return l.Stats()
}

// Verify reads every subject linearizably at every node of the load. It lists the subjects that are
// lost, stale, or back after their erasure. The load must have been stopped.
func (l *Load) Verify() (wrong []string) {
	for _, n := range l.nodes() {
		for _, w := range l.clients {
			wrong = append(wrong, w.verify(n)...)
		}
	}
	return wrong
}

// subject is what a client knows of one of its subjects.
type subject struct {
	value       int   // the last acknowledged value; 0: none
	maybe       []int // values of writes whose outcome is unknown
	erased      bool  // an erasure was acknowledged
	erasureSent bool  // an erasure was sent
}

// mayHave reports whether the subject may have this value now.
func (s *subject) mayHave(value int) bool {
	return !s.erased && (value == s.value && value != 0 || slices.Contains(s.maybe, value))
}

// mayBeGone reports whether the subject can be gone.
func (s *subject) mayBeGone() bool { return s.erased || s.erasureSent || s.value == 0 }

type worker struct {
	*Load
	rng  *rand.Rand
	next int
	ids  []string

	mu       sync.Mutex
	subjects map[string]*subject
}

func (w *worker) run() {
	var tick <-chan time.Time
	if w.pace > 0 {
		ticker := time.NewTicker(w.pace)
		defer ticker.Stop()
		tick = ticker.C
	}
	for {
		if tick != nil {
			select {
			case <-tick:
			case <-w.stop:
				return
			}
		}
		select {
		case <-w.stop:
			return
		default:
			w.step()
		}
	}
}

// step sends one random request.
func (w *worker) step() {
	switch dice := w.rng.IntN(100); {
	case dice < 15 || len(w.ids) == 0:
		w.ids = append(w.ids, newID(w.rng))
		w.write(w.ids[len(w.ids)-1])
	case dice < 40:
		w.write(w.ids[w.rng.IntN(len(w.ids))])
	case dice < 43 && len(w.ids) > 10:
		w.erase(w.ids[w.rng.IntN(len(w.ids))])
	default:
		w.read()
	}
}

// subjectOf returns the worker's record of a subject, and creates it if necessary.
func (w *worker) subjectOf(id string) *subject {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.subjects[id] == nil {
		w.subjects[id] = &subject{}
	}
	return w.subjects[id]
}

func (w *worker) write(id string) {
	s := w.subjectOf(id)
	w.next++
	value := w.next
	s.maybe = append(s.maybe, value) // the outcome is unknown until the answer comes
	a := w.send("PUT", "/v1/subjects/"+id, fmt.Sprintf(`{"fields":{"display_name":"v%d"}}`, value))
	switch {
	case a.code/100 == 2 && s.erased:
		w.note(&w.wrong, a, "a write on a subject that was erased")
	case a.code/100 == 2:
		s.value = value // earlier unanswered writes may still take effect, so they stay in maybe
		s.maybe = slices.DeleteFunc(s.maybe, func(v int) bool { return v == value })
	case a.code == 409 && (s.erased || s.erasureSent):
		s.erased, s.maybe = true, nil
	case a.hadNoEffect():
		s.maybe = slices.DeleteFunc(s.maybe, func(v int) bool { return v == value })
		w.note(&w.failed, a, "")
	default:
		w.note(&w.failed, a, "")
	}
}

func (w *worker) erase(id string) {
	s := w.subjectOf(id)
	s.erasureSent = true
	a := w.send("DELETE", "/v1/subjects/"+id, "")
	switch {
	case a.code == 200:
		s.erased, s.maybe = true, nil
	case a.code == 404 && s.value == 0 && !s.erased:
		// the subject never existed
	default:
		w.note(&w.failed, a, "")
	}
}

// read resolves a few subjects under a lease. The answer may be three seconds stale, so only an
// erased subject counts as wrong here.
func (w *worker) read() {
	var ids []string
	for range min(20, len(w.ids)) {
		ids = append(ids, w.ids[w.rng.IntN(len(w.ids))])
	}
	erased := map[string]bool{}
	for _, id := range ids {
		erased[id] = w.subjectOf(id).erased // acknowledged before the read began
	}
	// A page waits only 100 ms for a leader to confirm an id that its replica lacks. A linearizable read waits as a write does.
	for _, level := range []string{"lease", "linearizable"} {
		a := w.send("POST", "/v1/resolve", `{"ids":["`+strings.Join(ids, `","`)+`"],"fields":["display_name"]}`, "Cloakroom-Consistency", level)
		p := w.page(a)
		for id := range p.Subjects {
			if erased[id] {
				w.note(&w.wrong, a, id+" was read after its erasure was acknowledged")
			}
		}
		if ids = p.Unavailable; len(ids) == 0 {
			return
		}
		if level == "linearizable" {
			w.note(&w.failed, a, fmt.Sprint(len(ids), " ids unavailable"))
		}
	}
}

// page is the answer to a resolve.
type page struct {
	Subjects             map[string]map[string]string
	Missing, Unavailable []string
}

// page decodes an answer. If that is no page, it notes the fault and returns an empty one.
func (w *worker) page(a response) (p page) {
	if a.code != 200 {
		w.note(&w.failed, a, "")
		return page{}
	}
	if err := json.Unmarshal(a.body, &p); err != nil {
		w.note(&w.wrong, a, "no page: "+err.Error())
		return page{}
	}
	return p
}

// verify reads all subjects at a node, linearizably.
func (w *worker) verify(n *Node) (wrong []string) {
	for chunk := range slices.Chunk(w.ids, 500) {
		a := w.sendTo(n, "POST", "/v1/resolve", `{"ids":["`+strings.Join(chunk, `","`)+`"],"fields":["display_name"]}`, "Cloakroom-Consistency", "linearizable")
		var p page
		if a.code != 200 || json.Unmarshal(a.body, &p) != nil || len(p.Unavailable) > 0 {
			return append(wrong, fmt.Sprintf("%s: not verified: %v, %d unavailable", n.Name, a, len(p.Unavailable)))
		}
		for _, id := range chunk {
			s := w.subjectOf(id)
			fields, there := p.Subjects[id]
			var value int
			fmt.Sscanf(fields["display_name"], "v%d", &value)
			switch {
			case there && s.erased:
				wrong = append(wrong, fmt.Sprintf("%s: %s is back after its erasure", n.Name, id))
			case there && !s.mayHave(value):
				wrong = append(wrong, fmt.Sprintf("%s: %s is v%d, want v%d or one of %v", n.Name, id, value, s.value, s.maybe))
			case !there && !s.mayBeGone():
				wrong = append(wrong, fmt.Sprintf("%s: %s is lost, want v%d or one of %v", n.Name, id, s.value, s.maybe))
			}
		}
	}
	return wrong
}

// response is the outcome of a request.
type response struct {
	node, what string
	code       int // 0: none
	body       []byte
	err        error
}

// hadNoEffect reports whether the answer promises that nothing was done.
func (a response) hadNoEffect() bool { return a.code == 503 || a.code == 429 || a.code == 412 }

func (a response) String() string {
	if a.err != nil {
		return fmt.Sprintf("%s at %s: %v", a.what, a.node, a.err)
	}
	return fmt.Sprintf("%s at %s: %d %.200s", a.what, a.node, a.code, a.body)
}

func (l *Load) note(list *[]string, a response, what string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(*list) < 1000 {
		now := time.Now().Format("2006-01-02T15:04:05.000Z07:00") // as in a node's log
		*list = append(*list, strings.TrimSpace(fmt.Sprintf("time=%s %s %v", now, what, a)))
	}
}

// send sends a request to one node after the other until one takes it.
func (w *worker) send(method, path, body string, headers ...string) (a response) {
	begun := time.Now()
	nodes := w.nodes()
	w.rng.Shuffle(len(nodes), func(i, j int) { nodes[i], nodes[j] = nodes[j], nodes[i] })
	a = response{what: method, err: errors.New("there is no node")}
	for _, n := range nodes {
		if a = w.sendTo(n, method, path, body, headers...); !w.shouldRetry(a) {
			break
		}
	}
	w.Load.mu.Lock()
	defer w.Load.mu.Unlock()
	w.requests++
	w.slowest = max(w.slowest, time.Since(begun))
	return a
}

// dialFailed reports whether err is a failure to connect, so that nothing was sent.
func dialFailed(err error) bool {
	var op *net.OpError
	return errors.As(err, &op) && op.Op == "dial"
}

func (w *worker) sendTo(n *Node, method, path, body string, headers ...string) response {
	return n.send(w.client, w.token, method, path, body, headers...)
}

// send sends one request to the node's API port.
func (n *Node) send(client *http.Client, token, method, path, body string, headers ...string) response {
	return send(client, token, n.Name, method, n.URL()+path, body, headers...)
}

// send sends one request to url. node is the name to record in the answer.
func send(client *http.Client, token, node, method, url, body string, headers ...string) response {
	a := response{node: node, what: method}
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, method, url, bytes.NewReader([]byte(body)))
	if err != nil {
		a.err = err
		return a
	}
	req.Header.Set("Authorization", "Bearer "+token)
	if body != "" {
		req.Header.Set("Content-Type", "application/json")
	}
	for i := 0; i+1 < len(headers); i += 2 {
		req.Header.Set(headers[i], headers[i+1])
	}
	resp, err := client.Do(req)
	if err != nil {
		a.err = err
		return a
	}
	defer resp.Body.Close()
	a.code = resp.StatusCode
	a.body, a.err = io.ReadAll(resp.Body)
	return a
}
