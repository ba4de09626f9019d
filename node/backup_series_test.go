package node_test

import (
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"cloakroom/client"
	"cloakroom/internal/backup"
	"cloakroom/internal/sysapi"
	"cloakroom/node"
)

func (l *testCluster) reportStore(oldest saved, unbounded bool) {
	l.must(l.node.Backups().ReportStore(l.t.Context(), sysapi.BackupStore{ID: "a", Name: "/backups/", MaxAgeSec: 86400, EverySec: 2, Oldest: oldest.Positions(), Unbounded: unbounded}))
}

func TestOnlyAChangeMakesABackupDue(t *testing.T) {
	bubble(t, func(t *testing.T) {
		const advice = "take one with `cloakroom backup save`; if `up`"
		l := newCluster(t, options{disk: "continuous"})
		ada := l.deposit(withName("Ada"))
		var last saved
		save := func() { last = takeBackup(t, l.node, full) }
		changed := func() bool {
			got, err := l.node.Backups().Compare(sysapi.SavedBackup{Manifest: last.ManifestText, Signature: last.Signature})
			l.must(err)
			return got.Changed
		}
		l.reportStore(saved{Archive: new(backup.Archive)}, false)
		follow(t, l.node, "take one with `cloakroom backup save`; if `up`", save)
		l.reportStore(last, false)
		l.callByID("GET", ada, "").want(t, 200, "")
		<-time.After(15 * time.Second)
		if changed() || advises(t, l.node, advice) {
			t.Error("an idle cluster wants a backup")
		}
		for _, c := range []struct {
			change     func()
			overwrites uint64
		}{
			{func() { l.callByID("PATCH", ada, withName("Eve")).want(t, 200, "") }, 1},
			{func() { l.deposit(withName("Grace")) }, 0},
			{func() { l.must(l.node.SetForgetSeconds(t.Context(), 3600)) }, 0},
		} {
			before := last
			c.change()
			if !changed() {
				t.Error("a change was not seen")
			}
			follow(t, l.node, advice, func() {
				if !l.node.DirectoryView().Backup.Overdue {
					t.Error("a restart would end the warning")
				}
				save()
			})
			if got := last.ChangesSince(before.Archive); got != c.overwrites {
				t.Errorf("got %d overwrites, want %d", got, c.overwrites)
			}
		}
	})
}

func TestTheFilesReceiptSaysWhetherABackupMayStillHoldTheErasedPerson(t *testing.T) {
	bubble(t, func(t *testing.T) {
		l := newCluster(t, options{disk: "continuous"})
		l.must(l.node.SetForgetSeconds(t.Context(), 2))
		ada := l.deposit(withName("Ada"))
		with := takeBackup(t, l.node, full)
		deleted := l.callByID("DELETE", ada, "").want(t, 200, "")
		without := takeBackup(t, l.node, full)
		keys, err := client.ParseReceiptKeys([]byte(l.call("GET", "/v1/keys", "").body))
		l.must(err)
		await(t, "the files are replaced", func() bool {
			l.deposit(withName("Grace")) // without writes, the shard would take a minute
			<-time.After(time.Second)
			return l.callSubject("GET", ada, "/receipt", "").status == 200
		})
		want := func(backups string, after time.Duration) {
			t.Helper()
			got, err := keys.Verify([]byte(l.callSubject("GET", ada, "/receipt", "").want(t, 200, "").body))
			if err != nil || got.Backups != backups || max(0, got.BackupsUntil.Sub(got.Erased)) != after {
				t.Errorf("got %+v and %v, want %q for %v", got, err, backups, after)
			}
		}
		want("", 0)
		l.reportStore(with, false)
		want("may be in a reported backup", 48*time.Hour)
		l.reportStore(with, true)
		want("may be in a reported backup", 0)
		l.reportStore(without, true)
		want("gone from the reported backups", 0)
		if again := l.callByID("DELETE", ada, ""); string(again.body) != string(deleted.body) {
			t.Errorf("the receipt of DELETE has changed to %s", again.body)
		}
		wantError(t, l.node.Backups().ReportStore(t.Context(), sysapi.BackupStore{Name: "/other/"}), "/backups/")
		l.must(l.node.Backups().ReportStore(t.Context(), sysapi.BackupStore{Name: "/backups/"}))
		want("", 0)
	})
}

func TestAdviceOnAnAuditLogNearItsLimit(t *testing.T) {
	bubble(t, func(t *testing.T) {
		file := filepath.Join(t.TempDir(), "audit.log")
		l := newCluster(t, options{disk: "continuous", config: func(cfg *node.Config) { cfg.AuditFile, cfg.AuditMaxSize, cfg.AuditKeep = file, 4000, 4 }})
		await(t, "three files are full", func() bool {
			l.deposit(withName("Ada"))
			_, err := os.Stat(file + ".000000003")
			return err == nil
		})
		follow(t, l.node, "give it more room, or copy its oldest files elsewhere and let audit.keep delete them", func() {
			await(t, "the first file is trimmed", func() bool {
				l.deposit(withName("Ada"))
				_, err := os.Stat(file + ".000000001")
				return errors.Is(err, os.ErrNotExist)
			})
		})
		var status sysapi.BackupStatus
		text, err := l.node.Operators().FullStatus(t.Context())
		l.must(errors.Join(err, json.Unmarshal(text, &status)))
		if status.AuditFrom.IsZero() {
			t.Error("the status does not say that the log has lost its start")
		}
	})
}

func TestComparingWithABackupReportsAnErasureCanceledAtAnotherNode(t *testing.T) {
	if testing.Short() {
		t.Skip("three nodes on disk take long")
	}
	bubble(t, func(t *testing.T) {
		b := startRevertCluster(t, 3)
		ada := b.person("a")
		var last saved
		undone := func() bool {
			got, err := b.node.Backups().Compare(sysapi.SavedBackup{Manifest: last.ManifestText, Signature: last.Signature})
			b.must(err)
			return got.Undone
		}
		last = takeBackup(t, b.node, full)
		b.scheduleErasure(ada)
		if undone() {
			t.Error("a scheduled erasure counts as an undo")
		}
		b.nodes["n3"].callSubject("POST", ada, "/erasure/cancel", "").want(t, 200, "")
		await(t, "n1 knows of the cancellation", undone)
		last = takeBackup(t, b.node, full)
		b.person("b")
		if undone() {
			t.Error("an undo that was saved still counts")
		}
	})
}

func TestAdviceOnAFolderThatNobodySavesTo(t *testing.T) {
	bubble(t, func(t *testing.T) {
		l := newCluster(t, options{disk: "continuous"})
		report := func(store sysapi.BackupStore) { l.must(l.node.Backups().ReportStore(t.Context(), store)) }
		report(sysapi.BackupStore{ID: "a", Name: "/weekly/", Saved: time.Now().Add(-8 * 24 * time.Hour)})
		if advises(t, l.node, "start the job") {
			t.Error("a weekly timer counts as stopped")
		}
		report(sysapi.BackupStore{ID: "b", Name: "/loop/", MaxAgeSec: 86400, EverySec: 240, Saved: time.Now().Add(-27 * time.Hour)})
		follow(t, l.node, "start the job that saves there", func() { report(sysapi.BackupStore{Name: "/loop/"}) })
	})
}
