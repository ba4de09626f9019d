//go:build linux

package securemem

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"strings"
	"testing"
)

// On kernels that count secret pages when they are touched, a node died of SIGBUS when a request
// reached a page above the limit. As root, its pool alone exceeded the limit.
func TestEveryPageThatWasMappedCanBeUsed(t *testing.T) {
	if secretLimit() == math.MaxInt64 {
		t.Skip("this kernel counts secret pages when they are mapped, or there is no limit")
	}
	runChild(t, "all secret pages", false)
}

func childAllSecretPages() error {
	if err := withLimit(usualLimit); err != nil {
		return err
	}
	var log bytes.Buffer
	var last *Memory
	for range 4 { // three fit
		m, err := Open(Config{Logger: slog.New(slog.NewTextHandler(&log, nil))})
		if err != nil {
			return fmt.Errorf("memory.lock auto does not make do: %.60s", err) // truncated, so that skipIfTaken does not match it
		}
		for reg := range m.regions {
			if reg.purpose != purposeArena {
				clear(reg.mem.bytes())
			}
		}
		if last = m; m.backend != BackendSecretmem {
			break
		}
	}
	if last.Status().Backend != BackendMemguard || !strings.Contains(log.String(), "root can read") {
		return fmt.Errorf("beyond the limit: backend %s, or no warning", last.backend)
	}
	if err := last.Close(); err != nil {
		return err
	}
	for range 4 { // others may have given some back
		if _, err := Open(Config{Lock: LockRequired, Limit: chunkBytes}); errors.Is(err, errSecretTaken) {
			return nil
		}
	}
	return errors.New("memory.lock required makes do without secret pages")
}
