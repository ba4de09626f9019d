//go:build linux

package securemem

import (
	"fmt"
	"os"
	"strings"
	"testing"
)

// Releasing memory must not touch it first. Wiping 64 MiB of untouched pages used to block all other
// goroutines for up to a second.
func TestUnmappingRegionsDoesNotGrowTheProcess(t *testing.T) {
	m := openTest(t, Config{Lock: LockOff, Limit: 4 * regionBytes, Share: maxShare})
	s := m.Arena().NewSlab("test")
	var refs []Ref
	for regions := 1; regions < 3; {
		ref, _ := mustAlloc(t, s, MaxCell)
		refs = append(refs, ref)
		m.Arena().mu.Lock()
		regions = len(m.Arena().regions)
		m.Arena().mu.Unlock()
	}
	for _, ref := range refs[2:] {
		s.Free(ref)
	}
	grown := peak(t, func() {
		s.Free(refs[1]) // by now at the latest, a spare region is released
		if err := m.Close(); err != nil {
			t.Fatal(err)
		}
	})
	if grown > regionBytes/4 {
		t.Errorf("the process grew by %d bytes", grown)
	}
}

// peak returns by how many bytes the resident memory of the process grew at most
// while do ran.
func peak(t *testing.T, do func()) int {
	t.Helper()
	if err := os.WriteFile("/proc/self/clear_refs", []byte("5"), 0); err != nil {
		t.Skip("the kernel doesn't measure anew how much memory a process has: ", err)
	}
	resident := func(name string) (kb int) {
		status, err := os.ReadFile("/proc/self/status")
		if err != nil {
			t.Fatal(err)
		}
		_, rest, _ := strings.Cut(string(status), name+":")
		if _, err := fmt.Sscan(rest, &kb); err != nil {
			t.Fatalf("read %s: %v", name, err)
		}
		return kb
	}
	before := resident("VmRSS")
	do()
	return (resident("VmHWM") - before) << 10
}
