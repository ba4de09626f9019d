package securemem

import (
	"errors"
	"strings"
	"testing"
)

// Each of several nodes may lock only its share. The error must not call that share the limit.
func TestTheLockLimitErrorNamesEachNodesShareIfThereAreSeveral(t *testing.T) {
	alone, one := newLimitError(1<<20, 2<<20, 1, "keys", "").Error(), newLimitError(1<<20, 2<<20, 3, "keys", "").Error()
	if strings.Contains(alone, "node") {
		t.Error(alone)
	}
	if !strings.Contains(one, "leaves 1024 KiB for each of 3 nodes to lock, keys of one of them need 2048 KiB") {
		t.Error(one)
	}
}

// The limit that an error names is enough.
func TestTheLockLimitThatTheErrorRecommendsIsEnough(t *testing.T) {
	for _, share := range []int{1, 3, 5, maxShare} {
		for _, limit := range []int64{1 << 20, 64 << 20, defaultLimit} {
			for _, lock := range []LockMode{LockAuto, LockRequired} {
				for _, have := range []int64{0, 64 << 10, 512 << 10, 8 << 20, 80 << 20} {
					cfg := Config{Lock: lock, Limit: limit, Share: share}
					_, err := planWith(cfg, have/int64(share))
					var short *limitError
					if !errors.As(err, &short) {
						continue
					}
					if _, err := planWith(cfg, short.enough<<10/int64(share)); err != nil {
						t.Errorf("%v, arena of %d bytes, %d nodes, %d lockable: after ulimit -l %d: %v", lock, limit, share, have, short.enough, err)
					}
				}
			}
		}
	}
}

func TestLockableRecordsReturnsTheHighestLimitThatCanBeLocked(t *testing.T) {
	for _, lockable := range []int64{200 << 20, 1 << 30, 5<<30 + 12345} {
		limit := lockableRecords(lockable)
		if _, err := planWith(Config{Lock: LockRequired, Limit: limit, Share: 1}, lockable); err != nil {
			t.Errorf("%d of %d bytes: %v", limit, lockable, err)
		}
		if _, err := planWith(Config{Lock: LockRequired, Limit: limit + 1, Share: 1}, lockable); err == nil {
			t.Errorf("more than %d of %d bytes can be locked", limit, lockable)
		}
	}
	if limit := lockableRecords(usualLimit); limit != 0 {
		t.Errorf("an ordinary user can lock %d bytes of records", limit)
	}
}
