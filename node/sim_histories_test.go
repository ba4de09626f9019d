package node_test

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"cloakroom/internal/test/history"
	"cloakroom/node"
)

// faultCluster is a cluster whose nodes are killed and restarted. It is shared by all workloads of a
// test.
type faultCluster struct {
	t      *testing.T
	nodes  []atomic.Pointer[testNode]
	client *http.Client
	rates  []float64 // of the nodes' clocks
	rng    *rand.Rand
	change func(i int, cfg *node.Config) // may be nil

	dead    int    // index of the dead node, if address is set
	address string // of its cluster port
	kills   int
	keys    sync.RWMutex // held while a client needs the keys of a live node
}

// startFaultCluster starts four nodes or more. Every shard is on three of them, so each node forwards requests
// for at least one shard. The clock rates differ by less than ten percent.
func startFaultCluster(t *testing.T, nodes int, change func(i int, cfg *node.Config)) *faultCluster {
	seed := rand.Uint64()
	t.Logf("seed %d", seed)
	s := &faultCluster{t: t, nodes: make([]atomic.Pointer[testNode], nodes), rng: rand.New(rand.NewPCG(seed, 1)),
		client: httpClient(t, nil), change: change}
	for i := range s.nodes {
		s.rates = append(s.rates, 0.95+0.09*s.rng.Float64())
		s.startNode(i, freePort(t))
	}
	waitSettled(t, s.alive())
	return s
}

func (s *faultCluster) startNode(i int, address string) {
	rate, begin := s.rates[i], time.Now()
	s.nodes[i].Store(mustStart(s.t, joining(s.alive(), fmt.Sprintf("n%d", i+1), address), withShards(4), func(cfg *node.Config) {
		cfg.Uptime = func() time.Duration { return time.Duration(rate * float64(time.Since(begin))) }
		if s.change != nil {
			s.change(i, cfg)
		}
	}))
}

func (s *faultCluster) alive() (nodes []*testNode) {
	for i := range s.nodes {
		if h := s.nodes[i].Load(); h != nil {
			nodes = append(nodes, h)
		}
	}
	return nodes
}

// killOrRestart restarts the dead node. If there is none and the cluster is settled, it usually kills
// a node: half of the time the leader of the subject's shard.
func (s *faultCluster) killOrRestart(id string) {
	switch {
	case s.address != "":
		s.startNode(s.dead, s.address)
		s.address = ""
	case s.rng.IntN(4) > 0 && settled(s.alive()):
		s.dead = s.rng.IntN(len(s.nodes))
		for i := range s.nodes {
			if h := s.nodes[i].Load(); s.rng.IntN(2) == 0 && h.node.Leads(h.node.ShardOf(id)) {
				s.dead = i
			}
		}
		s.keys.Lock()
		h := s.nodes[s.dead].Swap(nil)
		s.keys.Unlock()
		s.address = h.node.ClusterAddr()
		if err := h.node.Kill(); err != nil {
			s.t.Errorf("kill n%d: %v", s.dead+1, err)
		}
		s.kills++
	}
}

// workload records one history, in which clients at all nodes use a few subjects.
type workload struct {
	*faultCluster
	*history.History
	ids     []string // of the subjects
	timeout time.Duration
	pause   time.Duration // of a client between two calls
	states  atomic.Uint64
	bare    sync.Map // states without an email address
	calls   atomic.Int64

	mu           sync.Mutex
	acknowledged map[nodeAndSubject]uint64 // the highest index of a write that a node has acknowledged
}

type nodeAndSubject struct {
	node    *testNode
	subject int
}

func (s *faultCluster) newWorkload() *workload {
	begin := time.Now()
	c := &workload{faultCluster: s, History: history.New(func() time.Duration { return time.Since(begin) }), timeout: 700 * time.Millisecond}
	c.acknowledged = map[nodeAndSubject]uint64{}
	if s.rng.IntN(3) == 0 {
		c.timeout = 8 * time.Second // long enough for the barrier to wait out a lease
	}
	for range 5 {
		c.ids = append(c.ids, fmt.Sprintf("%08x-%04x-4%03x-8%03x-%012x", s.rng.Uint32(), s.rng.IntN(1<<16), s.rng.IntN(1<<12), s.rng.IntN(1<<12), s.rng.Int64N(1<<48)))
	}
	return c
}

