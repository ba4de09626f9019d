package backups

import (
	"errors"
	"os"
	"syscall"
	"testing"

	"cloakroom/cluster/disk"
	"cloakroom/internal/backup"
)

func TestAPieceWhoseReadingFailsIsNotCopied(t *testing.T) {
	piece := backup.StoredPiece{
		Piece: backup.Piece{Node: "n1", File: "a", To: 8},
		Read:  func() ([]byte, error) { return []byte("half"), syscall.EIO },
	}
	order := Order{FS: disk.OS(), Pieces: []backup.StoredPiece{piece}}
	set := &Set{Set: &backup.Set{People: &backup.Archive{}}}
	dir := t.TempDir()

	if err := order.copyPieces(set, dir); !errors.Is(err, syscall.EIO) {
		t.Errorf("got %v, want the error of the read", err)
	}
	if files, err := os.ReadDir(dir); err != nil || len(files) > 0 {
		t.Errorf("got the files %v and the error %v, want an empty folder", files, err)
	}
}
