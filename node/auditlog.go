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

// openAuditFile opens the file of the audit log, if one is named. It comes
// after the folder: a second process on it must not touch the first one's file.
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

// ownWait bounds an audit entry about what this node does by itself.
const ownWait = 2 * time.Second

// recordOwn writes such an entry.
func (n *Node) recordOwn(action, target, outcome string) error {
	ctx, cancel := context.WithTimeout(n.ctx, ownWait)
	defer cancel()
	var id [16]byte
	_, _ = io.ReadFull(n.cfg.Random, id[:]) // an entry without an id is better than none
	return n.audit.Write(ctx, &audit.Entry{Request: hex.AppendEncode(nil, id[:]), Principal: n.cfg.Name, Action: action, Target: target, Outcome: outcome})
}

// recordRefounding writes into the audit log that a shard lost all it had.
func (n *Node) recordRefounding(shard cloakroom.ShardID, generation uint32) {
	if err := n.recordOwn("shard-refound", fmt.Sprintf("shard %d, generation %d", shard, generation), "ok"); err != nil {
		n.cfg.Logger.Error("a shard began anew, and the audit log cannot be written", "shard", shard, "error", err)
	}
}

const (
	// headsEvery is how often the directory is told where the audit log stands:
	// what was done to entries older than that can be proven.
	headsEvery = 10 * time.Second
	// headsWait bounds one try, and what the end of a node waits for.
	headsWait = 2 * time.Second
)

// keepHeads tells the directory where the audit log stands, until ctx ends.
func (n *Node) keepHeads(ctx context.Context) {
	var kept audit.Head
	failed := 0
	wait.Every(ctx, headsEvery, func() {
		var err error
		kept, err = n.keepHead(ctx, kept)
		if err == nil {
			failed = 0
		} else if failed++; failed == 2 { // a change of leader costs one try, and a full disk may last
			n.cfg.Logger.Warn("cannot report the newest audit entry to the cluster: 'audit verify' cannot prove recent entries yet", "error", err)
		}
	})
}

// keepHead tells the directory the head of the audit log unless it has it. What
// fails is tried again with the next head, which says more.
func (n *Node) keepHead(ctx context.Context, kept audit.Head) (audit.Head, error) {
	head, _ := n.audit.Head()
	if head == kept || head.Seq == 0 {
		return kept, nil
	}
	ctx, cancel := context.WithTimeout(ctx, headsWait)
	defer cancel()
	if err := n.cluster.KeepAuditHead(ctx, head.Seq, head.Hash); err != nil {
		if ctx.Err() != nil {
			err = nil // there was no time, which says nothing
		}
		return kept, err
	}
	return head, nil
}

// keepLastHead tells the directory where the audit log ends, once no request is
// under way any more and all entries are on disk.
func (n *Node) keepLastHead() {
	if n.cfg.AuditFile == "" || n.audit == nil || n.Stage() != Ready {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), headsWait)
	defer cancel()
	if !wait.Until(ctx, headsWait, func() bool { _, all := n.audit.Head(); return all }) {
		return
	}
	if _, err := n.keepHead(ctx, audit.Head{}); err != nil {
		n.cfg.Logger.Warn("cannot report the last audit entry to the cluster: 'audit verify' cannot prove recent entries yet", "error", err)
	}
}
