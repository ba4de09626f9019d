package node_test

import (
	"bytes"
	"context"
	"io"
	"slices"
	"sync"
	"time"

	"cloakroom/client"
	"cloakroom/internal/backup"
	"cloakroom/internal/wait"
	"cloakroom/node"
)

const (
	siteBackupFolder = "/backups/"
	backupInterval   = 10 * time.Second
)

// siteBackups is a folder of backups that outlives every machine.
type siteBackups struct {
	backupDisk
	underUp   bool          // the job ends before its node, which can then save by itself
	none      bool          // no node saves or loads backups
	window    time.Duration // if set, the hand-over window; the first node then has the shares
	mountable time.Time     // from when the operator can mount a disk that is away

	loads []backupLoad // guarded by mu
}

// backupLoad is a moment at which a node began to load shards, or a shard continued from a copy.
type backupLoad struct {
	at     time.Time
	newest time.Time // when the newest backup in the folder began
}

// configure gives a node recovery.backups.
func (b *siteBackups) configure(cfg *node.Config) {
	b.loadAt(cfg.Name)(cfg)
	cfg.FindBackup = func(ctx context.Context, q node.BackupQuery) (*node.StoredBackup, error) {
		stored, err := b.find(ctx, q)
		if stored != nil && q.Loading {
			b.noteLoad()
		}
		return stored, err
	}
}

func (b *siteBackups) noteLoad() {
	load := backupLoad{time.Now(), b.newest()}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.loads = append(b.loads, load)
}

// Write reads the nodes' logs, to learn when a shard continues from a copy.
func (b *siteBackups) Write(line []byte) (int, error) {
	if bytes.Contains(line, []byte("continues from the newest one")) {
		b.noteLoad()
	}
	return len(line), nil
}

// mayLack reports whether a backup that may lack a person was the newest when a shard restarted, after they were last seen.
func (b *siteBackups) mayLack(person *ackedPerson) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.none || slices.ContainsFunc(b.loads, func(l backupLoad) bool { return l.at.After(person.seen) && !l.newest.After(person.acked) })
}

// newest returns when the newest backup began, or the zero time.
func (b *siteBackups) newest() time.Time {
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(b.backups) == 0 {
		return time.Time{}
	}
	return time.UnixMilli(b.backups[len(b.backups)-1].Created)
}

func (b *siteBackups) isAway() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.away
}

// backupJob does what `backup save --every` does, beside one run of a node. The methods of a nil job do nothing.
type backupJob struct {
	folder   *siteBackups
	operator *client.Client
	cancel   context.CancelFunc
	rounds   sync.WaitGroup

	last  client.SavedBackup
	began time.Time // of the last backup
}

// startJob returns nil unless the machine loads backups. The job ends with ctx at the latest.
func (s *site) startJob(ctx context.Context, m *siteMachine) *backupJob {
	if !m.loads {
		return nil
	}
	j := &backupJob{folder: s.backups, operator: m.probe.Operator}
	ctx, j.cancel = context.WithCancel(ctx)
	j.rounds.Go(func() { // ends with ctx
		wait.Every(ctx, time.Second, func() {
			if j.isDue(ctx) {
				j.save(ctx)
			}
		})
	})
	return j
}

func (j *backupJob) end() {
	if j != nil {
		j.cancel()
		j.rounds.Wait()
	}
}

// beforeStop ends the job of `up` with a last backup. It returns how the node can save a further one, or nil.
func (j *backupJob) beforeStop(ctx context.Context) func(context.Context) {
	if j == nil || !j.folder.underUp {
		return nil
	}
	j.end()
	j.save(ctx)
	return j.save
}

func (j *backupJob) isDue(ctx context.Context) bool {
	if j.began.IsZero() {
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	lacks, err := j.operator.CompareBackup(ctx, j.last)
	return err == nil && (lacks.Undone || lacks.Changed && time.Since(j.began) >= backupInterval)
}

// save tries once to take a backup, and to report the folder.
func (j *backupJob) save(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	a, err := j.take(ctx)
	if err != nil {
		return // that is usual, and the next round tries again
	}
	j.last = client.SavedBackup{Manifest: a.ManifestText, Signature: a.Signature}
	j.began = time.UnixMilli(a.Created)
	_ = j.operator.ReportBackupStore(ctx, client.BackupStore{ // the next backup reports again
		ID: "a", Name: siteBackupFolder, MaxAgeSec: 86400, EverySec: uint32(backupInterval.Seconds()), Oldest: a.Positions(), Saved: j.began,
	})
}

// take stores a backup in the folder, and tells the cluster of it.
func (j *backupJob) take(ctx context.Context) (*backup.Archive, error) {
	if j.folder.isAway() {
		return nil, errDiskAway
	}
	stream, err := j.operator.Backup(ctx, full)
	if err != nil {
		return nil, err
	}
	defer stream.Close()
	var file bytes.Buffer
	err = j.folder.store(ctx, "", func(w io.Writer) error {
		_, err := io.Copy(io.MultiWriter(w, &file), stream)
		return err
	})
	if err != nil {
		return nil, err
	}
	a, err := backup.Read(bytes.NewReader(file.Bytes()), nil)
	if err != nil {
		return nil, err
	}
	return a, j.operator.NoteBackup(ctx, client.SavedBackup{Manifest: a.ManifestText, Signature: a.Signature})
}
