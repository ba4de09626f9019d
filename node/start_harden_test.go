package node

import (
	"strings"
	"testing"

	"cloakroom/securemem"
)

func TestRequiredMemoryLockErrorNamesEveryUnmetHardeningCheck(t *testing.T) {
	checks := []securemem.Check{{Name: "dumpable", OK: true}, {Name: "self_read"}, {Name: "ptrace_scope"}, {Name: "swap"}}
	if err := unmetChecks(checks[:1]); err != nil {
		t.Error(err)
	}
	for _, want := range []string{"memory.lock: required", "secretmem.enable=1", "ptrace_scope=3", "swapoff"} {
		if err := unmetChecks(checks); !strings.Contains(err.Error(), want) {
			t.Errorf("%v lacks %q", err, want)
		}
	}
}
