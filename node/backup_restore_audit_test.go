package node_test

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"cloakroom/internal/sysapi"
	"cloakroom/node"
	"cloakroom/node/internal/audittrail"
)

func TestARestoreDropsASavedAuditFileOnlyIfItsEntriesHaveSurvived(t *testing.T) {
	if testing.Short() {
		t.Skip("three restores take long")
	}
	bubble(t, func(t *testing.T) {
		l := newCluster(t, options{disk: "continuous", config: withAuditFile(t)})
		contents := func() []byte { return must[[]byte](t)(os.ReadFile(l.cfg.AuditFile)) }
		d := l.deposit(ada)
		short := contents()
		l.callByID("GET", d, "", "Cloakroom-Actor", "late").want(t, 200, "")
		saved := takeBackup(t, l.node, sysapi.BackupOrder{Audit: true})
		l.deposit(ada)
		whole := contents()
		for name, test := range map[string]struct {
			survivor []byte
			kept     bool
		}{
			"whole":             {whole, false},
			"older":             {short, true},
			"longer and edited": {bytes.Replace(whole, []byte(`"people":["`), []byte(`"persons":["`), 1), true},
		} {
			path := filepath.Join(t.TempDir(), "audit.log")
			l.must(os.WriteFile(path, test.survivor, 0o600))
			r := l.prepareRestore(saved)
			r.reconfigure(r.first, func(cfg *node.Config) { cfg.AuditFile = path })
			r.giveShares(r.startSealed()).waitReady()
			if _, err := os.Stat(audittrail.RemovedDir(path, "n1")); (err == nil) != test.kept {
				t.Errorf("%s: looking for the restored copy gives %v", name, err)
			}
			got := r.node.Trail().History(t.Context(), idOf(t, d.ID), sysapi.ReadersQuery{To: time.Now().Add(time.Hour)})
			if !slices.ContainsFunc(got.Reads, func(r sysapi.Reading) bool { return r.Actor == "late" }) {
				t.Errorf("%s: the query lacks a saved read: %+v", name, got.Reads)
			}
			r.accept().wantOutcomes()
			r.close()
		}
	})
}

func TestBothCopiesOfAnOlderLogSurviveASecondRestore(t *testing.T) {
	if testing.Short() {
		t.Skip("two restores take long")
	}
	bubble(t, func(t *testing.T) {
		l := newCluster(t, options{disk: "continuous", config: withAuditFile(t)})
		d := l.deposit(ada)
		path := l.cfg.AuditFile
		older := must[[]byte](t)(os.ReadFile(path))
		l.callByID("GET", d, "", "Cloakroom-Actor", "first").want(t, 200, "")
		saved := takeBackup(t, l.node, sysapi.BackupOrder{Audit: true})
		l.close()
		l.must(os.WriteFile(path, older, 0o600))

		cfg := restoreConfig(filepath.Join(t.TempDir(), "n1"), saved)
		cfg.Name = "n1" // so both copies have one folder in the next backup
		_, err := node.PrepareRestore(cfg)
		l.must(err)
		l.configs["n1"] = with(folderConfig(t, "n1", cfg.Folder), func(cfg *node.Config) { cfg.AuditFile = path })
		l.giveShares(l.startSealed()).waitReady()
		l.accept().callByID("GET", d, "", "Cloakroom-Actor", "second").want(t, 200, "")

		r := l.restore(takeBackup(t, l.node, sysapi.BackupOrder{Audit: true}))
		got := r.node.Trail().History(t.Context(), idOf(t, d.ID), sysapi.ReadersQuery{})
		for _, actor := range []string{"first", "second"} {
			if !slices.ContainsFunc(got.Reads, func(r sysapi.Reading) bool { return r.Actor == actor }) {
				t.Errorf("the query lacks the read by %s: %+v", actor, got.Reads)
			}
		}
	})
}
