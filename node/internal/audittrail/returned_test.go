package audittrail

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"cloakroom/node/audit"
)

// A query would report an empty folder as a gap.
func TestACanceledCopyOfASavedLogLeavesNoEmptyFolder(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	files := audit.FileSet{Dir: filepath.Join(t.TempDir(), "n1")}

	if _, err := extendCopy(ctx, files, "a", 0, []byte("{}\n")); !errors.Is(err, context.Canceled) {
		t.Errorf("got %v, want the error of the context", err)
	}
	if _, err := os.Stat(files.Dir); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("stat folder: got %v, want that it does not exist", err)
	}
}
