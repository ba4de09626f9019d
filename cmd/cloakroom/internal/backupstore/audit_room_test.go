package backupstore

import "testing"

// A cancelled drain leaves a plain copy of the start of a file. That copy can have more bytes than the whole file
// has once it is compressed, so the pieces seemed to be replaceable.
func TestMakingRoomKeepsACompressedFileOfWhichNodesHaveOnlyTheStart(t *testing.T) {
	l := newFakeLogs(t)
	l.rotate("n2", 1)
	l.grow(500)
	copied := l.Files[0]
	copied.Node = "n1"
	copied.Removed = "n2"

	compressed := copied.Handle + "z"
	l.Files[0].Handle = compressed
	l.grow(200)
	l.save()

	l.Files[0] = copied // n2 is lost
	if only := l.save(); len(only) != 1 {
		t.Fatalf("only the folder has the logs of %v, want n2", only)
	}
	l.open().MakeRoom(t.Context(), l.AuditFileList)
	if got, want := l.stored(compressed, 0), l.text[compressed]; got != want {
		t.Errorf("the folder has %d bytes of the compressed file, want %d", len(got), len(want))
	}
	if got := l.stored(copied.Handle, 0); got != "" {
		t.Errorf("the folder still has %d bytes of the copy, which n1 can give again", len(got))
	}
}
