package daemon

import (
	"context"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
)

// For a missing folder, the warning is about the disk on which it will be created.
func TestLowDiskWarningChecksTheNearestExistingFolderFor256MiB(t *testing.T) {
	dir := t.TempDir()
	for _, free := range []uint64{0, 255 << 20, 256 << 20, 1 << 40} {
		looked := ""
		text := lowDiskWarning(filepath.Join(dir, "not", "there"), func(folder string) (uint64, error) { looked = folder; return free, nil })
		if warns := strings.Contains(text, "are free in "+dir+":"); looked != dir || warns != (free < 256<<20) {
			t.Errorf("%d free: %q, looked at %s", free, text, looked)
		}
	}
}

func TestWarningOfANameThatDoesNotResolve(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lookup := func(ctx context.Context, host string) ([]string, error) {
			if host != "n3" {
				<-ctx.Done()
			}
			return nil, ctx.Err()
		}
		for address, warns := range map[string]bool{"n3:8202": false, "n33:8202": true, "[::1]:8202": false, "": false} {
			if text := unresolvedHostWarning(t.Context(), address, lookup); (text != "") != warns {
				t.Errorf("%s: %q", address, text)
			}
		}
	})
}