// run starts the clients. After stop is closed, they finish their current requests.
func (c *workload) run(stop <-chan struct{}) *sync.WaitGroup {
	var running sync.WaitGroup
	for i := range 8 {
		w := &historyClient{workload: c, name: fmt.Sprint("c", i), rng: rand.New(rand.NewPCG(c.rng.Uint64(), uint64(i))), known: make([]observation, len(c.ids))}
		running.Go(func() { // ends when stop is closed
			for {
				select {
				case <-stop:
					return
				case <-time.After(c.pause):
					w.step()
				}
			}
		})
	}
	return &running
}

// historyClient is one client of a workload.
type historyClient struct {
	*workload
	name  string
	rng   *rand.Rand
	at    *testNode
	known []observation
	index string // from the response to the last write
}

// observation is the state of a subject that a client saw last.
type observation struct {
	version string
	state   history.State
}

// requestResult is the outcome of a request.
type requestResult struct {
	response
	lost bool // without an answer
}

// send sends a request to a node that is believed to be alive.
func (w *historyClient) send(method, path, body string, headers ...string) requestResult {
	w.calls.Add(1)
	ctx, cancel := context.WithTimeout(w.t.Context(), w.timeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, method, w.at.url+path, strings.NewReader(body))
	if err != nil {
		w.t.Error(err)
		return requestResult{lost: true}
	}
	req.Header.Set("Authorization", "Bearer "+allToken)
	if body != "" {
		req.Header.Set("Content-Type", "application/json")
	}
	for i := 0; i < len(headers); i += 2 {
		req.Header.Set(headers[i], headers[i+1])
	}
	resp, err := w.client.Do(req)
	if err != nil {
		return requestResult{lost: true}
	}
	defer resp.Body.Close()
	b, err := io.ReadAll(resp.Body)
	return requestResult{response{status: resp.StatusCode, header: resp.Header, body: string(b)}, err != nil}
}

// step performs one random operation at a random node.
func (w *historyClient) step() {
	nodes := w.alive()
	w.at = nodes[w.rng.IntN(len(nodes))]
	subject := w.rng.IntN(len(w.ids))
	switch dice := w.rng.IntN(100); {
	case dice < 10:
		w.put(subject)
	case dice < 20:
		w.patch(subject, false)
	case dice < 23:
		w.patch(subject, true)
	case dice < 24:
		w.erase(subject)
	case dice < 70:
		w.get(subject)
	default:
		w.resolveAll()
	}
}

// next returns a new state and the fields that encode it.
func (w *historyClient) next(bare bool) (history.State, string) {
	state := history.State(w.states.Add(1))
	if !bare {
		return state, fmt.Sprintf(`{"fields":{"display_name":"v%d","email":"v%d@example.org"}}`, state, state)
	}
	w.bare.Store(state, true)
	return state, fmt.Sprintf(`{"fields":{"display_name":"v%d","email":null}}`, state)
}

func (w *historyClient) path(subject int) string { return "/v1/subjects/" + w.ids[subject] }

// put creates or replaces a subject.
func (w *historyClient) put(subject int) {
	state, body := w.next(false)
	op := history.Operation{Subject: subject, Verb: history.Write, State: state, Call: w.Now()}
	a := w.send("PUT", w.path(subject), body)
	if op.Swap = a.status == 201; op.Swap { // the write created the subject
		op.From = history.Absent
	}
	w.recordWrite(op, a)
}

// patch updates a subject, either conditionally on the version seen last or unconditionally. It can
// also remove a field.
func (w *historyClient) patch(subject int, removes bool) {
	state, body := w.next(removes)
	var headers []string
	op := history.Operation{Subject: subject, Verb: history.Write, State: state, Barrier: removes}
	if last := w.known[subject]; last.version != "" && w.rng.IntN(2) == 0 {
		op.Swap, op.From = true, last.state
		headers = []string{"If-Match", `"` + last.version + `"`}
	}
	op.Call = w.Now()
	w.recordWrite(op, w.send("PATCH", w.path(subject), body, headers...))
}

// erase erases a subject. Without a response, it retries at another node.
func (w *historyClient) erase(subject int) {
	for range 2 {
		op := history.Operation{Subject: subject, Verb: history.Write, State: history.Erased, Call: w.Now()}
		a := w.send("DELETE", w.path(subject), "")
		if w.recordWrite(op, a); !a.lost && a.status != 504 {
			return
		}
		nodes := w.alive()
		w.at = nodes[w.rng.IntN(len(nodes))]
	}
}

