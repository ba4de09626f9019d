package auditcmd

import (
	"strings"
	"testing"

	"cloakroom/node/audit"
)

func TestALogWithOneTornLinePasses(t *testing.T) {
	var out strings.Builder
	printAuditReportText(&out, audit.Report{Entries: 27, Proven: 26, Torn: 1, Ignored: []uint64{9}})
	wantParts(t, out.String(), "line 9 is no entry", "\npassed: ")
}

func wantParts(t *testing.T, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			t.Errorf("no %q in:\n%s", part, text)
		}
	}
}
