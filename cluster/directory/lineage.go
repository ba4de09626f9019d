package directory

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"

	"cloakroom/internal/feature"
)

// Lineage identifies the history of a directory. A recovery from a single copy starts a new lineage,
// which distinguishes the result from the original and from other recoveries. A directory that was
// never recovered has the zero Lineage.
type Lineage struct {
	Serial uint32 `json:"serial"` // counts recoveries
	At     int64  `json:"at_ms"`
	ID     ID     `json:"id"`               // random
	Epoch  uint64 `json:"epoch"`            // its first view's epoch, at which the other nodes were removed
	Before []ID   `json:"before,omitempty"` // IDs of the earlier lineages
	// Left lists the nodes that this recovery and earlier ones declared gone. It holds their addresses,
	// because new nodes may reuse their names.
	Left []string `json:"left,omitempty"`
}

// Follows reports whether l equals other or descends from it.
func (l *Lineage) Follows(other *Lineage) bool {
	return other.ID == l.ID || slices.Contains(l.Before, other.ID)
}

// Survivor describes the single node from whose copy a directory is recovered.
type Survivor struct {
	Node    NodeInfo    // the node's own description of itself
	Replica ReplicaInfo // the node's new replica of the directory
	ID      ID          // identifies the recovery
	At      int64       // unix milliseconds
	Seen    uint64      // the newest epoch that the node has seen
	Shares  *Recovery   // the shares that have authorized the recovery; nil keeps those of the copy
}

// A recovery skips this many epochs and subkey numbers, because commands that the surviving copy
// lacks may have used some.
const (
	epochGap  = 1 << 24
	subkeyGap = 1 << 16
)

// RecoverAlone recovers the directory from this machine's state, by removing every node except the
// survivor. It is not a command: the machine must not belong to a Raft group, and the resulting state
// starts a new log.
func (m *Machine) RecoverAlone(s *Survivor) error {
	next, err := m.aloneView(s)
	if err != nil {
		return err
	}
	next.Keys.repeatRewrap(next.Epoch)
	m.spending.exhaust(next)
	m.loseChains(s.Node.Name, 0)
	m.publish(next)
	return nil
}

// aloneView returns the first view of a new lineage, in which the survivor is the only node.
func (m *Machine) aloneView(s *Survivor) (*View, error) {
	next := *m.Load()
	if next.Epoch == 0 {
		return nil, errors.New("recover directory: the copy is empty")
	}
	next.Epoch = max(next.Epoch, s.Seen) + epochGap
	was := next.Lineage
	next.Lineage = Lineage{
		Serial: was.Serial + 1,
		At:     s.At,
		ID:     s.ID,
		Epoch:  next.Epoch,
		Before: append(slices.Clone(was.Before), was.ID),
		Left:   slices.Clone(was.Left),
	}
	next.Settings.Level = max(next.Settings.Level, feature.Recovered)
	next.SealingNumber += min(subkeyGap, math.MaxUint32-next.SealingNumber)
	// Lost commands may have used or withdrawn any join token, request or approval.
	next.JoinTokens = nil
	next.endApprovals(func(*Approval) string { return "the cluster was restored or recovered" })
	next.adoptShares(s.Shares, s.At/1000)
	if next.Loader != nil { // the cluster may have run again after this copy was made
		loader := *next.Loader
		loader.Complete = Digest{}
		next.Loader = &loader
	}
	own := s.Node
	for _, n := range slices.Clone(next.Nodes) {
		if n.Active() && n.Address != own.Address && !slices.Contains(next.Lineage.Left, n.Address) {
			next.Lineage.Left = append(next.Lineage.Left, n.Address)
		}
		switch {
		case n.Name == own.Name && n.Incarnation == own.Incarnation:
			own.Boot, own.Starts = n.Boot, n.Starts
		case n.Name == own.Name:
			own.Starts = n.Started() + 1
			m.duplicateHoldings(own.Name, s.ID)
		case n.State != Removed || n.Removed == was.Epoch:
			next.setNode(n.tombstone(next.Epoch))
		}
	}
	next.setNode(own)
	next.setReplicas(DirectoryGroup, []ReplicaInfo{s.Replica})
	next.retireAll()
	if fault := next.fault(); fault != "" {
		return nil, fmt.Errorf("recover directory: %s", fault)
	}
	return &next, nil
}

// duplicateHoldings adds an orphaned duplicate of each of the node's holdings on disk. A restarted
// survivor may run on a copy of its folder, and only an operator can confirm that the original is wiped.
func (m *Machine) duplicateHoldings(node string, recovery ID) {
	next := maps.Clone(m.Holdings())
	for id, h := range m.Holdings() {
		if h.Node == node && h.OnDisk && !h.Orphan {
			h.Orphan = true
			next[id+"/"+recovery.String()] = h
		}
	}
	m.setHoldings(next)
}

// Newest returns the latest timestamp of a recovery, holding or audit head, in Unix milliseconds, or 0.
// Later changes may be missing from the state.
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
