// Package securememtest gives tests guarded memory that is not locked. Many tests
// run in parallel on machines that can lock only 8 MiB or 64 KiB, so only the
// tests of locking lock anything.
package securememtest

import (
	"testing"

	"cloakroom/securemem"
)

// Open returns unlocked memory that is closed when the test ends.
func Open(t testing.TB) *securemem.Memory {
	t.Helper()
	return open(t, securemem.Config{Lock: securemem.LockOff, Limit: 1 << 20})
}

// Secret returns memory whose keys and buffers root cannot read. If such memory is unavailable, it
// skips the test with the reason.
func Secret(t testing.TB) *securemem.Memory {
	t.Helper()
	cfg := securemem.Config{Limit: 1 << 20}
	if err := cfg.CheckLock(); err != nil {
		t.Skip(err)
	}
	mem := open(t, cfg)
	if backend := mem.Status().Backend; backend != securemem.BackendSecretmem {
		t.Skipf("got backend %s: the kernel has no secret pages, or other processes of this user hold them", backend)
	}
	return mem
}

func open(t testing.TB, cfg securemem.Config) *securemem.Memory {
	t.Helper()
	mem, err := securemem.Open(cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { mem.Close() })
	return mem
}
