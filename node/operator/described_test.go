package operator

import (
	"os"
	"slices"
	"strings"
	"testing"
)

// TestEveryCallIsDescribed checks that docs/reference/operator-api.md lists every call and the action
// that it needs.
func TestEveryCallIsDescribed(t *testing.T) {
	text, err := os.ReadFile("../../docs/reference/operator-api.md")
	if err != nil {
		t.Fatal(err)
	}
	described := map[string]string{}
	for line := range strings.Lines(string(text)) {
		cells := strings.Split(line, "|")
		if len(cells) > 3 && strings.HasPrefix(cells[1], " `") {
			described[strings.Trim(cells[1], " `")] = strings.TrimSpace(cells[2])
		}
	}
	routes := slices.Concat(healthRoutes[:], callerRoutes[:], keyRoutes[:], sealRoutes[:], memberRoutes[:], rotationRoutes[:], rekeyRoutes[:], joinRoutes[:], moveRoutes[:], rightsRoutes[:], principalListRoutes[:], budgetRoutes[:], grantRoutes[:], tokenRoutes[:], approvalRoutes[:], domainRoutes[:], trailRoutes[:], logRoutes[:], canaryRoutes[:], settingRoutes[:], recoveryRoutes[:], reinstateRoutes[:])
	for _, r := range append(routes, backupRoutes[:]...) {
		needs, there := described[r.method+" "+r.path]
		var actions []string
		for _, action := range r.any {
			actions = append(actions, string(action))
		}
		if r.anyToken {
			actions = []string{"any token"}
		}
		if want := strings.Join(actions, ", "); !there || !strings.HasPrefix(needs, want) || want == "" && needs != "" {
			t.Errorf("%s %s: described %v, needs %q, want %q", r.method, r.path, there, needs, want)
		}
		delete(described, r.method+" "+r.path)
	}
	for call := range described {
		t.Errorf("%s is described and not there", call)
	}
}
