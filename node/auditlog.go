package node

import (
	"fmt"
	"os"
	"path/filepath"

	"cloakroom"
	"cloakroom/node/audit"
	"cloakroom/node/folder"
)

func (n *Node) openAudit() (err error) {
	if err := n.openAuditFile(); err != nil {
		return err
	}
	n.cfg.Audit.MaxNamedBytes = n.cfg.readersBytes()
	n.audit, err = audit.New(n.cfg.Audit)
	return err
}

// openAuditFile opens the audit log file, if one is configured. Call it after the folder is locked,
// so that a second process on the same folder cannot touch the first one's file.
func (n *Node) openAuditFile() (err error) {
	if n.cfg.AuditFile == "" {
		return nil
	}
	if err := os.MkdirAll(filepath.Dir(n.cfg.AuditFile), 0o700); err != nil {
		return fmt.Errorf("open audit log: %w", err)
	}
	rotation := audit.Rotation{MaxBytes: n.cfg.AuditMaxSize, Keep: n.cfg.AuditKeep, Logger: n.cfg.Logger}
	if n.cfg.Audit.File, n.cfg.Audit.After, err = audit.OpenRotating(n.cfg.AuditFile, rotation); err != nil {
		if filepath.Dir(n.cfg.AuditFile) == filepath.Clean(n.cfg.Folder) {
			err = folder.Advise(n.cfg.Folder, err)
		}
		return fmt.Errorf("open audit log: %w", err)
	}
	return nil
}

// recordRefounding writes an audit entry for a shard that lost all its data and started over.
func (n *Node) recordRefounding(shard cloakroom.ShardID, generation uint32) {
	if err := n.local.RecordOwn("shard-refound", fmt.Sprintf("shard %d, generation %d", shard, generation), "ok"); err != nil {
		n.cfg.Logger.Error("a shard began anew, and the audit log cannot be written", "shard", shard, "error", err)
	}
}
