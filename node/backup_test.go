package node_test

import (
	"bytes"
	"errors"
	"flag"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"cloakroom"
	"cloakroom/cluster/disk/disktest"
	"cloakroom/internal/backup"
	"cloakroom/internal/sysapi"
	"cloakroom/node"
)

var writeGoldenBackup = flag.Bool("backup.golden", false, "write the golden file of the current format of backups")

var (
	full          = sysapi.BackupOrder{}
	directoryOnly = sysapi.BackupOrder{DirectoryOnly: true}
)

// saved is a backup in memory.
type saved struct {
	*backup.Archive
	data []byte
}

func readBackup(t *testing.T, data []byte) saved {
	t.Helper()
	a, err := backup.Read(bytes.NewReader(data), nil)
	if err != nil {
		t.Fatal(err)
	}
	return saved{a, data}
}

// takeBackup takes a backup and records it. It begins again after a stall, as the command does.
func takeBackup(t *testing.T, n *node.Node, order sysapi.BackupOrder) (s saved) {
	t.Helper()
	await(t, "a backup is taken", func() bool {
		var file bytes.Buffer
		err := n.Backups().WriteBackup(t.Context(), &file, order)
		if err == nil {
			s = readBackup(t, file.Bytes())
			err = n.Backups().NoteBackup(t.Context(), sysapi.SavedBackup{Manifest: s.ManifestText, Signature: s.Signature})
		}
		if err != nil && !errors.Is(err, cloakroom.ErrUnavailable) && !errors.Is(err, cloakroom.ErrOutcomeUnknown) {
			t.Fatal(err)
		}
		return err == nil
	})
	return s
}

func (s saved) verify(shares ...[]byte) (*node.BackupContents, error) {
	return verifyAll([]saved{s}, shares...)
}

func verifyAll(list []saved, shares ...[]byte) (*node.BackupContents, error) {
	data := map[*backup.Archive][]byte{}
	for _, s := range list {
		data[s.Archive] = s.data
	}
	set, err := backup.NewSet(slices.Collect(maps.Keys(data)))
	if err != nil {
		return nil, err
	}
	open := func(a *backup.Archive) (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(data[a])), nil }
	return node.VerifyBackup(set, open, shares, true, func(int, int) {})
}

func restoreConfig(folder string, backups ...saved) node.RestoreConfig {
	cfg := node.RestoreConfig{Folder: folder, Name: "new1"}
	for _, b := range backups {
		cfg.Backups = append(cfg.Backups, node.BackupSource{Name: "a.tar", Open: func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(b.data)), nil }})
	}
	return cfg
}

// prepareRestore returns a stopped node with another name and address, whose folder holds the backups.
func (l *testCluster) prepareRestore(backups ...saved) *testCluster {
	t := l.t
	t.Helper()
	cfg := restoreConfig(filepath.Join(t.TempDir(), "new1"), backups...)
	_, err := node.PrepareRestore(cfg)
	l.must(err)
	r := emptyCluster(t, cfg.Name)
	r.made, r.configs[cfg.Name] = l.made, with(folderConfig(t, cfg.Name, cfg.Folder), withAuditFile(t))
	return r
}

// restore returns a ready node that was restored from the backups. Nobody has accepted that yet.
func (l *testCluster) restore(backups ...saved) *testCluster {
	r := l.prepareRestore(backups...)
	r.giveShares(r.startSealed()).waitReady()
	return r
}

// accept gives the shares that accept a restore.
func (l *testCluster) accept() *testCluster {
	var given sysapi.RecoveryShares
	for k := 0; given.Ticket == ""; k++ {
		var err error
		given, err = l.node.Operators().OrderRecovery(l.t.Context(), sysapi.RecoveryOrder{AcceptUnknownErasures: true}, l.share(k))
		l.must(err)
	}
	await(l.t, "the restore is accepted", func() bool {
		p, err := l.node.Operators().FollowRecovery(given.Ticket, false)
		if l.must(err); p.State == sysapi.Failed {
			l.t.Fatal(p.Error)
		}
		return p.State == sysapi.Recovered
	})
	return l
}