// recordWrite adds the outcome of a write to the history.
func (w *historyClient) recordWrite(op history.Operation, a requestResult) {
	op.Return, op.Note = w.Now(), fmt.Sprintf("%s at %s: %d", w.name, w.at.url, a.status)
	switch {
	case a.lost || a.status == 504:
		op.Return = history.Never
	case a.status/100 == 2:
		w.index = a.header.Get(indexHeader)
		op.Index = w.indexOf(op.Subject)
		w.mu.Lock()
		key := nodeAndSubject{w.at, op.Subject}
		w.acknowledged[key] = max(w.acknowledged[key], op.Index)
		w.mu.Unlock()
		var d deposited
		if json.Unmarshal([]byte(a.body), &d) == nil && op.State != history.Erased {
			w.known[op.Subject] = observation{d.Version, op.State}
		}
	case a.status == 409 && a.problem() == "/problems/erased":
		op = history.Operation{Subject: op.Subject, Verb: history.Read, State: history.Erased, Call: op.Call, Return: op.Return, Note: op.Note}
	case a.status == 404:
		op = history.Operation{Subject: op.Subject, Verb: history.Read, State: history.Gone, Call: op.Call, Return: op.Return, Note: op.Note}
	case a.status == 412 || a.status == 503 || a.status == 429: // nothing was done
		return
	default:
		w.t.Errorf("%s: %d %s", op.Note, a.status, a.problem())
		return
	}
	w.Add(op)
}

// indexOf returns the log index of this client's last write, or 0 if that write went to another shard
// than the subject's.
func (w *historyClient) indexOf(subject int) uint64 {
	w.keys.RLock()
	defer w.keys.RUnlock()
	h := w.alive()[0] // the node that answered may have died since
	at, err := h.node.OpenIndex(w.index)
	if err != nil {
		w.t.Errorf("an index that was given out: %v", err)
	}
	for _, x := range at {
		if x.Shard == h.node.ShardOf(w.ids[subject]) {
			return x.Index
		}
	}
	return 0
}

// ownWrites returns, for each subject, the index of the last write that the client's current node has acknowledged.
func (w *historyClient) ownWrites() []uint64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	indexes := make([]uint64, len(w.ids))
	for subject := range indexes {
		indexes[subject] = w.acknowledged[nodeAndSubject{w.at, subject}]
	}
	return indexes
}

// recordRead adds a read to the history. indexed says that it has sent the index of this client's last write.
func (w *historyClient) recordRead(op history.Operation, indexed bool) {
	if indexed {
		op.Index = max(op.Index, w.indexOf(op.Subject))
	}
	op.Confirmed = op.State == history.Gone
	w.Add(op)
}

// readHeaders picks a consistency level or none, and whether to send an index, and returns the headers. byDefault is what the call
// does without a level.
func (w *historyClient) readHeaders(byDefault history.Verb) (verb history.Verb, indexed bool, headers []string) {
	switch w.rng.IntN(4) {
	case 0:
		verb = history.LeaseRead
		headers = []string{"Cloakroom-Consistency", "lease"}
	case 1:
		verb = history.Read
		headers = []string{"Cloakroom-Consistency", "linearizable"}
	default:
		verb = byDefault
	}
	if indexed = w.index != "" && w.rng.IntN(2) == 0; indexed {
		headers = append(headers, indexHeader, w.index)
	}
	return verb, indexed, headers
}

// get reads one subject.
func (w *historyClient) get(subject int) {
	verb, indexed, headers := w.readHeaders(history.Read)
	own := w.ownWrites()
	op := history.Operation{Subject: subject, Verb: verb, Call: w.Now(), Index: own[subject]}
	a := w.send("GET", w.path(subject), "", headers...)
	op.Return, op.Note = w.Now(), w.name+" at "+w.at.url
	switch {
	case a.lost || a.status == 503 || a.status == 504:
		return
	case a.status == 404:
		op.State = history.Gone
	case a.status == 200:
		var s struct {
			Version string
			Fields  map[string]string
		}
		a.decode(w.t, &s)
		op.State = w.decode(s.Fields)
		w.known[subject] = observation{s.Version, op.State}
	default:
		w.t.Errorf("GET: %d %s", a.status, a.problem())
		return
	}
	w.recordRead(op, indexed)
}

