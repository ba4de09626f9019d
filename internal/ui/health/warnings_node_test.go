package health

import (
	"slices"
	"testing"

	"cloakroom/internal/healthcode"
	"cloakroom/internal/sysapi"
)

func TestNodeWarningsAreReportedWithoutMakingTheClusterUnhealthy(t *testing.T) {
	var c Cluster
	c.Nodes = []sysapi.NodeStatus{{Name: "n2", Condition: sysapi.Condition{Warnings: []sysapi.Warning{{Kind: healthcode.Certificate.String(), Text: "it ends", Action: "renew it"}}}}}
	r := newReport("n1")
	if c.addWarnings(&r); !r.Well || !slices.Contains(r.Warnings, Finding{"certificate", "n2", "it ends", "renew it", false}) {
		t.Errorf("%+v", r)
	}
}