func TestARestoreBringsBackEverythingButTheErased(t *testing.T) {
	t.Parallel()
	for _, mode := range []string{"continuous", "none"} {
		runBubble(t, mode, func(t *testing.T) {
			l := newCluster(t, options{disk: mode})
			l.addFields(slowField, sealedField).want(t, 200, "")
			l.changeField("email", map[string]any{"search": "exact", "unique": true}).want(t, 200, "")
			const withEmail = `{"fields":{"display_name":"Ada","email":"ada@example.org"}}`
			var kept deposited
			await(t, "the unique field takes values", func() bool {
				a := l.call("POST", "/v1/subjects", withEmail)
				a.decode(t, &kept)
				return a.status == 201
			})
			name := withName("Ada")
			slow, held, restricted, erased, erasedByHand := l.deposit(withPassport), l.deposit(name), l.deposit(name), l.deposit(name), l.deposit(name)
			login, shop := l.upsert(201, upsertBody("s1", "", "Ada")), l.upsert(201, upsertBody("s1", "shop", "Ada"), asShop...)
			blocked, clinic := l.upsert(201, upsertBody("s2", "", "Ada")), l.upsert(201, upsertBody("s2", "clinic", "Ada"), asClinic...)
			l.setFlags(held, `{"hold":true}`)
			people := takeBackup(t, l.node, full)

			l.callByID("DELETE", erased, "").want(t, 200, "")
			l.callSubject("DELETE", blocked, "?block_source=true", "").want(t, 200, "")
			l.callSubject("DELETE", slow, "/fields?fields=display_name", "").want(t, 200, "")
			l.setFlags(restricted, `{"restrictions":{"*":true}}`)
			newer := takeBackup(t, l.node, directoryOnly)
			written := l.call("POST", "/v1/subjects", name).want(t, 201, "")
			var late deposited
			written.decode(t, &late)
			events := subscribe(t, l.clientWith(allToken, nil), "")
			events.waitCaughtUp()
			events.stop()
			grant := l.mint(toRead(kept.ID))
			await(t, "the grant is from an earlier second", after(time.Now().Truncate(time.Second).Add(time.Second)))

			r := l.restore(newer, people)
			if got := r.node.UnacceptedRestore(); got.UnixMilli() != newer.Created {
				t.Errorf("erasures are unknown from %v on, want the time of the newer backup", got)
			}
			r.callByID("GET", kept, "").want(t, 503, "unavailable")
			r.call("PUT", bySource, upsertBody("s1", "", "Ada")).want(t, 503, "unavailable")
			r.call("POST", "/v1/search", "{"+hasEmail("ada@example.org")+"}").want(t, 503, "unavailable")
			r.callByID("DELETE", erasedByHand, "").want(t, 200, "")
			r.callByID("PATCH", held, `{"fields":{"email":"eve@example.org"}}`).want(t, 503, "unavailable")
			r.callByID("PATCH", login, `{"fields":{"display_name":null}}`).want(t, 200, "")
			r.powerCut(r.first)
			r.callByID("GET", kept, "").want(t, 503, "unavailable")
			if mode == "none" { // in this mode a restart loses all people
				r = l.restore(people, newer)
				r.callByID("DELETE", erasedByHand, "").want(t, 200, "")
			}

			r.accept().wantServed(true, kept, "")
			r.callByID("GET", kept, "", indexHeader, written.header.Get(indexHeader)).want(t, 200, "")
			r.callByID("GET", late, "").want(t, 503, "unavailable")
			for _, d := range []deposited{erased, erasedByHand, blocked, clinic} {
				r.callByID("GET", d, "").want(t, 404, "not-found")
			}
			if got := r.resolve([]string{slow.ID}, passportOnly).Subjects[slow.ID]; got["passport"] != passport || len(r.resolve([]string{slow.ID}, `["display_name"]`).Subjects[slow.ID]) > 0 {
				t.Errorf("got %v, want the slow value, and not the erased one", got)
			}
			if r.upsert(200, upsertBody("s1", "", "Ada")).ID != login.ID || r.upsert(200, upsertBody("s1", "shop", "Ada"), asShop...).ID != shop.ID {
				t.Error("a login has another pseudonym")
			}
			r.callByID("DELETE", held, "").want(t, 409, "held")
			_, err := r.node.Operators().AcceptLoss(t.Context(), "operator", nil, true)
			r.must(err)
			r.wantFound(hasEmail("ada@example.org"), only(kept))
			r.wantServed(false, restricted, "")
			r.call("PUT", bySource, upsertBody("s2", "", "Ada")).want(t, 409, "blocked")
			r.callWithRetry("POST", "/v1/subjects", withEmail).want(t, 409, "value-taken")
			page := r.browserListener()
			page.browserResolve(grant, kept.ID).want(t, 401, "unauthenticated")
			page.browserResolve(r.mint(toRead(kept.ID)), kept.ID).want(t, 200, "")
			events = subscribe(t, r.clientWith(allToken, nil), events.cursor)
			events.readUntil("the old cursor gets a reset", func() bool { return events.resets > 0 })
			events.stop()
			l.wantServed(true, late, "") // the original cluster keeps running
		})
	}
}

