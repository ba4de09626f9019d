package directory

import (
	"slices"

	"cloakroom"
)

// MaxAuditChains bounds [AuditState.Chains], and MaxAuditLosses [AuditState.Accepted].
const (
	MaxAuditChains = 512
	MaxAuditLosses = 512
)

// The values of [AuditChain.End].
const (
	ChainOpen    = "open"
	ChainDrained = "drained"
	ChainLost    = "lost"
)

// AuditState says which audit entries must exist. It needs level 7. Times are Unix milliseconds.
// node/audit/DESIGN.md lists the events that change it.
type AuditState struct {
	Chains   []AuditChain `json:"chains,omitempty"`   // oldest first
	Accepted []AuditLoss  `json:"accepted,omitempty"` // oldest first
	// DroppedUntil is when the last of the chains ended for which there is no room.
	DroppedUntil int64 `json:"dropped_until_ms,omitempty"`
	// Restarts is the value that [View.Restarts] had reached by the time RestartedBy.
	Restarts    uint64 `json:"restarts,omitempty"`
	RestartedBy int64  `json:"restarted_by_ms,omitempty"`
}

// AuditChain is the outline of one hash chain.
type AuditChain struct {
	ID   uint64 `json:"id"` // from 1
	Node string `json:"node"`
	// Began and Seen bound the time in which the node is known to have written the chain. Both are 0 if there is none.
	Began     int64      `json:"began_ms,omitempty"`
	Seen      int64      `json:"seen_ms,omitempty"`
	FromStart bool       `json:"from_start,omitempty"` // the chain has no entry from before Began
	Kept      AuditEntry `json:"kept,omitzero"`        // the first entry that audit.keep has left
	Saved     AuditEntry `json:"saved,omitzero"`       // the last entry that came back from the backups
	Copied    bool       `json:"copied,omitempty"`     // a drain has begun, so other nodes may have a part
	End       string     `json:"end"`
	Until     int64      `json:"until_ms,omitempty"` // the node served nothing later; 0 if not known yet
}

// AuditEntry identifies an entry of an audit log.
type AuditEntry struct {
	Seq  uint64 `json:"seq"`
	Hash Digest `json:"hash,omitzero"`
	At   int64  `json:"at_ms"`
}

func (e AuditEntry) valid() bool { return e.Seq > 0 && e.At > 0 && e.At < maxAt }

// NoteAuditSaved sets [AuditChain.Saved] of the ended chain that has the entry, unless it is set.
type NoteAuditSaved struct {
	Node string     `json:"node"`
	Last AuditEntry `json:"last"`
}

// NoteAuditTime dates the removals and the restarts of shards that have no time yet, because their commands carry none.
type NoteAuditTime struct {
	Epoch uint64 `json:"epoch"` // of the view that the proposer had seen by At
	At    int64  `json:"at_ms"`
	Until int64  `json:"until_ms"` // by when a node that was removed at At has stopped serving
}

// AuditLoss is a range of entries whose loss somebody has accepted.
type AuditLoss struct {
	Node  string `json:"node"`
	First uint64 `json:"first"`
	Last  uint64 `json:"last"` // 0 if it is unknown
	Hash  Digest `json:"hash"` // of the entries around the range
	By    string `json:"by"`
	At    int64  `json:"at_ms"`
}

// AcceptAuditLoss adds to [AuditState.Accepted].
type AcceptAuditLoss struct {
	Losses []AuditLoss `json:"losses"`
}

// AuditState is safe for concurrent use. The caller must not modify the slices of the result.
func (m *Machine) AuditState() AuditState {
	if s := m.audit.Load(); s != nil {
		return *s
	}
	return AuditState{}
}

// editAudit returns a copy of the state that the caller may change and store.
func (m *Machine) editAudit() *AuditState {
	s := m.AuditState()
	s.Chains = slices.Clone(s.Chains)
	s.Accepted = slices.Clone(s.Accepted)
	return &s
}