// resolveAll reads all subjects with one request.
func (w *historyClient) resolveAll() {
	verb, indexed, headers := w.readHeaders(history.LeaseRead)
	own := w.ownWrites()
	call := w.Now()
	a := w.send("POST", "/v1/resolve", `{"ids":["`+strings.Join(w.ids, `","`)+`"],"fields":["display_name","email"]}`, headers...)
	ret := w.Now()
	if a.lost || a.status == 503 || a.status == 504 {
		return
	}
	var p struct {
		Subjects             map[string]map[string]string
		Missing, Unavailable []string
	}
	if a.status != 200 {
		w.t.Errorf("resolve: %d %s", a.status, a.problem())
		return
	}
	a.decode(w.t, &p)
	states := make(map[string]history.State)
	for id, fields := range p.Subjects {
		states[id] = w.decode(fields)
	}
	for _, id := range p.Missing {
		states[id] = history.Gone
	}
	for subject, id := range w.ids {
		if state, told := states[id]; told {
			op := history.Operation{Subject: subject, Verb: verb, State: state, Call: call, Return: ret, Note: w.name + ", page, at " + w.at.url}
			op.Index = own[subject]
			w.recordRead(op, indexed)
		}
	}
}

// decode returns the state that the fields encode, and checks that they come from a single write.
func (w *historyClient) decode(fields map[string]string) history.State {
	n, err := strconv.ParseUint(strings.TrimPrefix(fields["display_name"], "v"), 10, 64)
	if err != nil {
		w.t.Errorf("display_name %q was never written", fields["display_name"])
	}
	email, there := fields["email"]
	if _, bare := w.bare.Load(history.State(n)); bare == there || there && email != fmt.Sprintf("v%d@example.org", n) {
		w.t.Errorf("a subject of v%d with the email address %q", n, email)
	}
	return history.State(n)
}

// await waits for that many requests, or until the time has passed.
func (c *workload) await(calls int64, atMost time.Duration) {
	limit := time.After(atMost)
	tick := time.NewTicker(time.Millisecond)
	defer tick.Stop()
	for c.calls.Load() < calls {
		select {
		case <-tick.C:
		case <-limit:
			return
		}
	}
}

// Clients at all nodes write, erase and read while nodes die and restart. They read by default and at both
// consistency levels, with and without the index of their last write. The responses must have a valid
// order. In it, nobody who is stored is missing, and no node misses a write that it has acknowledged.
//
// HISTORIES sets the number of histories, and runs them on the real clock and TCP. In each, eight clients
// run for half a second, or longer if an erasure waits for a dead node's lease.
func TestHistories(t *testing.T) {
	if n, _ := strconv.Atoi(os.Getenv("HISTORIES")); n > 0 {
		startFaultCluster(t, 4, nil).checkHistories(n, func() {})
		return
	}
	n := 6
	if testing.Short() {
		n = 2
	}
	bubble(t, func(t *testing.T) { startFaultCluster(t, 4, nil).checkHistories(n, func() {}) })
}

// checkHistories records and checks n histories. It calls meanwhile at the start of each.
func (s *faultCluster) checkHistories(n int, meanwhile func()) {
	t := s.t
	calls, ops, begin, slowest := 0, 0, time.Now(), time.Duration(0)
	for i := range n {
		c, stop := s.newWorkload(), make(chan struct{})
		running := c.run(stop)
		c.await(50, 200*time.Millisecond)
		meanwhile()
		s.killOrRestart(c.ids[0])
		c.await(1<<62, 500*time.Millisecond-c.Now())
		close(stop)
		running.Wait()
		slowest = max(slowest, c.Now())
		if faults := c.Check(history.Bounds{Lease: 3 * time.Second}); len(faults) > 0 {
			t.Fatalf("history %d: %v", i, faults)
		}
		calls, ops = calls+int(c.calls.Load()), ops+len(c.Operations())
	}
	took := time.Since(begin)
	t.Logf("%d histories with %d kills, %d calls, %d operations in %v: %v each, the longest %v", n, s.kills, calls, ops, took, took/time.Duration(n), slowest)
}
