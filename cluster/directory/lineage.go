package directory

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
)

// Lineage tells a directory that went on from one copy from the one that it came from,
// and from others that did the same. The zero one is that of the founding.
type Lineage struct {
	Serial uint32 `json:"serial"` // counts recoveries
	At     int64  `json:"at_ms"`
	ID     ID     `json:"id"`               // random
	Epoch  uint64 `json:"epoch"`            // its first; the nodes that it left behind were removed in it
	Before []ID   `json:"before,omitempty"` // the recoveries that it came from
	// Left are the addresses of the nodes that they all took for gone. New nodes may have their names.
	Left []string `json:"left,omitempty"`
}

// Follows reports whether l is that lineage, or came from it.
func (l *Lineage) Follows(other *Lineage) bool {
	return other.ID == l.ID || slices.Contains(l.Before, other.ID)
}

// Survivor is the one node from which a directory goes on.
type Survivor struct {
	Node    NodeInfo    // as it says of itself
	Replica ReplicaInfo // its new one of the directory
	ID      ID          // of the recovery
	At      int64       // unix milliseconds
	Seen    uint64      // the newest epoch that the node has shown
}

// What a copy lacks may have used up epochs and sealing numbers, so both leap.
const (
	epochLeap   = 1 << 24
	sealingLeap = 1 << 16
)

// GoOnAlone makes the state that of a cluster whose other nodes are all removed. It is no
// command: the machine belongs to no group, and its state is the first of a new log.
func (m *Machine) GoOnAlone(s *Survivor) error {
	next := *m.Load()
	if next.Epoch == 0 {
		return errors.New("recover directory: the copy is empty")
	}
	next.Epoch = max(next.Epoch, s.Seen) + epochLeap
	was := next.Lineage
	next.Lineage = Lineage{Serial: was.Serial + 1, At: s.At, ID: s.ID, Epoch: next.Epoch, Before: append(slices.Clone(was.Before), was.ID), Left: slices.Clone(was.Left)}
	next.Settings.Level = max(next.Settings.Level, 1)
	next.SealingNumber += min(sealingLeap, math.MaxUint32-next.SealingNumber)
	next.JoinTokens, next.Requests = nil, nil // they may have been used, or taken back
	own := s.Node
	for _, n := range slices.Clone(next.Nodes) {
		if n.Seated() && n.Address != own.Address && !slices.Contains(next.Lineage.Left, n.Address) {
			next.Lineage.Left = append(next.Lineage.Left, n.Address)
		}
		switch {
		case n.Name == own.Name && n.Life == own.Life:
			own.Boot, own.Starts = n.Boot, n.Starts
		case n.Name == own.Name:
			own.Starts = n.Started() + 1
			m.doubleHoldings(own.Name, s.ID)
		case n.State != Removed || n.Removed == was.Epoch:
			next.setNode(n.tombstone(next.Epoch))
		}
	}
	next.setNode(own)
	next.setReplicas(DirectoryGroup, []ReplicaInfo{s.Replica})
	next.retireAll()
	if fault := next.fault(); fault != "" {
		return fmt.Errorf("recover directory: %s", fault)
	}
	m.spending.exhaust(&next)
	m.show(&next)
	return nil
}

// doubleHoldings counts the files of a node once more, on a disk that only an operator can
// speak for: a survivor that was started again may run on a copy of its folder.
func (m *Machine) doubleHoldings(node string, recovery ID) {
	next := maps.Clone(m.Holdings())
	for id, h := range m.Holdings() {
		if h.Node == node && h.OnDisk && !h.Orphan {
			h.Orphan = true
			next[id+"/"+recovery.String()] = h
		}
	}
	m.setHoldings(next)
}

// Newest returns the latest time that the state knows of, in unix milliseconds; 0 if none.
// What happened after it may be missing.
func (m *Machine) Newest() int64 {
	newest := m.Load().Lineage.At
	for _, h := range m.Holdings() {
		newest = max(newest, h.At)
	}
	for _, h := range m.AuditHeads() {
		newest = max(newest, h.At)
	}
	return newest
}
