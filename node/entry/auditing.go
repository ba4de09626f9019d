package entry

import (
	"context"
	"encoding/hex"
	"fmt"
	"io"

	"cloakroom"
	"cloakroom/cluster"
	"cloakroom/cluster/cert"
	"cloakroom/cluster/wire"
	"cloakroom/node/audit"
)

// recordEntry writes down that a node was answered, before the answer leaves.
// Only a name that is well-formed is written.
func (d *Door) recordEntry(ctx context.Context, from cluster.Peer, action string, verdict wire.Verdict) error {
	_, err := d.noteEntry(ctx, from.Node, action, cert.Fingerprint(from.Key), verdict)
	return err
}

// noteEntry is recordEntry for the node that it is for certain, "" for a
// stranger, and the fingerprint of its TLS key. alone reports whether it has a
// line of its own: what can be had again and again is counted, all but the keys.
func (d *Door) noteEntry(ctx context.Context, node, action, key string, verdict wire.Verdict) (alone bool, err error) {
	var id [16]byte
	if _, err := io.ReadFull(d.cfg.Random, id[:]); err != nil {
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
		return true, d.cfg.Audit.Write(ctx, entry)
	}
	return d.cfg.Audit.WriteBounded(ctx, node, entry)
}

// Verdicts counts the answers to nodes that asked to join, and to those that asked for the keys.
func (d *Door) Verdicts() (entries, handovers map[string]uint64) {
	return d.entries.byName(), d.handovers.byName()
}
