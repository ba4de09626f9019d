package node

import (
	"context"
	"encoding/hex"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"cloakroom"
	"cloakroom/internal/wait"
	"cloakroom/node/audit"
	"cloakroom/node/audittrail"
	"cloakroom/node/folder"
)

func (n *Node) openAudit() (err error) {
	if err := n.openAuditFile(); err != nil {
		return err
	}
	n.cfg.Audit.MaxNamedBytes = n.cfg.readersBytes()
	n.audit, err = audit.New(n.cfg.Audit)
	restarted := n.folder != nil && n.folder.Node().Boot > 1
	if len(n.cfg.Beside) > 0 {
		_, restarted = n.cfg.Beside[0].cluster.Directory().Node(n.cfg.Name)
	}
	n.trail = audittrail.New(n.ctx, audittrail.Config{Node: n.cfg.Name, Log: n.audit, File: n.cfg.AuditFile, Restarted: restarted,
		Logger: n.cfg.Logger, Now: n.cfg.Now})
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

// ownAuditTimeout bounds the write of an audit entry in recordOwn.
const ownAuditTimeout = 2 * time.Second

// recordOwn writes an audit entry for an action that the node took on its own initiative.
func (n *Node) recordOwn(action, target, outcome string) error {
	ctx, cancel := context.WithTimeout(n.ctx, ownAuditTimeout)
	defer cancel()
	var id [16]byte
	_, _ = io.ReadFull(n.cfg.Random, id[:]) // an entry without an id is better than none
	return n.audit.Write(ctx, &audit.Entry{Request: hex.AppendEncode(nil, id[:]), Principal: n.cfg.Name, Action: action, Target: target, Outcome: outcome})
}

// recordRefounding writes an audit entry for a shard that lost all its data and started over.
func (n *Node) recordRefounding(shard cloakroom.ShardID, generation uint32) {
	if err := n.recordOwn("shard-refound", fmt.Sprintf("shard %d, generation %d", shard, generation), "ok"); err != nil {
		n.cfg.Logger.Error("a shard began anew, and the audit log cannot be written", "shard", shard, "error", err)
	}
}

const (
	// headInterval is how often the node reports the head of its audit log to the directory.
	// Tampering with entries older than that can be proven.
	headInterval = 10 * time.Second
	// headTimeout bounds one report, and the wait for unwritten entries at shutdown.
	headTimeout = 2 * time.Second
)

// reportAuditHeads periodically reports the head of the audit log to the directory, until ctx ends.
func (n *Node) reportAuditHeads(ctx context.Context) {
	var kept audit.Head
	failed := 0
	wait.Every(ctx, headInterval, func() {
		var err error
		kept, err = n.reportAuditHead(ctx, kept)
		if err == nil {
			failed = 0
		} else if failed++; failed == 2 { // one failure may be a leader change; a full disk would warn every time
			n.cfg.Logger.Warn("cannot report the newest audit entry to the cluster: 'audit verify' cannot prove recent entries yet", "error", err)
		}
	})
}

// reportAuditHead reports the head of the audit log unless it equals kept, and returns the head that
// the directory now has. A failed report is not repeated, because the next head supersedes it.
func (n *Node) reportAuditHead(ctx context.Context, kept audit.Head) (audit.Head, error) {
	head, _ := n.audit.Head()
	if head == kept || head.Seq == 0 {
		return kept, nil
	}
	ctx, cancel := context.WithTimeout(ctx, headTimeout)
	defer cancel()
	if err := n.cluster.KeepAuditHead(ctx, head.Seq, head.Hash); err != nil {
		if ctx.Err() != nil {
			err = nil // a timeout is not worth a warning
		}
		return kept, err
	}
	return head, nil
}

// reportLastAuditHead reports the final head of the audit log once all entries are on disk.
// Call it after the last request has finished.
func (n *Node) reportLastAuditHead() {
	if n.cfg.AuditFile == "" || n.audit == nil || n.Stage() != Ready {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), headTimeout)
	defer cancel()
	if !wait.Until(ctx, headTimeout, func() bool { _, all := n.audit.Head(); return all }) {
		return
	}
	if _, err := n.reportAuditHead(ctx, audit.Head{}); err != nil {
		n.cfg.Logger.Warn("cannot report the last audit entry to the cluster: 'audit verify' cannot prove recent entries yet", "error", err)
	}
}
