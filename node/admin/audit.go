package admin

import (
	"context"
	"encoding/hex"
	"time"

	"cloakroom/internal/sysapi"
)

// AuditHeads lists the audit log heads that the nodes have reported to the directory.
func (s *Service) AuditHeads(context.Context) ([]sysapi.AuditHead, error) {
	kept := s.cluster.AuditHeads()
	list := make([]sysapi.AuditHead, len(kept))
	for i, h := range kept {
		list[i] = sysapi.AuditHead{Node: h.Node, Life: h.Incarnation, Seq: h.Seq, Hash: hex.EncodeToString(h.Hash[:]), At: time.UnixMilli(h.At).UTC()}
	}
	return list, nil
}