func after(moment time.Time) func() bool { return func() bool { return time.Now().After(moment) } }

// An older backup of the original knows an erasure that the restored cluster never heard of.
func TestASecondRestoreAppliesErasuresFromBackupsOfTheOriginalCluster(t *testing.T) {
	bubble(t, func(t *testing.T) {
		l := newCluster(t, options{disk: "continuous"})
		kept, erased, changed := l.deposit(ada), l.deposit(ada), l.deposit(ada)
		first := takeBackup(t, l.node, full)
		l.callByID("DELETE", erased, "").want(t, 200, "")
		l.callSubject("DELETE", changed, "/fields?fields=email", "").want(t, 200, "")
		found := takeBackup(t, l.node, directoryOnly)
		second := takeBackup(t, l.restore(first).accept().node, full)

		r := l.restore(second, found, first).accept()
		r.wantServed(true, kept, "")
		r.callByID("GET", erased, "").want(t, 404, "not-found")
		if strings.Contains(r.callByID("GET", changed, "").want(t, 200, "").body, "email") {
			t.Error("an erased field is back")
		}
		_, err := node.PrepareRestore(restoreConfig(t.TempDir(), second, takeBackup(t, l.restore(first).node, full)))
		wantError(t, err, "different recoveries or restores")
		wantError(t, l.node.Backups().NoteBackup(t.Context(), sysapi.SavedBackup{Manifest: second.ManifestText, Signature: second.Signature}), "another restore")
	})
}

func wantError(t *testing.T, err error, text string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		t.Errorf("got %v, want an error with %q", err, text)
	}
}

func goldenBackup(t *testing.T) (saved, [][]byte) {
	data, err := os.ReadFile("../internal/backup/testdata/backup-1.golden")
	shares, missing := os.ReadFile("../internal/backup/testdata/backup-1.shares")
	if err := errors.Join(err, missing); err != nil {
		t.Fatal(err)
	}
	return readBackup(t, data), bytes.Fields(shares)
}

func TestUnusableBackupsAndSharesAreRefused(t *testing.T) {
	bubble(t, func(t *testing.T) {
		l := newCluster(t, options{disk: "continuous"})
		l.deposit(ada)
		own, bare := takeBackup(t, l.node, full), takeBackup(t, l.node, directoryOnly)
		other, otherShares := goldenBackup(t)
		_, err := own.verify(l.share(0))
		wantError(t, err, "too few shares")
		_, err = own.verify(otherShares...)
		wantError(t, err, "opens with the shares")

		folder := t.TempDir()
		for want, backups := range map[string][]saved{
			"no backup has shards": {bare}, "different clusters": {own, other}, "cut short": {own, {data: bare.data[:3000]}},
		} {
			_, err := node.PrepareRestore(restoreConfig(folder, backups...))
			wantError(t, err, want)
		}
		cfg := restoreConfig(folder, other)
		cfg.Cluster = own.Fingerprint()
		_, err = node.PrepareRestore(cfg)
		wantError(t, err, "another cluster")
		_, err = node.PrepareRestore(restoreConfig(folder, own))
		l.must(err)

		foreign := t.TempDir()
		l.must(os.WriteFile(filepath.Join(foreign, "notes"), nil, 0o600))
		for _, folder := range []string{foreign, l.cfg.Folder} {
			if _, err := node.PrepareRestore(restoreConfig(folder, own)); !errors.Is(err, node.ErrNotEmpty) {
				t.Errorf("got %v, want %v", err, node.ErrNotEmpty)
			}
		}
		if entries, _ := os.ReadDir(foreign); len(entries) != 1 {
			t.Errorf("the folder now holds %v", entries)
		}
	})
}

