package main

import (
	"strings"
	"testing"

	"cloakroom/node/audit"
)

func TestALogWithOneTornLinePasses(t *testing.T) {
	var out strings.Builder
	printAuditReportText(&out, audit.Report{Entries: 27, Proven: 26, Torn: 1})
	wantParts(t, out.String(), "1 line was", "\npassed: ")
}
