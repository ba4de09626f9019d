// Package backups takes, checks and restores the backups of a cluster. Package internal/backup defines
// their format, and its DESIGN.md explains all three.
//
// An unsealed node writes backups with a [Saver]. [Verify] opens every record of one, without a node.
// [Prepare] copies backups into an empty folder, and the node that starts there reads them with [Load].
package backups

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/internal/backup"
	"cloakroom/internal/sysapi"
	"cloakroom/node/internal/audittrail"
	"cloakroom/node/internal/keys"
	"cloakroom/node/internal/seal"
	"cloakroom/node/internal/self"
)

// Saver takes backups. It borrows the keys, and is safe for concurrent use.
type Saver struct {
	Node  *self.Node
	Keys  *keys.Manager
	Trail *audittrail.Trail
	// Reached returns the windows of the budgets for writes that a principal has reached.
	Reached func(*directory.Principal) []uint32
	Setup   map[string]string // see [backup.Manifest]

	reports sync.Map // the last [sysapi.BackupStore] that this node has received, by ID and name
	job     jobTracker
}

// CheckBackup returns the reason why the cluster cannot give a backup, or nil.
func (s *Saver) CheckBackup() error {
	if s.Node.Cluster.Directory().Recovery == nil {
		return cloakroom.Because(cloakroom.ErrState, "this cluster has no shares, so nothing could open a backup")
	}
	return s.Node.Stage.Get().Err()
}

var errChanged = cloakroom.Because(cloakroom.ErrUnavailable,
	"the keys or the shares changed meanwhile, or a shard was recovered")

// WriteBackup streams a backup to dst. It takes the directory after the shards, so that its ledger of erasures and its
// schema are at least as new as the shards. A person lives in one shard, so the shards need not be saved at the same
// moment.
func (s *Saver) WriteBackup(ctx context.Context, dst io.Writer, order sysapi.BackupOrder) error {
	s.job.beginBackup()
	defer s.job.endBackup()
	c := s.Node.Cluster
	c.CatchUp() // for the shares in force; a node whose disk has failed cannot catch up, and must still give a backup
	ring := s.Keys.Keyring()
	view := c.Directory()
	h := backup.NewHeader(view, c.Now().UnixMilli())
	h.Audit = order.Audit
	if order.DirectoryOnly {
		h.Shards = 0
	}
	m := s.newManifest(view) // before the snapshots, so that the snapshots reach the manifest's indexes
	w, err := backup.NewWriter(s.Node.Reads.Writer(dst), h, ring)
	if err != nil {
		return err
	}
	for shard := range h.Shards {
		if err := s.addGroup(ctx, w, directory.ShardGroup(cloakroom.ShardID(shard))); err != nil {
			return err
		}
	}
	if err := s.addGroup(ctx, w, directory.DirectoryGroup); err != nil {
		return err
	}
	if order.Audit { // after the directory, so that the logs contain every entry that was reported to it
		if m.AuditGaps, err = s.Trail.Walk(ctx, w.AddAudit); err != nil {
			return err
		}
	}
	version := ring.Version()
	m.Oldest, m.Highest = ring.Epochs()
	file, err := ring.SealFile(*seal.PublicRecovery(view.Recovery))
	if err != nil {
		return err
	}
	if changed(view, c.Directory()) {
		return errChanged
	}
	keyringFits := version >= view.KeyringVersion && version == ring.Version() && s.Keys.Check(view) == nil
	if !keyringFits {
		return errChanged
	}
	return w.Finish(file, m)
}

// newManifest describes the state of the cluster at the start of a backup.
func (s *Saver) newManifest(view *directory.View) backup.Manifest {
	m := backup.Manifest{
		KeyringVersion: view.KeyringVersion,
		Incarnation:    s.Node.Cluster.Incarnation(),
		Starts:         view.Starts,
		RestoredFrom:   view.RestoredFrom(),
		Restores:       view.Restores(),
		Setup:          s.Setup,
	}
	for _, a := range s.Node.Cluster.Activity() {
		m.Indexes = append(m.Indexes, a.Applied)
		m.Overwrites += a.Overwrites
	}
	for _, p := range view.Principals {
		m.Budgets = append(m.Budgets, s.Reached(p)...)
	}
	m.Budgets = m.Budgets[:min(len(m.Budgets), 256)] // the size of a manifest is limited
	return m
}