func TestAShardIsRecoveredFromABackupFile(t *testing.T) {
	bubble(t, func(t *testing.T) {
		l := newCluster(t, options{disk: "continuous"})
		kept, erased := l.deposit(ada), l.deposit(ada)
		file := filepath.Join(t.TempDir(), "backup.tar")
		l.must(os.WriteFile(file, takeBackup(t, l.node, full).data, 0o600))
		l.callByID("DELETE", erased, "").want(t, 200, "")
		l.powerCut("n1", l.loseShards)
		foreign, err := filepath.Abs("../internal/backup/testdata/backup-1.golden")
		if l.must(err); !strings.Contains(l.recover(foreign).Error, "is of the cluster") {
			t.Error("the backup of another cluster was not refused")
		}
		if p := l.recover(file); p.State != sysapi.Recovered {
			t.Fatalf("got %+v", p)
		}
		l.wantServed(true, kept, "")
		l.callByID("GET", erased, "").want(t, 404, "not-found")
	})
}

func TestAuditQueriesAfterARestoreFindBackedUpReadsAndReportAGap(t *testing.T) {
	bubble(t, func(t *testing.T) {
		l := newCluster(t, options{disk: "continuous"})
		l.reconfigure("n1", withAuditFile(t))
		l.powerCut("n1")
		d, erased := l.upsert(201, upsertBody("s1", "shop", "Ada"), asShop...), l.deposit(ada)
		l.callByID("GET", d, "", asShop...).want(t, 200, "")
		l.callByID("DELETE", erased, "").want(t, 200, "")
		l.deposit(ada)
		for _, audit := range []bool{false, true} {
			b := takeBackup(t, l.node, sysapi.BackupOrder{Audit: audit})
			got := l.restore(b).node.Trail().Readers(t.Context(), idOf(t, d.ID), time.Time{}, time.Time{})
			read := slices.ContainsFunc(got.Reads, func(r sysapi.Reading) bool { return r.Principal == "shop" })
			if read != audit || got.Complete || !strings.Contains(quoted(got.Gaps), "restored from a backup") {
				t.Errorf("with audit logs: %v; got %+v", audit, got)
			}
			if audit && *writeGoldenBackup {
				l.must(os.WriteFile("../internal/backup/testdata/backup-1.golden", b.data, 0o600))
				l.must(os.WriteFile("../internal/backup/testdata/backup-1.shares", bytes.Join([][]byte{l.share(0), l.share(1), nil}, []byte("\n")), 0o600))
			}
		}
	})
}

func TestTheGapOfARestoreBeginsWhereADeadNodesLogEnds(t *testing.T) {
	if testing.Short() {
		t.Skip("three nodes on disk take long")
	}
	bubble(t, func(t *testing.T) {
		b := startRevertCluster(t, 3)
		for _, n := range b.nodes {
			n.deposit(withName("Ada"))
		}
		<-time.After(30 * time.Second) // the nodes report their last entries
		logs, died := takeBackup(t, b.node, sysapi.BackupOrder{Audit: true}), time.Now()
		b.kill("n3")
		<-time.After(90 * time.Second)
		got := b.restore(logs, takeBackup(t, b.node, full)).node.Trail().Readers(t.Context(), cloakroom.Pseudonym{1}, time.Time{}, time.Time{})
		if _, from, _ := strings.Cut(quoted(got.Gaps), "any entries between "); from == "" || from > died.UTC().Format(time.RFC3339) {
			t.Errorf("a node died at %v, and the gaps are %v", died, got.Gaps)
		}
	})
}

// A node that has served nobody has an empty log.
func TestAnEmptyAuditLogIsNotMissingAfterARestore(t *testing.T) {
	bubble(t, func(t *testing.T) {
		l := newCluster(t, options{disk: "continuous"})
		l.reconfigure("n1", withAuditFile(t))
		l.powerCut("n1")
		l.must(os.Truncate(l.cfg.AuditFile, 0))
		got := l.restore(takeBackup(t, l.node, sysapi.BackupOrder{Audit: true})).node.Trail().Readers(t.Context(), cloakroom.Pseudonym{1}, time.Time{}, time.Time{})
		if !slices.Contains(got.Logs, "n1") || strings.Contains(fmt.Sprint(got.Gaps), "no entries") {
			t.Errorf("got %+v", got)
		}
	})
}

