package node_test

import (
	"fmt"
	"io"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"cloakroom"
	"cloakroom/cluster"
	"cloakroom/cluster/command"
	"cloakroom/cluster/replica"
	"cloakroom/cluster/state"
	"cloakroom/node"
)

// applyPause blocks its callers from begin until end.
type applyPause struct {
	ended   atomic.Pointer[chan struct{}]
	waiting atomic.Int32
}

func (p *applyPause) begin() { p.ended.Store(new(make(chan struct{}))) }

func (p *applyPause) end() {
	if ended := p.ended.Swap(nil); ended != nil {
		close(*ended)
	}
}

func (p *applyPause) wait() {
	if ended := p.ended.Load(); ended != nil {
		p.waiting.Add(1)
		defer p.waiting.Add(-1)
		<-*ended
	}
}

// nodeDelays holds back the work of one node.
type nodeDelays struct {
	buildIndex func() // the node has no search index until this is called
	// Shard 0 pauses at an entry that puts a person: before it can be read, or after that and before AppliedIndex moves.
	before, after applyPause
}

// delay changes the configuration of a node so that d controls it.
func (d *nodeDelays) delay(cfg *node.Config) {
	release := make(chan struct{})
	d.buildIndex = sync.OnceFunc(func() { close(release) })
	cfg.DelayIndex(release)
	cfg.ChangeCluster(func(c *cluster.Config) {
		newMachine := c.Machine
		c.Machine = func(shard cloakroom.ShardID) (cluster.Machine, error) {
			m, err := newMachine(shard)
			if err != nil || shard != 0 {
				return m, err
			}
			inner := reflect.ValueOf(m).FieldByName("Machine").Interface().(*state.Machine)
			return pausingMachine{inner, m.(io.Closer), m, d}, nil
		}
	})
}

// pausingMachine is the state of a shard that obeys nodeDelays.
type pausingMachine struct {
	*state.Machine
	io.Closer
	adapter cluster.Machine
	delays  *nodeDelays
}

func (m pausingMachine) Snapshot() (replica.View, error) { return m.adapter.Snapshot() }

func (m pausingMachine) Read(tokens []cloakroom.RecordToken, spans []command.Span, dst *command.Records) {
	m.adapter.Read(tokens, spans, dst)
}

func (m pausingMachine) Apply(index uint64, batch []byte, results []command.Result) ([]command.Result, error) {
	if putsPerson(batch) {
		m.delays.before.wait()
		defer m.delays.after.wait()
	}
	return m.Machine.Apply(index, batch, results)
}

func putsPerson(batch []byte) bool {
	items, _ := command.OpenBatch(batch)
	for items.Len() > 0 {
		if item, _ := items.Next(); command.KindOf(item) == command.Put {
			return true
		}
	}
	return false
}

// delayedNode is a node with its delays.
type delayedNode struct {
	*testNode
	*nodeDelays
}

// startWithoutIndexes starts nodes that build no index yet, and waits until the leaders are spread. The first node that
// it returns leads shard 0.
func startWithoutIndexes(t *testing.T, n, shards int) (nodes []delayedNode) {
	t.Helper()
	delays := map[string]*nodeDelays{}
	started := mustStartCluster(t, n, withShards(shards), withSearch, withUniqueEmail, func(cfg *node.Config) {
		delays[cfg.Name] = new(nodeDelays)
		delays[cfg.Name].delay(cfg)
	})
	<-time.After(5 * time.Second) // for the moves of leaders
	waitSettled(t, started)
	for _, h := range started {
		nodes = append(nodes, delayedNode{h, delays[h.cfg.Name]})
	}
	first := slices.IndexFunc(started, func(h *testNode) bool { return h.node.Leads(0) })
	return slices.Concat(nodes[first:], nodes[:first])
}

func (h delayedNode) awaitIndex() {
	h.t.Helper()
	h.buildIndex()
	await(h.t, "the index is built", func() bool { return h.searchStatus().Search[0].State == "ready" })
}

// personIn deposits people without an address until one is in a shard.
func (h *testNode) personIn(shard cloakroom.ShardID) deposited {
	for {
		if d := h.deposit(withName("Nora")); h.node.ShardOf(d.ID) == shard {
			return d
		}
	}
}

func TestOneReplicaWithAnIndexServesLoginsAndSignUps(t *testing.T) {
	if testing.Short() {
		t.Skip("long: starts three nodes, and waits for an election")
	}
	bubble(t, func(t *testing.T) {
		nodes := startWithoutIndexes(t, 3, 3)
		if page := nodes[0].search(hasEmail("nobody@example.org"), linearizable...); page.Complete {
			t.Errorf("without any index: got %+v", page)
		}
		nodes[2].awaitIndex()
		var everybody []deposited
		for i, h := range nodes {
			began := time.Now()
			address := fmt.Sprint("person", i, "@example.org")
			h.wantLogin(hasEmail(address))
			d := h.deposit(fmt.Sprintf(`{"fields":{"display_name":"Ada %d","email":"%s"}}`, i, address))
			everybody = append(everybody, d)
			for _, other := range nodes {
				other.wantLogin(hasEmail(address), d)
				other.call("POST", "/v1/subjects", withEmail(address)).want(t, 409, "value-taken")
			}
			h.wantLogin(contains("ada"), everybody...)
			h.wantLogin(byName, everybody...)
			h.wantFound(contains("ada")+`,"limit":1`, everybody, linearizable...)
			if took := time.Since(began); took > 100*time.Millisecond {
				t.Errorf("the requests at %s took %v", h.cfg.Name, took)
			}
		}

		nodes[0].crash()
		await(t, "a sign-up works after the election", func() bool {
			return nodes[1].call("POST", "/v1/subjects", withEmail("late@example.org")).status == 201
		})
	})
}