// Open returns the chain that a node is writing, or nil.
func (s AuditState) Open(node string) *AuditChain {
	return s.newest(func(c *AuditChain) bool { return c.Node == node && c.End == ChainOpen })
}

// Chain returns the chain with that ID, or nil.
func (s AuditState) Chain(id uint64) *AuditChain {
	return s.newest(func(c *AuditChain) bool { return c.ID == id })
}

// Ended returns the ended chain to which a node's entry of that time belongs, or nil.
func (s AuditState) Ended(node string, at int64) *AuditChain {
	endedLater := func(c *AuditChain) bool {
		afterSaved := c.Saved.Seq > 0 && at > c.Seen
		return c.Node == node && c.End != ChainOpen && !afterSaved && (c.Until == 0 || at <= c.Until)
	}
	if c := s.newest(func(c *AuditChain) bool { return endedLater(c) && c.Began > 0 && c.Began <= at }); c != nil {
		return c
	}
	return s.newest(func(c *AuditChain) bool { return endedLater(c) && c.Began == 0 })
}

// LacksTime reports whether a [NoteAuditTime] is due.
func (s AuditState) LacksTime(v *View) bool {
	return s.Restarts != v.Restarts() || s.newest((*AuditChain).lacksTime) != nil
}

func (c *AuditChain) lacksTime() bool { return c.End != ChainOpen && c.Until == 0 }

func (s AuditState) newest(match func(*AuditChain) bool) *AuditChain {
	for i := range slices.Backward(s.Chains) {
		if match(&s.Chains[i]) {
			return &s.Chains[i]
		}
	}
	return nil
}

// openOrBegin returns the open chain of a node, and adds one if there is none.
func (s *AuditState) openOrBegin(node string) *AuditChain {
	if c := s.Open(node); c != nil {
		return c
	}
	id := uint64(1)
	if len(s.Chains) > 0 {
		id = s.Chains[len(s.Chains)-1].ID + 1
	}
	if len(s.Chains) >= MaxAuditChains {
		oldest := max(0, slices.IndexFunc(s.Chains, func(c AuditChain) bool { return c.End != ChainOpen }))
		s.DroppedUntil = max(s.DroppedUntil, s.Chains[oldest].Seen, s.Chains[oldest].Until)
		s.Chains = slices.Delete(s.Chains, oldest, oldest+1)
	}
	s.Chains = append(s.Chains, AuditChain{ID: id, Node: node, End: ChainOpen})
	return &s.Chains[len(s.Chains)-1]
}

// extendChain updates the outline of a new head, and returns its ID.
func (m *Machine) extendChain(cmd *PutAuditHead, node *NodeInfo) uint64 {
	var previous AuditHead
	for _, h := range m.AuditHeads() {
		if h.Node == node.Name {
			previous = h
		}
	}
	s := m.editAudit()
	c := s.openOrBegin(node.Name)
	restarted := previous.Chain == c.ID && !previous.sameIncarnation(cmd.Head)
	repeatsNumbers := cmd.Oldest.At > previous.At && cmd.Oldest.Seq <= previous.Seq
	if restarted && repeatsNumbers { // the node has started without its files
		c.End = ChainLost
		c.Until = cmd.Oldest.At
		c = s.openOrBegin(node.Name)
	}
	if c.Began == 0 {
		c.Began = cmd.Oldest.At
		if previous.Chain == 0 { // what happened at a lower level stays unconfirmed
			c.Began = max(c.Began, previous.At)
		}
		c.FromStart = cmd.Oldest.Seq == 1 && c.Began == cmd.Oldest.At
	}
	c.Seen = max(c.Seen, cmd.Head.At)
	c.Copied = c.Copied || node.Emptying()
	if cmd.Kept.Seq > c.Kept.Seq {
		c.Kept = cmd.Kept
	}
	m.audit.Store(s)
	return c.ID
}

