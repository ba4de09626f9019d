package auditcmd

import (
	"bytes"
	"path/filepath"
	"testing"

	"cloakroom/internal/test/golden"
	"cloakroom/internal/ui/cli"
	"cloakroom/node/audit"
)

// A cluster of release 0.8.0 wrote these files. Its node n4 was drained. Its node n3 died, and the backup job
// returned that log.
func TestTheRemovedLogsOfRelease080Pass(t *testing.T) {
	env := new(cli.Env)
	heads, err := loadHeads(t.Context(), env, nil, "testdata/0.8.0/heads.json")
	if err != nil {
		t.Fatal(err)
	}
	for node, want := range map[string]struct {
		proven, end uint64
		losses      int
	}{
		"n3": {proven: 3, losses: 1},
		"n4": {proven: 4, end: 4},
	} {
		dir := "testdata/0.8.0/audit-removed/" + node
		files, _ := filepath.Glob(dir + "/*")
		report, err := verifyLog(env, files, node, heads)
		if err != nil || verdict(report) != nil || report.Proven != want.proven || len(report.Lost) != want.losses {
			t.Errorf("%s: got %+v, %v, want %+v", node, report, err, want)
		}
		if got := (audit.FileSet{Dir: dir}).End().Seq; got != want.end {
			t.Errorf("%s: audit-end is entry %d, want %d", node, got, want.end)
		}
	}
}

// A cluster of release 0.9.0 wrote these files. audit.keep has deleted the start of n1's log, and n4 was drained.
// Its node n3 died, the backup job returned three of five entries, and the auditor accepted the loss of the others.
func TestTheRemovedLogsOfRelease090Pass(t *testing.T) {
	const path = "testdata/0.9.0/heads.json"
	env := new(cli.Env)
	heads, err := loadHeads(t.Context(), env, nil, path)
	if err != nil {
		t.Fatal(err)
	}
	var printed bytes.Buffer
	if err := cli.PrintJSON(&printed, heads); err != nil || !bytes.Equal(printed.Bytes(), golden.Read(t, path)) {
		t.Errorf("%s is printed as %s, %v", path, &printed, err)
	}
	for node, want := range map[string]struct {
		proven   uint64
		accepted int
	}{
		"n3": {accepted: 1}, // its head is lost, and the backups prove nothing
		"n4": {proven: 4},
	} {
		files, _ := filepath.Glob("testdata/0.9.0/audit-removed/" + node + "/*")
		report, err := verifyLog(env, files, node, heads)
		if err != nil || verdict(report) != nil || report.Proven != want.proven || len(report.Accepted) != want.accepted {
			t.Errorf("%s: got %+v, %v, want %+v", node, report, err, want)
		}
	}
}

// A node of release 0.10.0 wrote these files. Entries 5 and 6 were deleted, and the auditor accepted that loss. It
// covers the entries that the hole leaves unproven too.
func TestTheAcceptedLossOfRelease0100CoversItsRange(t *testing.T) {
	const dir = "testdata/0.10.0/"
	env := new(cli.Env)
	heads, err := loadHeads(t.Context(), env, nil, dir+"heads.json")
	if err != nil {
		t.Fatal(err)
	}
	report, err := verifyLog(env, []string{dir + "audit.log.1", dir + "audit.log"}, "n1", heads)
	if err != nil || verdict(report) != nil || len(report.Accepted) != 1 {
		t.Fatalf("got %+v, %v, want one accepted loss", report, err)
	}
	if loss := report.Accepted[0].Loss; loss.First != 1 || loss.Last != 7 {
		t.Errorf("got %v, want the entries 1 to 7", loss)
	}
}