func TestAReadReplicaAnswersForALeaderWithoutAnIndex(t *testing.T) {
	if testing.Short() {
		t.Skip("long: four nodes get their read replicas")
	}
	bubble(t, func(t *testing.T) {
		nodes := startWithoutIndexes(t, 4, 1)
		h := nodes[0]
		retryCommand(t, func() error {
			return h.node.Operators().ChangeSetting(t.Context(), "operator", "cluster.read_replicas", "true")
		})
		await(t, "there is a read replica", func() bool { return len(h.node.DirectoryView().Shards[0].ReadReplicas) == 1 })
		name := h.node.DirectoryView().Shards[0].ReadReplicas[0].Node
		nodes[slices.IndexFunc(nodes, func(h delayedNode) bool { return h.cfg.Name == name })].buildIndex()
		h.wantFound(hasEmail("ada@example.org"), nil, linearizable...)
		d := h.deposit(ada)
		for _, h := range nodes {
			h.call("POST", "/v1/subjects", ada).want(t, 409, "value-taken")
			h.wantLogin(hasEmail("ada@example.org"), d)
		}
	})
}

// The first writer's entry can be read at the leader, so its reservation is gone. But no AppliedIndex covers it, and no
// follower has it.
func TestRacingSignUpsStoreNoDuplicateWhileAnApplyIsPaused(t *testing.T) {
	bubble(t, func(t *testing.T) {
		nodes := startWithoutIndexes(t, 3, 2)
		leader := nodes[0]
		first, second := leader.personIn(0), leader.personIn(1)
		pauses := []*applyPause{&leader.after}
		for _, follower := range nodes[1:] {
			follower.awaitIndex()
			pauses = append(pauses, &follower.before)
		}
		for _, p := range pauses {
			p.begin()
			defer p.end()
		}
		var writers sync.WaitGroup
		var won, lost response
		writers.Go(func() { won = leader.call("PUT", "/v1/subjects/"+first.ID, ada) })
		await(t, "the leader has paused", func() bool { return leader.after.waiting.Load() > 0 })
		writers.Go(func() { lost = nodes[1].call("PUT", "/v1/subjects/"+second.ID, ada) })
		<-time.After(100 * time.Millisecond) // on the fake clock, so the second writer gets as far as it can
		for _, p := range pauses {
			p.end()
		}
		writers.Wait()
		won.want(t, 200, "")
		lost.want(t, 409, "value-taken")
		leader.wantLogin(hasEmail("ada@example.org"), first)
	})
}

func TestAForwardedSearchShowsNoChangeThatALaterReadMisses(t *testing.T) {
	if testing.Short() {
		t.Skip("long: starts three nodes")
	}
	bubble(t, func(t *testing.T) {
		nodes := startWithoutIndexes(t, 3, 1)
		leader := nodes[0]
		nodes[1].awaitIndex()
		d := leader.deposit(ada)
		leader.before.begin()
		defer leader.before.end()
		var writer sync.WaitGroup
		defer writer.Wait()
		writer.Go(func() { leader.call("PUT", "/v1/subjects/"+d.ID, withName("Grace")) })
		await(t, "the follower has the change", func() bool { return len(nodes[1].search(contains("grace")).IDs) == 1 })
		time.AfterFunc(100*time.Millisecond, leader.before.end)

		leader.wantLogin(hasEmail("ada@example.org"))
		if got := leader.resolve([]string{d.ID}, `["email"]`, linearizable...); len(got.Subjects[d.ID]) > 0 {
			t.Errorf("the search found nobody, and a later read found %v", got.Subjects)
		}
	})
}

func TestALeaderWithoutAnIndexAnswersCorrectlyWhenOneFollowerLags(t *testing.T) {
	if testing.Short() {
		t.Skip("long: each follower lags in turn")
	}
	bubble(t, func(t *testing.T) {
		nodes := startWithoutIndexes(t, 3, 1)
		leader := nodes[0]
		nodes[1].awaitIndex()
		nodes[2].awaitIndex()
		for i, lagging := range nodes[1:] {
			address := fmt.Sprint("person", i, "@example.org")
			lagging.before.begin()
			defer lagging.before.end()
			d := leader.deposit(withEmail(address))
			for _, h := range nodes {
				h.call("POST", "/v1/subjects", withEmail(address)).want(t, 409, "value-taken")
				h.wantLogin(hasEmail(address), d)
			}
			lagging.before.end()
		}
	})
}
