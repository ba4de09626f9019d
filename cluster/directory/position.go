package directory

import (
	"cmp"
	"maps"
	"slices"

	"cloakroom"
)

// Position is a node's report on the progress of one replica of a shard.
type Position struct {
	// Term and Index are the position of the replica's log on disk. A log that is behind them at a
	// later start was restored from a copy.
	Term  uint64 `json:"term"`
	Index uint64 `json:"index"` // index of a committed entry
	// Forgotten is the index up to which removed data is gone from all of the replica's files.
	Forgotten uint64 `json:"forgotten,omitempty"`
	Subjects  int    `json:"subjects,omitempty"` // number of subjects that are not erased
}

// Holding is the directory's record of one copy of a shard. The record of a copy on disk remains
// after its replica has left, until its node reports that the files are deleted.
type Holding struct {
	Position
	Node       string            `json:"node"`
	Shard      cloakroom.ShardID `json:"shard"`
	Generation uint32            `json:"generation"`
	OnDisk     bool              `json:"on_disk,omitempty"`
	// Orphan means that the node was removed. A machine that later joins under that name has another disk, not this copy.
	Orphan  bool  `json:"orphan,omitempty"`
	At      int64 `json:"at_ms,omitempty"`      // time of the node's last report
	Counted int64 `json:"counted_ms,omitempty"` // time of the last report that changed Subjects
}

// NotePositions records the positions of a node's replicas. It publishes no view and does not raise
// the epoch.
type NotePositions struct {
	Node        string              `json:"node"`
	Incarnation string              `json:"life"`
	Positions   map[string]Position `json:"positions"`       // keyed by Raft server ID
	Gone        []string            `json:"gone,omitempty"`  // replicas that have left and whose files are deleted
	At          int64               `json:"at_ms,omitempty"` // time of the report, by the node's clock
}

// NoteWiped records an operator's confirmation that the disk of a removed node was wiped.
// It publishes no view and does not raise the epoch.
type NoteWiped struct {
	Node string `json:"node"`
}

// Holdings returns the copies of shards by Raft server ID. It is safe for concurrent use.
// The caller must not modify the map.
func (m *Machine) Holdings() map[string]Holding {
	if all := m.holdings.Load(); all != nil {
		return *all
	}
	return nil
}

// Keepers returns the sorted names of the nodes whose files may still hold the data that e erased.
func (m *Machine) Keepers(e *Erasure) (nodes []string) {
	for _, h := range m.Holdings() {
		if h.OnDisk && h.Shard == e.Shard && (h.Generation < e.Generation || h.Generation == e.Generation && h.Forgotten < e.Index) {
			nodes = append(nodes, h.Node)
		}
	}
	slices.Sort(nodes)
	return slices.Compact(nodes)
}

// LastCount returns the most recently reported number of subjects in a shard.
func (m *Machine) LastCount(shard cloakroom.ShardID) int {
	var last Holding
	for _, h := range m.Holdings() {
		if h.Shard == shard && h.At > 0 && cmp.Or(cmp.Compare(h.Generation, last.Generation), cmp.Compare(h.Counted, last.Counted), cmp.Compare(h.Subjects, last.Subjects)) > 0 {
			last = h
		}
	}
	return last.Subjects
}

// syncHoldings updates the holdings to match v. Each replica of a shard gets a holding as soon as
// a view lists it, which is before it has any file.
func (m *Machine) syncHoldings(v *View) {
	if !v.Features().PositionReports() {
		return
	}
	before, next := m.Holdings(), make(map[string]Holding)
	for id, h := range before {
		if h.OnDisk {
			next[id] = h
		}
	}
	for i := range v.Shards {
		s := &v.Shards[i]
		for r := range s.All() {
			h := before[r.ID]
			h.Node, h.Shard, h.Generation, h.OnDisk = r.Node, s.ID, s.Generation, v.StoresOnDisk(ShardGroup(s.ID))
			next[r.ID] = h
		}
	}
	for id, h := range next {
		if n, there := v.Node(h.Node); !there || n.State == Removed {
			h.Orphan = true
			next[id] = h
		}
	}
	m.holdings.Store(&next)
}

// notePositions stores the reported positions. It ignores replicas of other nodes.
func (m *Machine) notePositions(v *View, cmd *NotePositions) Result {
	if node, there := v.Node(cmd.Node); !there || !node.Active() || node.Incarnation != cmd.Incarnation {
		return conflict("positions: they are not of the node's present life")
	}
	next := maps.Clone(m.Holdings())
	for id, told := range cmd.Positions {
		if h := next[id]; h.Node == cmd.Node {
			if h.With(told).Subjects != h.Subjects {
				h.Counted = cmd.At
			}
			h.Position, h.At = h.With(told), cmd.At
			next[id] = h
		}
	}
	for _, id := range cmd.Gone {
		if _, _, listed := v.Replica(id); !listed && next[id].Node == cmd.Node && !next[id].Orphan {
			delete(next, id)
		}
	}
	return m.setHoldings(next)
}

// With returns p updated by a newer report. Of its fields, only Subjects can decrease. Subjects is not taken from a report with a
// lower index, because that replica is still replaying its log.
func (p Position) With(told Position) Position {
	if told.Index >= p.Index {
		p.Subjects = max(told.Subjects, 0)
	}
	p.Term, p.Index, p.Forgotten = max(p.Term, told.Term), max(p.Index, told.Index), max(p.Forgotten, told.Forgotten)
	return p
}

func (m *Machine) noteWiped(v *View, cmd *NoteWiped) Result {
	next := maps.Clone(m.Holdings())
	for id, h := range next {
		if h.Node != cmd.Node || !h.Orphan {
			continue
		}
		if g, _, listed := v.Replica(id); listed {
			return conflict(g.String() + " still lists a replica on that disk: wait, or see whether the shard is lost")
		}
		delete(next, id)
	}
	if n, _ := v.Node(cmd.Node); n.Active() && len(next) == len(m.Holdings()) {
		return conflict("the node is still a member, and reports its files itself")
	}
	return m.setHoldings(next)
}

func (m *Machine) setHoldings(next map[string]Holding) Result {
	if maps.Equal(m.Holdings(), next) {
		return already()
	}
	m.holdings.Store(&next)
	return Result{}
}
