package directory

import (
	"slices"

	"cloakroom"
)

// MaxAuditHeads bounds the stored audit heads. Beyond the limit, the oldest head is dropped.
const MaxAuditHeads = 512

// AuditHead identifies the latest entry of a node's audit log in one incarnation. An auditor who has
// the head can detect whether any entry up to it was changed, removed or inserted. It is not secret.
type AuditHead struct {
	Node        string `json:"node"`
	Incarnation string `json:"life"`
	Seq         uint64 `json:"seq"`   // number of the latest entry, from 1
	Hash        Digest `json:"hash"`  // covers that entry and all earlier ones
	At          int64  `json:"at_ms"` // time by the node's clock, unix milliseconds
	// Chain is the ID of its [AuditChain], or 0. The directory sets it.
	Chain uint64 `json:"chain,omitempty"`
}

// PutAuditHead stores the audit head of a node's current incarnation, replacing that incarnation's
// previous head. It publishes no view and does not raise the epoch.
type PutAuditHead struct {
	Head AuditHead `json:"head"`
	// Oldest is the first entry that the node's files had at its start. With it, the head gets an [AuditChain].
	Oldest AuditEntry `json:"oldest,omitzero"`
	Kept   AuditEntry `json:"kept,omitzero"` // see [AuditChain]
}

// AuditHeads returns the stored heads, in the order of each incarnation's first report.
// It is safe for concurrent use. The caller must not modify the slice.
func (m *Machine) AuditHeads() []AuditHead {
	if heads := m.heads.Load(); heads != nil {
		return *heads
	}
	return nil
}

func (m *Machine) putAuditHead(v *View, cmd *PutAuditHead) Result {
	head := cmd.Head
	if fault := head.fault(); fault != "" {
		return invalid(fault)
	}
	for _, e := range []AuditEntry{cmd.Oldest, cmd.Kept} {
		if e != (AuditEntry{}) && !e.valid() {
			return invalid("audit head: an entry lacks a number or a time")
		}
	}
	node, there := v.Node(head.Node)
	if !there || node.Incarnation != head.Incarnation {
		return conflict("audit head: it is not of the node's present life")
	}
	heads := m.AuditHeads()
	at := slices.IndexFunc(heads, head.sameIncarnation)
	hasOutline := cmd.Oldest.Seq > 0
	if at >= 0 && heads[at].Seq >= head.Seq {
		if !hasOutline {
			return already()
		}
		head = heads[at] // only its outline can be new
	}
	head.Chain = 0
	if hasOutline {
		head.Chain = m.extendChain(cmd, &node)
	}
	heads = slices.Clone(heads)
	if at >= 0 {
		heads[at] = head
	} else {
		heads = append(heads, head)
	}
	heads = heads[max(0, len(heads)-MaxAuditHeads):]
	m.heads.Store(&heads)
	return Result{}
}

func (h *AuditHead) sameIncarnation(other AuditHead) bool {
	return h.Node == other.Node && h.Incarnation == other.Incarnation
}

func (h *AuditHead) fault() string {
	switch {
	case !cloakroom.ValidName(h.Node) || !validIncarnation(h.Incarnation):
		return "audit head: it names no node and life"
	case h.Seq == 0 || h.Hash == Digest{}:
		return "audit head: a log without entries has none"
	case h.At < 0 || h.At >= maxAt:
		return "audit head: the time is out of range"
	}
	return ""
}

// headsFault returns what is wrong with the heads of a snapshot, or "".
func headsFault(heads []AuditHead) string {
	if len(heads) > MaxAuditHeads {
		return "too many audit heads"
	}
	for i := range heads {
		if fault := heads[i].fault(); fault != "" {
			return fault
		}
		if slices.ContainsFunc(heads[:i], heads[i].sameIncarnation) {
			return "audit head: a life has two"
		}
	}
	return ""
}
