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

// auditAnswer writes the verdict on a peer's request to the audit log. Call it before the answer is sent.
func (d *Door) auditAnswer(ctx context.Context, from cluster.Peer, action string, verdict wire.Verdict) error {
	_, err := d.auditVerdict(ctx, from.Node, action, cert.Fingerprint(from.Key), verdict)
	return err
}

// auditVerdict writes a verdict to the audit log. node is the caller's authenticated name, or "" for an
// unauthenticated caller; a malformed name is left out. key is the fingerprint of the caller's TLS key.
//
// A caller can repeat requests at will, so repeats may only be counted. A granted hand-over of the keys
// always gets an entry of its own. logged reports whether this verdict got one.
func (d *Door) auditVerdict(ctx context.Context, node, action, key string, verdict wire.Verdict) (logged bool, err error) {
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

// Verdicts returns the number of answers, by verdict, to requests to join and to requests for the keys.
func (d *Door) Verdicts() (entries, handovers map[string]uint64) {
	return d.entries.byName(), d.handovers.byName()
}
