package nodecmd

import (
	"strings"
	"testing"
)

func TestInitAdvisesSystemctlOnlyOutsideAPod(t *testing.T) {
	for host, want := range map[string]bool{"": true, "192.0.2.1": false} {
		t.Setenv("KUBERNETES_SERVICE_HOST", host)
		var out strings.Builder
		err := new(initReport).print(&out, "node.yaml")
		if err != nil || strings.Contains(out.String(), "systemctl") != want {
			t.Errorf("with the API server %q: %v\n%s", host, err, &out)
		}
	}
}