// noteLeavingChain updates the outline of a node that an accepted command drains or removes.
func (m *Machine) noteLeavingChain(before *View, cmd *Command) {
	if !before.Features().AuditChains() {
		return
	}
	if drain := cmd.DrainNode; drain != nil && !drain.LeadersOnly && !drain.Cancel {
		s := m.editAudit()
		s.openOrBegin(drain.Name).Copied = true
		m.audit.Store(s)
	}
	if remove := cmd.RemoveNode; remove != nil {
		n, _ := before.Node(remove.Name)
		end := ChainLost
		if n.Emptying() && !remove.Dead {
			end = ChainDrained
		}
		m.endChain(&n, end, 0)
	}
}

// loseChains ends the chains of all nodes but the survivor, which is "" in a restore.
func (m *Machine) loseChains(survivor string, until int64) {
	v := m.Load()
	for _, n := range v.Nodes {
		if v.Features().AuditChains() && n.State != Removed && n.Name != survivor {
			m.endChain(&n, ChainLost, until)
		}
	}
}

func (m *Machine) endChain(n *NodeInfo, end string, until int64) {
	if n.LastIncarnation() == "" {
		return // it has never served
	}
	s := m.editAudit()
	c := s.openOrBegin(n.Name)
	c.End = end
	c.Until = until
	m.audit.Store(s)
}

func (m *Machine) noteAuditSaved(cmd *NoteAuditSaved) Result {
	if !cmd.Last.valid() || cmd.Last.Hash == (Digest{}) {
		return invalid("audit log: the saved entry lacks a number, a hash or a time")
	}
	s := m.editAudit()
	c := s.Ended(cmd.Node, cmd.Last.At)
	switch {
	case c == nil:
		return notFound("audit log: no ended chain has that time")
	case c.Saved.Seq > 0: // or an edited copy would be proven once it is saved and returned
		return already()
	case c.Began == 0:
		c.Began = cmd.Last.At
	}
	c.Saved = cmd.Last
	c.Seen = max(c.Seen, cmd.Last.At)
	m.audit.Store(s)
	return Result{}
}

func (m *Machine) noteAuditTime(v *View, cmd *NoteAuditTime) Result {
	s := m.editAudit()
	switch {
	case cmd.At <= 0 || cmd.Until < cmd.At || cmd.Until >= maxAt:
		return invalid("audit log: the time is out of range")
	case !s.LacksTime(v):
		return already()
	case cmd.Epoch != v.Epoch:
		return conflict("audit log: the directory has changed since that time")
	}
	for i := range s.Chains {
		if c := &s.Chains[i]; c.lacksTime() {
			c.Until = max(cmd.Until, c.Seen)
		}
	}
	if s.Restarts != v.Restarts() {
		s.Restarts = v.Restarts()
		s.RestartedBy = cmd.At
	}
	m.audit.Store(s)
	return Result{}
}

func (m *Machine) acceptAuditLoss(cmd *AcceptAuditLoss) Result {
	if len(cmd.Losses) > MaxAuditLosses {
		return invalid("audit log: too many losses")
	}
	s := m.editAudit()
	had := len(s.Accepted)
	for _, loss := range cmd.Losses {
		named := cloakroom.ValidName(loss.Node) && cloakroom.ValidName(loss.By)
		if !named || loss.First == 0 || loss.At <= 0 || loss.At >= maxAt {
			return invalid("audit log: a loss lacks a name, a first entry or a time")
		}
		if !slices.ContainsFunc(s.Accepted, loss.SameEntries) {
			s.Accepted = append(s.Accepted, loss)
		}
	}
	if len(s.Accepted) == had {
		return already()
	}
	s.Accepted = s.Accepted[max(0, len(s.Accepted)-MaxAuditLosses):]
	m.audit.Store(s)
	return Result{}
}

// SameEntries reports whether two losses differ at most in who has accepted them, and when.
func (l AuditLoss) SameEntries(other AuditLoss) bool {
	return l.Node == other.Node && l.First == other.First && l.Last == other.Last && l.Hash == other.Hash
}
