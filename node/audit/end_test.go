package audit_test

import (
	"bytes"
	"errors"
	"testing"

	"cloakroom/node/audit"
)

func TestALogThatHasEndedDeniesEveryRequestUntilItResumes(t *testing.T) {
	f := &faultyFile{free: -1}
	log := open(t, f, audit.Config{OnFailure: audit.Count})
	bounded := func() error {
		_, err := log.WriteBounded(t.Context(), "", &audit.Entry{Action: "unseal", Outcome: "ok"})
		return err
	}
	for range 12 { // the last two are only counted
		if err := bounded(); err != nil {
			t.Fatal(err)
		}
	}
	log.End()
	log.End()
	write(t, log, audit.ErrEnded)
	if err := bounded(); !errors.Is(err, audit.ErrEnded) {
		t.Errorf("WriteBounded = %v", err)
	}
	if trouble := log.Trouble(); trouble != "" || log.Denies() {
		t.Errorf("the end counts as a failure of the file: %q", trouble)
	}
	log.Resume()
	write(t, log, nil)
	closeLog(t, log)

	lines := bytes.Split(bytes.TrimSpace(f.bytes), []byte("\n"))
	if len(lines) != 13 || !bytes.Contains(lines[10], []byte(`"times":2`)) || !bytes.Contains(lines[11], []byte(audit.ActionEnd)) {
		t.Errorf("want ten lines, their count, the end, and one more:\n%s", f.bytes)
	}
}
