package upcmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"cloakroom/cmd/cloakroom/internal/backupcmd"
	"cloakroom/cmd/cloakroom/internal/backupstore"
	"cloakroom/internal/backup"
	"cloakroom/internal/nodefile"
	"cloakroom/internal/ui/cli"
	"cloakroom/node"
)

// memoryOnlyConfig is what --memory-only adds to the configuration file of a new node.
const memoryOnlyConfig = "recovery: { mode: none }\n"

// checkMemoryOnly refuses --memory-only for a node whose configuration keeps people on disk.
func checkMemoryOnly(folder *upFolder) error {
	text, err := nodefile.ReadText(folder.Config())
	if err != nil {
		return err
	}
	file, err := nodefile.Parse(folder.Config(), text)
	if err != nil || file.Recovery.Mode == "none" {
		return err
	}
	return cli.Usagef("--memory-only: the node in %s keeps people on its disk, and that cannot be changed: "+
		"found another in a new folder, and move the people with `export` and `import`", folder.dir)
}

// backupLoader finds the backup with which a node of --memory-only starts.
type backupLoader struct {
	settings    *settings
	savedBefore bool               // the previous run had not turned backups off
	loaded      *backupstore.Found // the backup with which this run has started
}

// find implements [node.Config.FindBackup].
func (l *backupLoader) find(ctx context.Context, q node.BackupQuery) (*node.StoredBackup, error) {
	s := l.settings
	newest, err := backupstore.NewestWithPeople(ctx, s.BackupTo, q.Fingerprint)
	if err == nil || errors.Is(err, backupstore.ErrNoBackup) {
		for _, name := range s.Left { // this start may be the first with another --backup-to
			other, failed := backupstore.NewestWithPeople(ctx, name, q.Fingerprint)
			if failed == nil && (newest == nil || backup.NewestFirst(other.Archive, newest.Archive) < 0) {
				newest = other
			}
		}
	}
	expected := q.Saved && l.savedBefore
	switch {
	case newest != nil:
		l.loaded = newest
		open := func() (io.ReadSeekCloser, error) { return newest.Open(context.WithoutCancel(ctx)) }
		return &node.StoredBackup{Name: newest.String(), Open: open}, nil
	case !expected && errors.Is(err, backupstore.ErrNoBackup):
		return nil, nil
	}
	return nil, fmt.Errorf("load the people: %s. If the disk of the backups is not mounted, mount it. "+
		"If they are lost for good, start once with --backup-to none, and so without people", cli.ErrorText(err))
}

// expireReloaded lets the backups from before this start be deleted at their maximum age. Otherwise they would
// stay for good, like those from before any loss.
func (l *backupLoader) expireReloaded(ctx context.Context, env *cli.Env) {
	if l.loaded == nil {
		return
	}
	if err := l.loaded.ExpireHistory(ctx); err != nil {
		backupcmd.Warner(env)("the backups from before this start will not be deleted: " + cli.ErrorText(err))
	}
}

// stop ends the backups at an orderly stop. The only node of a memory-only cluster refuses callers first, and
// notes if its last backup has every write. The next start then has no loss.
func (j *backupJob) stop(n *node.Node) error {
	s := j.settings
	if !s.MemoryOnly || !j.isSaving() || !n.MemoryOnly() || !n.OnlyMember() {
		j.children.Wait()
		return nil
	}
	err := n.Shut()
	j.children.Wait()
	if n.CurrentBackup() == "" { // a write was in progress when the child got the signal
		j.saveOnce()
	}
	if err != nil {
		return err
	}
	s.CompleteBackup = n.CurrentBackup()
	if s.CompleteBackup == "" {
		return errors.New("the writes since the last backup are lost, because this node kept them only in memory")
	}
	_ = s.save() // without the note, the next start reports a loss
	return nil
}

// memoryNotice says what the stop of a memory-only node loses, or what the last one has lost.
type memoryNotice struct {
	New, OnlyMember, Loss bool
	Loaded                *backupstore.Found // nil unless this run has started with a backup
}

// text returns the paragraphs for the banner.
func (m *memoryNotice) text(s *settings, acceptCommand string) (text string) {
	switch {
	case m.Loaded != nil:
		a := m.Loaded.Archive
		text = fmt.Sprintf("The people were loaded from the backup of %s, which has %d. Those erased since then stay erased.\n",
			time.UnixMilli(a.Created).UTC().Format(time.RFC3339), a.Subjects)
	case m.Loss && m.OnlyMember && !m.New:
		text = "THIS NODE HAS STARTED WITHOUT PEOPLE, because it keeps them only in memory.\n"
	case !m.OnlyMember:
		text = "People are only in memory. If all nodes stop, everybody is lost until you restore a backup from before that.\n"
	case s.savesBackups():
		text = "People are only in memory, and in the backups. The next start loads the newest backup, so a crash\n" +
			"or a power cut loses the writes since then. Ctrl-C and SIGTERM save a last backup first.\n"
	default:
		text = "People are only in memory, so ANY STOP LOSES EVERYBODY. With --backup-to, a start loads the newest backup.\n"
	}
	if m.Loss {
		text += "WRITES MAY BE LOST. Until you accept that, `health` fails, and unknown pseudonyms, unknown logins and new\n" +
			"unique values get 503. docs/start/memory-only.md says what to do first. Then run:\n\n    " + acceptCommand + "\n"
	}
	return text
}
