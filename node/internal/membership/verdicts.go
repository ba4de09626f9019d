package membership

import (
	"context"
	"encoding/hex"
	"fmt"
	"io"
	"sync/atomic"

	"cloakroom"
	"cloakroom/cluster"
	"cloakroom/cluster/cert"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/wire"
	"cloakroom/node/audit"
	"cloakroom/node/internal/self"
)

// Refusal is another node's refusal, final or temporary, of a request to join, renew or get the keys.
type Refusal struct {
	Verdict wire.Verdict
	By      string // the node that refused, or its address
	Text    string // advice on what to do about the refusal
}

// Error says who refused and why.
func (r *Refusal) Error() string { return fmt.Sprintf("%s says: %s", r.By, r.Text) }

// Unwrap returns [cloakroom.ErrJoinToken] if another join token would help, [cloakroom.ErrDenied] for
// any other final refusal, and [cloakroom.ErrUnavailable] if the request may be repeated.
func (r *Refusal) Unwrap() error {
	switch r.Verdict {
	case wire.BadToken, wire.UsedToken, wire.OldToken:
		return cloakroom.ErrJoinToken
	}
	if r.Verdict.Final() {
		return cloakroom.ErrDenied
	}
	return cloakroom.ErrUnavailable
}

// RemovedText is the answer to a node that comes back after its removal.
const RemovedText = "the node was removed from the cluster: give it a new join token to join anew, nothing has to be wiped by hand"

// LeftOutText is the answer to a node whose folder is from before a recovery. That node compares the
// text, so it must not change.
const LeftOutText = "the cluster was recovered without this node, and takes it back only with an empty folder. Keep the old one: it may hold what the recovery lacks"

// NonMemberText returns the answer to a node that is not a member. info is zero if the node is not
// registered.
func NonMemberText(view *directory.View, info *directory.NodeInfo) string {
	switch {
	case LeftOut(view, info):
		return LeftOutText
	case info.State == directory.Removed:
		return RemovedText
	}
	return "no node of that name is registered"
}

// LeftOut reports whether a non-member was removed before or during the last recovery. Its directory log
// then belongs to another lineage, so the node cannot start with it.
func LeftOut(view *directory.View, info *directory.NodeInfo) bool {
	return view.Lineage.Serial > 0 && info.Removed <= view.Lineage.Epoch
}

// SealedText is the answer of a node that has no keys to give. Askers compare the text, so it is the
// same in every release.
const SealedText = "this node is sealed or starting"

// Unconfirmed begins the text of a refusal that is not final, because the node's view may be out of date. Askers
// compare the text, so it is the same in every release.
const Unconfirmed = "as far as this node has heard, "

// VerdictCounter counts answers by verdict. It is safe for concurrent use.
type VerdictCounter [wire.Unreadable + 1]atomic.Uint64

// Add counts one answer.
func (c *VerdictCounter) Add(verdict wire.Verdict) { c[verdict].Add(1) }

// ByName returns the counts of all verdicts.
func (c *VerdictCounter) ByName() map[string]uint64 {
	counts := make(map[string]uint64)
	for _, verdict := range wire.Verdicts() {
		counts[verdict.String()] = c[verdict].Load()
	}
	return counts
}

// AuditPeer writes the verdict on a peer's request to the audit log. Call it before the answer is sent.
func AuditPeer(ctx context.Context, n *self.Node, from cluster.Peer, action string, verdict wire.Verdict) error {
	_, err := AuditVerdict(ctx, n, from.Node, action, cert.Fingerprint(from.Key), verdict)
	return err
}

// AuditVerdict writes a verdict to the audit log. node is the caller's authenticated name, or "" for an
// unauthenticated caller; a malformed name is left out. key is the fingerprint of the caller's TLS key.
//
// A caller can repeat requests at will, so repeats may only be counted. A granted hand-over of the keys
// always gets an entry of its own. logged reports whether this verdict got one.
func AuditVerdict(ctx context.Context, n *self.Node, node, action, key string, verdict wire.Verdict) (logged bool, err error) {
	var id [16]byte
	if _, err := io.ReadFull(n.Random, id[:]); err != nil {
		return false, fmt.Errorf("draw request id: %w", err)
	}
	if !cloakroom.ValidName(node) {
		node = ""
	}
	outcome := verdict.String()
	if verdict == wire.Granted {
		outcome = "ok"
	}
	entry := &audit.Entry{Request: hex.AppendEncode(nil, id[:]), Principal: node, Action: action, Key: key, Outcome: outcome}
	if verdict == wire.Granted && action == "keys-give" {
		return true, n.Audit.Write(ctx, entry)
	}
	return n.Audit.WriteBounded(ctx, node, entry)
}
