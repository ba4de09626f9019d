package cluster

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"math"
	"sync"
	"time"

	"cloakroom"
	"cloakroom/cluster/command"
	"cloakroom/cluster/directory"
)

// simInvariants checks the invariants that span all nodes, and records each violation with its time.
type simInvariants struct {
	begin time.Time

	mu      sync.Mutex
	broken  []string
	hashes  map[simEntry]simHash           // after each entry
	wrote   map[cloakroom.Version]simEntry // the entry that wrote each version
	leaders map[simTerm]string             // replica that led
	cards   map[string]simIdentity         // replicas by identity
	stays   map[string]simListing
	holders map[string]*simIncarnation // the incarnation that runs each replica
	views   map[uint64]simView         // directory by epoch
}

type simEntry struct {
	shard cloakroom.ShardID
	index uint64
}

type simHash struct {
	sum         [32]byte
	incarnation string
}

type simTerm struct {
	group directory.GroupID
	term  uint64
}

// simIdentity holds the properties of a replica that must never change.
type simIdentity struct {
	group                      directory.GroupID
	address, node, incarnation string
}

// simListing is the range of epochs in which the directory listed a replica.
type simListing struct{ first, last, gone uint64 }

type simView struct {
	sum         [32]byte
	incarnation string
}

// maxBroken limits the recorded violations, because one fault often causes hundreds.
const maxBroken = 20

func newSimInvariants() *simInvariants {
	return &simInvariants{begin: time.Now(), hashes: make(map[simEntry]simHash), wrote: make(map[cloakroom.Version]simEntry),
		leaders: make(map[simTerm]string), cards: make(map[string]simIdentity), stays: make(map[string]simListing), holders: make(map[string]*simIncarnation),
		views: make(map[uint64]simView)}
}

// violated records the violation of an invariant.
func (t *simInvariants) violated(format string, args ...any) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.reportViolation(format, args...)
}

func (t *simInvariants) reportViolation(format string, args ...any) {
	if len(t.broken) < maxBroken {
		t.broken = append(t.broken, fmt.Sprintf("%8.3fs ", time.Since(t.begin).Seconds())+fmt.Sprintf(format, args...))
	}
}

// applied checks that replicas which applied the same entries have the same hash.
func (t *simInvariants) applied(l *simIncarnation, shard cloakroom.ShardID, index uint64, sum [32]byte) {
	t.mu.Lock()
	defer t.mu.Unlock()
	at := simEntry{shard, index}
	if before, there := t.hashes[at]; !there {
		t.hashes[at] = simHash{sum, l.String()}
	} else if before.sum != sum {
		t.reportViolation("shard %d: %v and %s differ at entry %d", shard, l, before.incarnation, index)
	}
}

// once checks that no version is written by two entries: the cluster must not silently retry an unanswered command.
func (t *simInvariants) once(shard cloakroom.ShardID, index uint64, batch []byte) {
	frame, err := command.OpenBatch(batch)
	if err != nil {
		t.violated("shard %d: entry %d can't be read", shard, index)
		return
	}
	var c command.Command
	for item, more := frame.Next(); more; item, more = frame.Next() {
		if command.Decode(item, &c) != nil || c.Version == (cloakroom.Version{}) {
			continue
		}
		at := simEntry{shard, index}
		t.mu.Lock()
		if before, there := t.wrote[c.Version]; there && before != at {
			t.reportViolation("shard %d: version %v by entry %d and by entry %d of shard %d", shard, c.Version, index, before.index, before.shard)
		}
		t.wrote[c.Version] = at
		t.mu.Unlock()
	}
}

