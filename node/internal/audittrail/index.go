package audittrail

import (
	"context"
	"math"
	"path/filepath"
	"time"

	"cloakroom/cluster/disk"
	"cloakroom/internal/wait"
	"cloakroom/node/audit"
)

const (
	// indexEvery is how often the node looks for closed sections of its logs.
	indexEvery = 30 * time.Second
	// indexLeavesFree is the disk space that the index gives up. A node calls its disk nearly full at 256 MiB.
	indexLeavesFree = 512 << 20
	// While reads arrive, indexing pauses that many times as long as it has run, but at most for maxIndexPause.
	indexPauseFactor = 20
	maxIndexPause    = 40 * time.Millisecond
)

// newIndex returns the index of this node's log and of the logs that it keeps. It has a subfolder named after the log,
// since several nodes may write their logs into one folder.
func (t *Trail) newIndex() *audit.Index {
	files := t.files()
	resumed := time.Now()
	return audit.NewIndex(audit.IndexConfig{
		Dir:      filepath.Join(files.Dir, audit.IndexFolder, files.Live+".d"),
		Key:      func() (audit.AEAD, error) { return t.cfg.Keys.AuditIndexCipher() },
		Replaced: t.replaced,
		Room: func() int64 {
			if free, err := disk.OS().Free(files.Dir); err == nil {
				return int64(free) - indexLeavesFree
			}
			return math.MaxInt64
		},
		Yield: func() {
			if t.cfg.Reads.Active() {
				pause := min(indexPauseFactor*time.Since(resumed), maxIndexPause)
				_ = wait.For(t.ctx, pause) // the caller checks its context
			}
			resumed = time.Now()
		},
	})
}

// StartIndexing keeps the index of the logs up to date in the background. Call it once.
func (t *Trail) StartIndexing() {
	t.indexing <- struct{}{}
	go func() { // ends with t.ctx; Close waits for it, but not for ever, because its disk may hang
		defer func() { <-t.indexing }()
		t.updateIndex(t.ctx)
	}()
}

func (t *Trail) updateIndex(ctx context.Context) {
	if t.cfg.File == "" {
		return
	}
	failed := 0 // updates in a row
	for {
		logs := []audit.FileSet{t.files()}
		for _, node := range t.removedLogs() {
			logs = append(logs, audit.FileSet{Dir: RemovedDir(t.cfg.File, node)})
		}
		failed++
		if err := t.index.Update(ctx, logs); err == nil || ctx.Err() != nil {
			failed = 0
		} else if failed == 2 { // warn once, and not of a file that was just being compressed
			t.cfg.Logger.Warn("cannot index the audit log, so a person's report may be slow or incomplete",
				"error", err)
		}
		if wait.For(ctx, indexEvery) != nil {
			return
		}
	}
}