// addGroup gets a snapshot from the leader of a group, and adds it to the backup.
func (s *Saver) addGroup(ctx context.Context, w *backup.Writer, g directory.GroupID) error {
	snapshot, err := s.Node.Cluster.OpenSnapshot(ctx, g)
	if _, explained := errors.AsType[*cloakroom.Refusal](err); explained && s.Node.Cluster.DiskFault() != nil {
		return err
	}
	if err != nil {
		reason := fmt.Sprintf("no leader of %s gives a snapshot: 'cloakroom health' says why", g)
		return errors.Join(cloakroom.Because(cloakroom.ErrUnavailable, reason), err)
	}
	defer snapshot.Close()
	if err := w.AddSnapshot(g, snapshot.Size, snapshot); err != nil {
		reason := fmt.Sprintf("the snapshot of %s broke off", g)
		return errors.Join(cloakroom.Because(cloakroom.ErrUnavailable, reason), err)
	}
	return nil
}

// changed reports whether the cluster has changed between two views so that the snapshots taken in between may not fit
// together.
func changed(before, after *directory.View) bool {
	sameGeneration := func(a, b directory.ShardInfo) bool { return a.Generation == b.Generation }
	return before.KeyringHash != after.KeyringHash ||
		before.Recovery.Recipient != after.Recovery.Recipient ||
		before.Lineage.ID != after.Lineage.ID ||
		!slices.EqualFunc(before.Shards, after.Shards, sameGeneration)
}

// NoteBackup records a backup in the directory. The signed manifest in saved proves that the caller received all of it.
func (s *Saver) NoteBackup(ctx context.Context, saved sysapi.SavedBackup) error {
	m, err := s.openManifest(saved)
	if err != nil {
		return err
	}
	note := &directory.NoteBackup{
		DirectoryOnly: m.Shards == 0,
		Lineage:       m.Lineage,
		Backup: directory.Backup{
			At:             m.Created,
			Began:          m.Began,
			Hash:           sha256.Sum256(saved.Manifest), // not secret: a manifest
			KeyringVersion: m.KeyringVersion,
			Epoch:          m.Highest,
			Indexes:        m.Indexes,
		},
	}
	return s.Node.Cluster.Order(ctx, &directory.Command{NoteBackup: note})
}

func (s *Saver) openManifest(saved sysapi.SavedBackup) (*backup.Manifest, error) {
	m, err := backup.OpenManifest(saved.Manifest, saved.Signature)
	if err != nil || !m.SignedBy(s.Keys.Keyring()) {
		return nil, cloakroom.Because(cloakroom.ErrMalformed, "this cluster has not signed the manifest")
	}
	return m, nil
}

// Compare says whether the cluster has changed since a backup.
func (s *Saver) Compare(saved sysapi.SavedBackup) (sysapi.BackupComparison, error) {
	m, err := s.openManifest(saved)
	c := s.Node.Cluster
	if err != nil {
		return sysapi.BackupComparison{Changed: true}, err
	}
	s.job.noteComparison(m.Began)
	changed := m.Lineage != c.Directory().Lineage.ID || c.ChangedSince(m.Indexes)
	if c.Directory().KeepsShardsInMemory() && c.UndoneSince(m.Indexes) {
		changed = true // an import, or a stopping node that lacks some shards, may wait for a new backup
	}
	outdated := c.Directory().RotationOutdates(m.Began) // the job then saves at once, so the rotation need not wait
	return sysapi.BackupComparison{
		Changed:     changed || outdated,
		Undone:      outdated || (changed && c.UndoneSince(m.Indexes)),
		UrgentIndex: c.UrgentIndex(),
	}, nil
}
