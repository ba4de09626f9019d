package admin

import (
	"context"
	"encoding/hex"
	"time"

	"cloakroom/internal/sysapi"
)

// AuditHeads lists the audit log heads that the nodes have reported to the directory.
func (d *Desk) AuditHeads(context.Context) ([]sysapi.AuditHead, error) {
	if err := d.cfg.Stage.Unsealed(); err != nil {
		return nil, err
	}
	kept := d.cluster.AuditHeads()
	list := make([]sysapi.AuditHead, len(kept))
	for i, h := range kept {
		list[i] = sysapi.AuditHead{Node: h.Node, Life: h.Incarnation, Seq: h.Seq, Hash: hex.EncodeToString(h.Hash[:]), At: time.UnixMilli(h.At).UTC()}
	}
	return list, nil
}