// entryOf returns the index of the entry that wrote a state, or 0.
func (t *simInvariants) entryOf(state simState) uint64 {
	if state == simAbsent || state == simErased {
		return 0
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.wrote[simVersionOf(state)].index
}

// watch checks all incarnations periodically, until stop is closed.
func (t *simInvariants) watch(w *simWorld, stop <-chan struct{}) {
	ticker := time.NewTicker(50 * time.Millisecond)
	defer ticker.Stop()
	for {
		for _, l := range w.incarnations() {
			if c := l.cluster.Load(); c != nil {
				t.look(w, l, c)
			}
		}
		select {
		case <-ticker.C:
		case <-stop:
			return
		}
	}
}

// look checks the current state of one incarnation.
func (t *simInvariants) look(w *simWorld, l *simIncarnation, c *Cluster) {
	if r := c.local.History().Stopped; r != nil {
		t.violated("%s has stopped, though no disk was put back: %v", l, r)
	}
	view := c.Directory()
	t.lookAtView(l, view)
	for g := range view.Groups() {
		group := c.groups.Group(g)
		if group == nil {
			continue
		}
		m := group.Member()
		if m == nil {
			continue
		}
		if m.IsVoter() && c.Directory().IsReadReplica(g, m.Self.ID) && onlyRead(w, g, m.Self.ID) {
			t.violated("%v: the read replica %s of %v has a vote", l, m.Self.ID, g)
		}
		term, leads := m.Replica.Lead()
		t.mu.Lock()
		if holder := t.holders[m.Self.ID]; holder == nil {
			t.holders[m.Self.ID] = l
		} else if w.disks && holder.node == l.node && holder.dead.Load() {
			t.holders[m.Self.ID] = l // the replica resumes from its disk
		} else if holder != l {
			t.reportViolation("%v: replica %s of %v lives in %v as well", l, m.Self.ID, g, holder)
		}
		if leads {
			at := simTerm{g, term}
			if before := t.leaders[at]; before == "" {
				t.leaders[at] = m.Self.ID
			} else if before != m.Self.ID {
				t.reportViolation("%v: two leaders in term %d: %s and %s", g, term, before, m.Self.ID)
			}
		}
		t.mu.Unlock()
		if s, ok := m.Machine.(*simMachine); ok {
			t.lookAtTime(w, l, s)
		}
	}
}

// onlyRead reports whether all nodes are up, and none has a view in which the read replica id of g is promoted. A node's own view
// may be behind.
func onlyRead(w *simWorld, g directory.GroupID, id string) bool {
	var newest *directory.View
	for _, n := range w.nodes {
		c := n.serves()
		if c == nil {
			return false
		}
		if view := c.Directory(); newest == nil || view.Epoch > newest.Epoch {
			newest = view
		}
	}
	return newest.IsReadReplica(g, id)
}

// lookAtView checks that the directory is the same everywhere at the same
// epoch, and that no replica's identity is used for another.
func (t *simInvariants) lookAtView(l *simIncarnation, view *directory.View) {
	if l.epoch.Swap(view.Epoch) == view.Epoch {
		return
	}
	text, err := json.Marshal([]any{view.Nodes, view.Directory, view.Shards, view.SealingNumber, view.Settings})
	if err != nil {
		t.violated("the directory can't be written: %v", err)
		return
	}
	sum := sha256.Sum256(text)
	t.mu.Lock()
	defer t.mu.Unlock()
	if before, there := t.views[view.Epoch]; !there {
		t.views[view.Epoch] = simView{sum, l.String()}
	} else if before.sum != sum {
		t.reportViolation("%v and %s have different directories at epoch %d", l, before.incarnation, view.Epoch)
	}
	for g := range view.Groups() {
		info, _ := view.Group(g)
		for r := range info.All() {
			card := simIdentity{g, r.Address, r.Node, r.Incarnation}
			if before, there := t.cards[r.ID]; there && before != card {
				t.reportViolation("replica %s was %v and is %v", r.ID, before, card)
			}
			t.cards[r.ID] = card
			stay, there := t.stays[r.ID]
			if !there {
				stay = simListing{view.Epoch, view.Epoch, math.MaxUint64}
			}
			stay.first, stay.last = min(stay.first, view.Epoch), max(stay.last, view.Epoch)
			t.stays[r.ID] = stay
		}
	}
	for id, stay := range t.stays {
		if _, _, there := view.Replica(id); !there && view.Epoch > stay.first {
			stay.gone = min(stay.gone, view.Epoch)
			t.stays[id] = stay
		}
		if stay.gone < stay.last {
			t.reportViolation("replica %s came back: gone at epoch %d, there at %d", id, stay.gone, stay.last)
		}
	}
}

// clockSlack is how far shard time may be ahead of the bubble's. It covers normal clock errors and the disagreement allowed in a
// majority.
const clockSlack = 15 * time.Second

// lookAtTime checks that no wrong clock has moved shard time.
func (t *simInvariants) lookAtTime(w *simWorld, l *simIncarnation, m *simMachine) {
	if at := time.UnixMilli(int64(m.Time())); at.After(time.Now().Add(clockSlack)) {
		t.violated("%v: the time of shard %d is %v ahead", l, m.shard, time.Until(at))
	}
}

// all returns the recorded violations.
func (t *simInvariants) all() []string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return append([]string(nil), t.broken...)
}
