package node_test

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"
	"slices"
	"sync"
	"testing"
	"time"

	"cloakroom/internal/backup"
	"cloakroom/internal/sysapi"
	"cloakroom/internal/wait"
	"cloakroom/node"
)

// backupDisk stands for the folder in recovery.backups. Package backupload tests real folders.
type backupDisk struct {
	mu      sync.Mutex
	backups []saved // the oldest first
	away    bool
	expired int // calls of Expire
}

var errDiskAway = errors.New("the disk of the backups is not mounted")

// loadAt makes the named nodes load their people from d.
func (d *backupDisk) loadAt(names ...string) func(*node.Config) {
	return func(cfg *node.Config) {
		if slices.Contains(names, cfg.Name) {
			cfg.BackupFolder = "/backups/"
			cfg.FindBackup = d.find
			cfg.StoreBackup = d.store
		}
	}
}

// afterLoad makes a node call do when it has restarted its shards from a backup.
func (d *backupDisk) afterLoad(do func()) func(*node.Config) {
	return func(cfg *node.Config) {
		cfg.FindBackup = func(ctx context.Context, q node.BackupQuery) (*node.StoredBackup, error) {
			stored, err := d.find(ctx, q)
			if stored != nil {
				stored.Expire = func(context.Context) error {
					do()
					return nil
				}
			}
			return stored, err
		}
	}
}

func withoutBackups(cfg *node.Config) {
	cfg.BackupFolder = ""
	cfg.FindBackup = nil
	cfg.StoreBackup = nil
}

func (d *backupDisk) setAway(away bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.away = away
}

func (d *backupDisk) find(_ context.Context, q node.BackupQuery) (*node.StoredBackup, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.away {
		return nil, errDiskAway
	}
	for _, b := range slices.Backward(d.backups) {
		if b.Fingerprint() == q.Fingerprint {
			open := func() (io.ReadSeekCloser, error) { return openBytes{bytes.NewReader(b.data)}, nil }
			return &node.StoredBackup{Name: "/backups/" + backup.FileName(b.Header), Open: open, Expire: d.expire}, nil
		}
	}
	if q.Saved {
		return nil, errors.New("/backups/ holds no backup of this cluster")
	}
	return nil, nil
}

type openBytes struct{ *bytes.Reader }

func (openBytes) Close() error { return nil }

func (d *backupDisk) expire(context.Context) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.expired++
	return nil
}

func (d *backupDisk) store(_ context.Context, _ string, write func(io.Writer) error) error {
	var file bytes.Buffer
	if err := write(&file); err != nil {
		return err
	}
	a, err := backup.Read(bytes.NewReader(file.Bytes()), nil)
	if err != nil {
		return err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.away {
		return errDiskAway
	}
	d.backups = append(d.backups, saved{a, file.Bytes()})
	slices.SortStableFunc(d.backups, func(a, b saved) int { return cmp.Compare(a.Created, b.Created) })
	return nil
}

func (d *backupDisk) newest() sysapi.SavedBackup {
	d.mu.Lock()
	defer d.mu.Unlock()
	last := d.backups[len(d.backups)-1]
	return sysapi.SavedBackup{Manifest: last.ManifestText, Signature: last.Signature}
}

// trySave takes one backup at n, as `backup save` does.
func (d *backupDisk) trySave(ctx context.Context, n *node.Node) error {
	err := d.store(ctx, "", func(w io.Writer) error { return n.Backups().WriteBackup(ctx, w, full) })
	if err != nil {
		return err
	}
	return n.Backups().NoteBackup(ctx, d.newest())
}

func (d *backupDisk) save(h *testNode) {
	h.t.Helper()
	await(h.t, "a backup is saved", func() bool { return d.trySave(h.t.Context(), h.node) == nil })
}

// runJob saves at h whenever the cluster asks for it, as `backup save --every` does between its rounds. d must have a backup.
// Call stop before the node ends.
func (d *backupDisk) runJob(t *testing.T, h *testNode) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var job sync.WaitGroup
	job.Go(func() { // ends with stop
		wait.Every(ctx, 2*time.Second, func() {
			if lacks, err := h.node.Backups().Compare(d.newest()); err == nil && lacks.Undone {
				_ = d.trySave(ctx, h.node) // the next round tries again
			}
		})
	})
	return func() {
		cancel()
		job.Wait()
	}
}

// prepareStop does what the daemon does before it closes a node, and returns the error with which that exits.
func (h *testNode) prepareStop(save func(context.Context)) error {
	h.node.Leave(0)
	ctx, cancel := context.WithTimeout(h.t.Context(), 50*time.Second)
	defer cancel()
	return h.node.AwaitBackup(ctx, save)
}