func TestTheGoldenBackupOpensAndRestores(t *testing.T) {
	bubble(t, func(t *testing.T) {
		b, shares := goldenBackup(t)
		got, err := b.verify(shares...)
		if err != nil || got.Values != 3 || got.Links == 0 || got.Erasures != 1 || got.AuditBytes == 0 {
			t.Fatalf("got %+v, %v", got, err)
		}
		r := emptyCluster(t, "n1").prepareRestore(b)
		i := r.startSealed()
		for _, share := range shares {
			_, err := i.node.Membership().Unseal(t.Context(), share)
			r.must(err)
		}
		i.waitReady()
	})
}

// docs/reference/storage-format.md offers this backup to people who write their own reader, so it never changes.
func TestTheExampleBackupInTheManualVerifiesWithAnyTwoOfItsShares(t *testing.T) {
	data, err := os.ReadFile("../internal/backup/testdata/example.tar")
	text, missing := os.ReadFile("../internal/backup/testdata/example.shares")
	page, unread := os.ReadFile("../docs/reference/storage-format.md")
	if err := errors.Join(err, missing, unread); err != nil {
		t.Fatal(err)
	}
	b, shares := readBackup(t, data), bytes.Fields(text)
	if !bytes.Contains(page, []byte(b.Fingerprint())) {
		t.Errorf("the page lacks the fingerprint %s", b.Fingerprint())
	}
	for i := range 3 {
		got, err := b.verify(shares[i], shares[(i+1)%3])
		if err != nil || got.Values != 18 || got.Links != 3 || got.Erasures != 3 {
			t.Errorf("from share %d on: got %+v, %v", i+1, got, err)
		}
	}
}

// The backup is taken at a node that leads no shard or not all, while another node is down.
func TestABackupIsCompleteWithOneOfThreeNodesDown(t *testing.T) {
	bubble(t, func(t *testing.T) {
		l := newCluster(t, options{nodes: 3, shards: 2, disk: "continuous"})
		ids := l.depositAll(slices.Repeat([]string{ada}, 50))
		l.kill("n3")
		var b saved
		for _, name := range []string{"n1", "n2"} {
			if b = takeBackup(t, l.nodes[name].node, full); b.Subjects != 50 {
				t.Errorf("%s: got %d people, want 50", name, b.Subjects)
			}
		}
		if p := l.restore(b).accept().resolve(ids, `["email"]`); len(p.Subjects) != 50 {
			t.Errorf("got %d people, want 50", len(p.Subjects))
		}
		l.deposit(ada) // the original cluster keeps running
	})
}

// The power is cut at many moments of a restore. Each start afterwards must end up with all people.
func TestARestoreSurvivesPowerCuts(t *testing.T) {
	if testing.Short() {
		t.Skip("long: a further case of TestARestoreBringsBackEverythingButTheErased")
	}
	bubble(t, func(t *testing.T) {
		l := newCluster(t, options{disk: "continuous"})
		ids := l.depositAll(slices.Repeat([]string{ada}, 20))
		r := l.prepareRestore(takeBackup(t, l.node, full))
		disk := disktest.New()
		l.must(filepath.WalkDir(r.configs[r.first].Folder, func(path string, entry fs.DirEntry, err error) error {
			if err != nil || entry.IsDir() {
				return errors.Join(err, disk.MkdirAll(path))
			}
			data, err := os.ReadFile(path)
			file, failed := disk.Create(path)
			if l.must(errors.Join(err, failed)); len(data) > 0 {
				_, err = file.Write(data)
			}
			return errors.Join(err, file.Close())
		}))
		disk = disk.Crash(len(disk.Ops()), disktest.Everything()) // makes the copy durable
		before := len(disk.Ops())
		run := func(on *disktest.FS) {
			r.reconfigure(r.first, func(cfg *node.Config) { cfg.FS = on })
			r.giveShares(r.startSealed()).waitReady()
		}
		run(disk)
		ops := len(disk.Ops()) - before
		r.kill(r.first)
		const cuts = 5
		for cut := 1; cut <= cuts; cut++ {
			run(disk.Crash(before+ops*cut/cuts-cut, []disktest.Keep{disktest.Nothing(), disktest.Everything()}[cut%2]))
			r.call("POST", "/v1/resolve", resolveBody(`"email"`, ids...)).want(t, 503, "unavailable")
			if p := r.accept().resolve(ids, `["email"]`); len(p.Subjects) != len(ids) {
				t.Errorf("cut %d: got %d people, want %d", cut, len(p.Subjects), len(ids))
			}
			r.kill(r.first)
		}
	})
}
