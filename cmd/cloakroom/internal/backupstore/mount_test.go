package backupstore

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"cloakroom/internal/backup"
)

// markedFolder returns logs whose folder has an ID and is in use.
func markedFolder(t *testing.T) *fakeLogs {
	l := newFakeLogs(t)
	found, err := l.at.Identify(t.Context(), nil)
	must(t, errors.Join(err, l.at.Mark(t.Context(), &found)))
	l.at.InUse = true
	return l
}

func (l *fakeLogs) unmount() error {
	path := filepath.Clean(l.at.folder)
	return errors.Join(os.Rename(path, path+".disk"), os.Mkdir(path, 0o700))
}

func TestSavingToAnUnmountedDiskFailsAndLeavesTheMountPointEmpty(t *testing.T) {
	for name, step := range map[string]func(*fakeLogs) error{
		"audit log": func(l *fakeLogs) error {
			l.rotate("n1", 1)
			_, err := l.open().Save(l.Context(), l.AuditRound)
			return err
		},
		"backup": func(l *fakeLogs) error {
			return l.at.For(backup.Header{}).Create(l.Context(), func(io.Writer) error { return nil })
		},
		"deleted ID": func(l *fakeLogs) error { return l.at.Mark(l.Context(), &Identity{ID: "known", Unmarked: true}) },
		"count for receipts": func(l *fakeLogs) error {
			_, err := (&Series{Location: l.at}).Thin(l.Context(), &backup.Archive{})
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			l := markedFolder(t)
			must(t, l.unmount())
			err := step(l)
			if left, _ := os.ReadDir(l.at.folder); !errors.Is(err, ErrNotMounted) || len(left) > 0 {
				t.Errorf("got %v, and the mount point has %v", err, left)
			}
		})
	}
}

func TestUnmountingWhileABackupIsWrittenFailsItAndLeavesNoFile(t *testing.T) {
	for _, failure := range []error{nil, syscall.EXDEV} { // a lazy unmount gives the latter
		l := markedFolder(t)
		err := l.at.For(backup.Header{}).Create(t.Context(), func(io.Writer) error { return errors.Join(l.unmount(), failure) })
		if left, _ := os.ReadDir(l.at.folder); !errors.Is(err, ErrNotMounted) || len(left) > 0 {
			t.Errorf("got %v, and the new folder has %v", err, left)
		}
	}
}

func TestABackupStaysIfTheOtherFilesAreDeletedMeanwhile(t *testing.T) {
	l := markedFolder(t)
	others, err := l.at.store.list(t.Context())
	must(t, err)
	at := l.at.For(backup.Header{})
	must(t, at.Create(t.Context(), func(io.Writer) error { return l.at.store.remove(t.Context(), others[0]) }))
	_, err = os.Stat(at.String())
	must(t, err)
}
