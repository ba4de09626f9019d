package securemem

import (
	"strings"
	"testing"
)

// skipIfTaken skips a test that was refused secret pages because other processes of its user, such as other packages' tests, hold
// them. `make test` runs this package alone.
func skipIfTaken(t testing.TB, failure string) {
	t.Helper()
	if strings.Contains(failure, errSecretTaken.Error()) {
		t.Skip(failure)
	}
}

// openTest opens guarded memory, and skips the test if the lock limit is too low. Memory that another
// Memory still holds is no reason to skip, because it should have been closed.
func openTest(t testing.TB, cfg Config) *Memory {
	t.Helper()
	if err := cfg.CheckLock(); err != nil && lockedNow() == 0 {
		t.Skip(err)
	}
	m, err := Open(cfg)
	if err != nil {
		skipIfTaken(t, err.Error())
		t.Fatalf("open: %v", err)
	}
	t.Cleanup(func() {
		if err := m.Close(); err != nil {
			t.Errorf("close: %v", err)
		}
	})
	return m
}

// backends opens guarded memory of each kind in turn.
func backends(t *testing.T, f func(t *testing.T, m *Memory)) {
	for _, cfg := range []Config{
		{Lock: LockRequired, Backend: BackendSecretmem, Limit: 4 << 20},
		{Lock: LockRequired, Backend: BackendMemguard, Limit: 4 << 20},
		{Lock: LockOff, Limit: 4 << 20},
	} {
		t.Run(cfg.Backend+" "+cfg.Lock.String(), func(t *testing.T) {
			if cfg.Backend == BackendSecretmem && !haveSecretmem() {
				t.Skip("the kernel has no memfd_secret")
			}
			f(t, openTest(t, cfg))
		})
	}
}

func haveSecretmem() bool {
	have, _ := probeSecretmem()
	return have
}
