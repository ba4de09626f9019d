package audit_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"cloakroom/node/audit"
)

// writeRotating is one run of a node that records twenty requests.
func writeRotating(t *testing.T, path string, keep int) {
	t.Helper()
	file, head, err := audit.OpenRotating(path, audit.Rotation{MaxBytes: 1000, Keep: keep})
	if err != nil {
		t.Fatal(err)
	}
	log, err := audit.New(audit.Config{File: file, After: head, Deadline: time.Hour})
	if err != nil {
		t.Fatal(err)
	}
	for range 20 {
		if err := log.Write(t.Context(), &audit.Entry{Principal: "app", Action: "resolve", Outcome: "ok"}); err != nil {
			t.Error(err)
		}
	}
	if err := log.Close(); err != nil {
		t.Fatal(err)
	}
}

func TestRotationKeepsTheChainAndTheNewestFiles(t *testing.T) {
	for _, keep := range []int{0, 2} {
		path := filepath.Join(t.TempDir(), "audit.log")
		if err := os.WriteFile(path+".1", []byte("of logrotate"), 0o600); err != nil {
			t.Fatal(err)
		}
		writeRotating(t, path, keep)
		if err := os.Rename(path, path+".000000099"); err != nil { // a crash during a rotation
			t.Fatal(err)
		}
		writeRotating(t, path, keep)

		files, _ := filepath.Glob(path + ".0*")
		check := audit.NewCheck(nil)
		for _, file := range append(files, path) {
			text := content(t, file)
			if err := check.Read(strings.NewReader(text)); err != nil || len(text) > 1000 {
				t.Errorf("%s: %d bytes, %v", file, len(text), err)
			}
		}
		r := check.Report()
		if len(r.Faults) > 0 || r.Last.Seq != 40 || keep == 0 && r.Entries != 40 || keep > 0 && len(files) != keep {
			t.Errorf("keep %d: %d files, %+v", keep, len(files), r)
		}
		if content(t, path+".1") != "of logrotate" {
			t.Error("a foreign file was changed")
		}
	}
}
