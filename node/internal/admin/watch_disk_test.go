package admin

import (
	"log/slog"
	"strings"
	"testing"

	"cloakroom/cluster/wal"
)

// A nearly full disk is logged once, not once for each replica on it.
func TestANearlyFullDiskIsLoggedOnceAndSoIsItsRecovery(t *testing.T) {
	var text strings.Builder
	log, low := slog.New(slog.NewTextHandler(&text, nil)), false
	for _, free := range []uint64{wal.DefaultFloor, wal.DefaultFloor - 1, 5 << 20, wal.DefaultFloor, wal.DefaultFloor} {
		low = logDiskSpace(log, "/data", free, low)
	}
	if lines := strings.Split(strings.TrimSpace(text.String()), "\n"); len(lines) != 2 ||
		!strings.Contains(lines[0], "level=ERROR") || !strings.Contains(lines[0], "free_mib=255") || !strings.Contains(lines[1], "has room again") {
		t.Errorf("got %s", text.String())
	}
}
