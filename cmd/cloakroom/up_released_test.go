package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"cloakroom/cluster/directory"
	"cloakroom/cmd/cloakroom/internal/backupstore"
	"cloakroom/internal/backup"
	"cloakroom/internal/test/upuser"
)

// These tests open folders that `up --safe --backup-to` of a release wrote. The scripts in testdata/released say what is in them.
//
// They must pass on any later day. The values are kept for 75 years. A node renews its own certificates, counts budgets by its
// uptime, and waits an hour after its start before it carries out an erasure that is due. After a gap of days, old backups are kept
// for one more day. So do not let a test wait that long, or compare a time with the present.

const (
	// releasedID is a pseudonym without its last digit, which is 1 to 6.
	releasedID = "00000000-0000-4000-8000-00000000000"
	// releasedPeople is what the people were called at the first backup, without what was erased or hidden since.
	releasedPeople = "1 Ada ada@example.org, 2 Bea bea@example.org, 3 Cem"
)

// newReleasedUser returns a user whose home folder has a copy of the released folder and its backups.
func newReleasedUser(t *testing.T, version string) *upUser {
	u := newUpUser(t)
	archive, err := filepath.Abs("testdata/released/up-" + version + ".tar.gz")
	must(t, err)
	if out, err := u.Command("tar", "--no-same-owner", "-xmzf", archive).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return u
}

// signerOf returns the fingerprint of the cluster that has signed a backup.
func (u *upUser) signerOf(backup string) string {
	return u.Shell("cloakroom backup verify " + backup + " | grep -oE 'sha256:[A-Za-z0-9_-]+' | head -n 1")
}

// releasedRestoreFlags is restoreFlags for a folder that has its share inside, and was moved to lost.
func (u *upUser) releasedRestoreFlags(more ...string) []string {
	return append(restoreFlags("--share-file", "lost/share", "--cluster", u.signerOf("backups")), more...)
}

// replaceIn replaces pairs of old and new text in a file of the node's folder, and returns the result.
func (u *upUser) replaceIn(name string, pairs ...string) string {
	u.Helper()
	old, err := os.ReadFile(filepath.Join(u.Dir, name))
	must(u.T, err)
	text := strings.NewReplacer(pairs...).Replace(string(old))
	upuser.WriteText(u.T, u.Dir, name, text)
	return text
}

// unsealMoved unseals a node. At a new address, it does not use the share by itself.
func (u *upUser) unsealMoved(p *upuser.Program, share string) {
	u.Helper()
	upuser.Until(u.T, "the node is unsealed", func() bool {
		return p.HasEnded() || u.Command("cloakroom", "unseal", "--addr", u.Addrs[1], "--share-file", share).Run() == nil
	})
}

// wantOutput fails the test unless the shell lines print each of want.
func (u *upUser) wantOutput(lines string, want ...string) {
	u.Helper()
	got := u.Shell(lines)
	for _, text := range want {
		if !strings.Contains(got, text) {
			u.Errorf("%s\ngot %s\nwant %s", lines, got, text)
		}
	}
}

// wantPeople compares all values of the released people with want.
func (u *upUser) wantPeople(want, flags string) {
	u.Helper()
	lines := "cloakroom resolve --field name --field email --field phone " + flags
	for digit := 1; digit <= 6; digit++ {
		lines += fmt.Sprint(" ", releasedID, digit)
	}
	var got []string
	for _, row := range strings.Split(u.Shell(lines), "\n")[1:] {
		got = append(got, strings.Join(strings.Fields(strings.TrimPrefix(row, releasedID)), " "))
	}
	if strings.Join(got, ", ") != want {
		u.Errorf("got %q, want %s", got, want)
	}
}

// wantReleasedLimits checks the delay and the budgets of app, and how much of them it has spent.
func (u *upUser) wantReleasedLimits() {
	u.Helper()
	u.wantOutput(`cloakroom principals list --json --token-file 'my shop/access.token' | tr -d ' \n'`,
		`"erase_budgets":["1/24h"]`, `"change_budgets":["1000/1h","5000/24h"]`, `"erase_delay":"3d"`,
		`{"budget":"5000/24h","people":2,`, `{"budget":"1/24h","people":1,`)
}

func TestUpOpensTheFolderOfRelease050(t *testing.T) {
	t.Parallel()
	u := newReleasedUser(t, "0.5.0")
	backups := filepath.Join(u.Home, "backups") + "/"
	settings := u.replaceIn("up.json", "/tmp/up-0.5.0/backups/", backups)
	u.replaceIn("node.yaml", "127.0.0.1:28200", u.Addrs[0], "127.0.0.1:28201", u.Addrs[1], "127.0.0.1:28202", u.Addrs[2])
	marker, spared := u.Shell("ls backups/cloakroom-folder-*"), u.Shell("basename backups/*.spared .spared")

	p := u.Start()
	u.unsealMoved(p, "my shop/share")
	u.Ready(p)
	u.wantPeople("1 Oops ada@example.org, 2 Oops oops@example.org, 3 Cem", "")
	u.wantOutput("cloakroom erase --status "+releasedID+"4 "+releasedID+"5", u.Shell("cat scheduled.json"), `"state":"erased"`)
	u.wantReleasedLimits()
	u.wantOutput("cloakroom erase --yes "+releasedID+"1 2>&1 || true", "only with a delay")
	u.wantOutput("cloakroom erase --yes --schedule "+releasedID+"1 2>&1 || true", "erase budget 1/24h")

	// The node saves a backup at its start. The report on the old path stays, because the new folder may be a copy.
	u.Await(p, "every 12h and at a stop, to "+backups+", and kept for 45d")
	u.poll("the cluster knows both paths", func() bool {
		return strings.Contains(u.Shell("cloakroom backup forget /unknown"+asOperator+" 2>&1 || true"), fmt.Sprintf("%q", []string{"/tmp/up-0.5.0/backups/", backups}))
	})
	if got := u.inBackups(fullBackups); len(got) != 3 {
		t.Errorf("got %q, want the two old backups and a new one", got)
	}
	u.wantOutput("cloakroom backup verify backups --share-file 'my shop/share'", " 4 people")
	if got, want := u.Shell("ls backups/cloakroom-folder-* backups/"+spared+".*"), "backups/"+spared+".spared\n"+marker; got != want {
		t.Errorf("beside the backups: got %s, want %s", got, want)
	}
	settings = strings.Replace(settings, "\n}", fmt.Sprintf(",\n  \"path\": %q\n}", u.Dir), 1)
	if got, err := os.ReadFile(filepath.Join(u.Dir, "up.json")); err != nil || string(got) != settings {
		t.Errorf("up.json: got %s, %v, want %s", got, err, settings)
	}

	u.wantOutput("cloakroom backup revert backups/"+spared+" --list changes.csv --token-file 'my shop/operator.token' 2>&1", "2 reverted")
	u.wantPeople(releasedPeople, "")
	u.wantOutput("cloakroom health --token-file 'my shop/operator.token'", "the cluster is well", "without a budget: auditor, privacy: ")
}

// The people come from the first backup. The erasures, the scheduled erasure and the spent budgets come from the second.
func TestUpRestoresTheBackupsOfRelease050(t *testing.T) {
	t.Parallel()
	u := newReleasedUser(t, "0.5.0")
	firstChange := u.Shell("mv 'my shop' lost; sed -n 2p changes.csv | cut -d, -f5")
	u.Up("--restore", "backups", "--before", firstChange, "--share-file", "lost/share", "--accept-unknown-erasures",
		"--cluster", u.signerOf("backups"), "--backup-to", "none", "--revoke-old-tokens=false")
	u.wantPeople(releasedPeople, "--token-file lost/app.token")
	u.wantOutput("cloakroom erase --status "+releasedID+"4", `"state":"scheduled"`)
	u.wantOutput("cloakroom health --token-file 'my shop/operator.token' || true", "without a budget: auditor, privacy: ")
	u.wantReleasedLimits()
}

func TestARestoreOfRelease050GoesOnInTheSameFolder(t *testing.T) {
	if testing.Short() {
		t.Skip("it restores twice")
	}
	t.Parallel()
	u := newReleasedUser(t, "0.5.0")
	u.Shell("mv 'my shop' lost")
	p := u.Up(u.releasedRestoreFlags("--expire-old-backups=false", "--old-disks-wiped")...)
	u.followBackups("let them be deleted in their turn with", u.expireOld)
	u.fails("cloakroom backup save stray.tar --token-file lost/backup.token", "revoked")
	u.Shell(`echo '{"name":"Dan"}' | cloakroom deposit`)
	p.End(syscall.SIGTERM)
	u.Shell("mv 'my shop' second")
	p = u.Up(u.releasedRestoreFlags()...)
	u.Await(p, "has 5 people")
	p.End(syscall.SIGTERM)
}

// releasedLogin returns a command that overwrites the person with that login of release 0.6.0, and prints their pseudonym or the refusal.
func releasedLogin(name string) string {
	return `echo '{"name":"New"}' | cloakroom deposit --issuer https://id.example.org --subject ` + name + " 2>&1 || true"
}

func TestUpOpensTheFolderOfRelease060(t *testing.T) {
	t.Parallel()
	const privacy = " --token-file 'my shop/privacy.token'"
	u := newReleasedUser(t, "0.6.0")
	original := t.TempDir()
	settings := u.replaceIn("up.json", "/tmp/up-0.6.0/my shop", original, "/tmp/up-0.6.0", u.Home)
	upuser.WriteText(t, original, "up.json", settings)
	u.replaceIn("node.yaml", "127.0.0.1:7820", u.Addrs[0], "127.0.0.1:7821", u.Addrs[1], "127.0.0.1:7822", u.Addrs[2])

	p := u.Start("--share-file", "share")
	u.unsealMoved(p, "share")
	u.Ready(p)
	u.Await(p, "this folder is a copy of "+original)
	settings = strings.Replace(settings, "\n}", ",\n  \"share_file\": \""+u.Home+"/share\"\n}", 1)
	if got := u.Shell("cat 'my shop/up.json'"); got != settings {
		t.Errorf("up.json: got %s, want %s", got, settings)
	}
	u.wantOutput("cloakroom backup forget /unknown --token-file 'my shop/operator.token' 2>&1 || true", "/tmp/up-0.6.0/plain/")
	u.wantOutput("cloakroom erase --pending"+privacy, strings.Replace(u.Shell("cat pending.json"), `,"replaced":true`, "", 1))
	u.wantOutput(releasedLogin("bea"), u.Shell("cat bea.id"))
	u.wantOutput(releasedLogin("cem"), "blocked")

	ada := u.Shell("cat ada.id")
	u.wantOutput("cloakroom erase --cancel "+ada+privacy, `"sources_taken":true`)
	second := u.Shell("cat ada-second.id")
	u.resolves(second, "")
	u.wantOutput(releasedLogin("ada"), second)
}

// The oldest backup is from before a restore, and the newest from after that restore and one further start.
func TestTheBackupsOfRelease060KeepTheirHistory(t *testing.T) {
	t.Parallel()
	u := newReleasedUser(t, "0.6.0")
	name := u.Shell("ls backups/*.tar | tail -n 1")
	data, err := os.ReadFile(filepath.Join(u.Home, name))
	must(t, err)
	newest, err := backup.Read(bytes.NewReader(data), nil)
	must(t, err)
	if from := newest.RestoredFrom; from == nil || *from != (directory.Origin{Epoch: 11}) ||
		!slices.Equal(newest.Starts, directory.Starts{{Epoch: 16777241, ID: "d8b6d7b7eea9"}}) {
		t.Errorf("got the origin %v and the starts %v", from, newest.Starts)
	}
	if got, err := json.Marshal(newest.Manifest); err != nil || string(got) != u.Shell("tar -xOf "+name+" manifest.json") {
		t.Errorf("the manifest is written as %s, %v", got, err)
	}

	folder, err := backupstore.ParseFolder(filepath.Join(u.Home, "backups"))
	must(t, err)
	wantMarked := func(want int) {
		t.Helper()
		if got, err := folder.ExpireOld(t.Context(), newest.Fingerprint(), newest); err != nil || got != want {
			t.Errorf("marked %d backups, %v, want %d", got, err, want)
		}
	}
	wantMarked(0)
	u.Shell("mv backups/*.expires .")
	wantMarked(1)
	u.Shell("for marker in *.expires; do cmp $marker backups/$marker; done")
}

// The release had loaded one of two shards, and waited for a second node. After a restart, a node with enough memory goes on alone.
func TestAnUnfinishedMultiNodeRestoreOfRelease060CompletesOnOneNode(t *testing.T) {
	t.Parallel()
	u := newReleasedUser(t, "0.6.0")
	u.replaceIn("../spread.yaml", "127.0.0.1:7820", u.Addrs[0], "127.0.0.1:7821", u.Addrs[1], "127.0.0.1:7822", u.Addrs[2])

	// This program prepares the same files for that restore.
	u.Shell(`sed s,/spread,/again, spread.yaml > again.yaml
		cloakroom backup restore plain --config again.yaml --cluster "$(cat fingerprint)" --nodes 2 --old-disks-wiped
		diff -r -x spread spread/.restore again/.restore`)

	p := u.Background("cloakroom", "node", "run", "--config", "spread.yaml")
	u.unsealMoved(p, "share")
	u.Await(p, "node ready")
	u.wantOutput("cloakroom resolve --field name $(cat ada.id ada-second.id bea.id) --token-file 'my shop/app.token' --addr "+u.Addrs[0]+
		" | grep -cE '[[:space:]](ada|bea)$'", "3")
	u.wantOutput("cloakroom backup save after.tar --token-file 'my shop/operator.token' --addr "+u.Addrs[1], " 5 people")
	u.Shell("test ! -e spread/.restore")
}

// wantReleasedCursors checks that the list of erasures has each person at the same cursor as in release 0.7.0.
func (u *upUser) wantReleasedCursors() {
	u.Helper()
	token := u.Shell("cat privacy.token")
	for line := range strings.Lines(u.Shell("cat cursors")) {
		id, last := "", 0
		_, err := fmt.Sscan(line, &id, &last)
		must(u.T, err)
		for _, from := range []int{last, last + 1} {
			req := got(http.NewRequestWithContext(u.Context(), http.MethodGet, fmt.Sprintf("http://%s/v1/erasures?from=%d", u.Addrs[0], from), nil))
			req.Header.Set("Authorization", "Bearer "+token)
			resp, err := http.DefaultClient.Do(req)
			must(u.T, err)
			page, err := io.ReadAll(resp.Body)
			resp.Body.Close()
			if err != nil || resp.StatusCode != http.StatusOK || strings.Contains(string(page), id) != (from == last) {
				u.Errorf("from %d: got %s, %v, want %s up to %d", from, page, err, id, last)
			}
		}
	}
}

func TestUpOpensTheFolderOfRelease070(t *testing.T) {
	if testing.Short() {
		t.Skip("it starts a node and searches its audit logs")
	}
	t.Parallel()
	u := newReleasedUser(t, "0.7.0")
	u.replaceIn("up.json", "/tmp/up-0.7.0", u.Home)
	u.replaceIn("node.yaml", "127.0.0.1:24350", u.Addrs[0], "127.0.0.1:24351", u.Addrs[1], "127.0.0.1:24352", u.Addrs[2])
	p := u.Start("--share-file", "share")
	u.unsealMoved(p, "share")
	u.Ready(p)
	ada := u.Shell("cat ada.id")
	u.resolves(ada, "")
	u.wantReleasedCursors()
	u.wantReaders(ada, 1, "staff-1")
	u.poll("a full backup replaces that of the directory", func() bool { return len(u.inBackups("-auto.directory.tar")) == 0 })
}

// The schedule comes from the manifest, Dan's erasure from the -auto.directory.tar, and the reader from the pieces of the audit logs.
func TestUpRestoresTheBackupsOfRelease070(t *testing.T) {
	if testing.Short() {
		t.Skip("it restores a node and searches its audit logs")
	}
	t.Parallel()
	u := newReleasedUser(t, "0.7.0")
	ada := u.Shell("mv 'my shop' lost; cat ada.id")
	p := u.Up("--restore", "backups", "--share-file", "share", "--accept-unknown-erasures", "--backup-to", "backups", "--cluster", u.signerOf("backups"))
	wantParts(t, p.Out.String()+p.Log.String(), "every 12h", "kept for 45d", "api.listen was 127.0.0.1:24350", "has 4 people")
	u.resolves(ada, "")
	u.fails("cloakroom get $(cat dan.id)", "erased")
	u.wantReleasedCursors()
	u.wantReaders(ada, 2, "staff-1")
}

// The release was stopped in order. Only complete_backup in up.json says that the newest backup has every write.
func TestUpLoadsTheMemoryOnlyNodeOfRelease0110(t *testing.T) {
	if testing.Short() {
		t.Skip("it starts a node twice")
	}
	t.Parallel()
	u := newReleasedUser(t, "0.11.0")
	u.replaceIn("up.json", "/tmp/up-0.11.0", u.Home)
	u.replaceIn("node.yaml", "127.0.0.1:24360", u.Addrs[0], "127.0.0.1:24361", u.Addrs[1], "127.0.0.1:24362", u.Addrs[2])
	p := u.Start()
	u.unsealMoved(p, "my shop/share")
	u.Ready(p)
	u.Await(p, "which has 2")
	u.resolves(u.Shell("cat ada.id"), "")
	u.Shell(`echo '{"email":"cem@example.org"}' | cloakroom deposit`) // after a loss, a new unique value would get 503
	p.End(syscall.SIGTERM)

	p = u.Start()
	u.Ready(p)
	u.Await(p, "which has 3")
	u.Shell("cloakroom health --wait" + asOperator)
	u.Shell("test ! -e 'my shop/data/shards'")
}

func TestAnUpgradedNodeAdvisesTheCommandThatFinishesTheUpgrade(t *testing.T) {
	t.Parallel()
	u := newReleasedUser(t, "0.5.0")
	u.Shell("mv 'my shop' lost")
	p := u.Up(u.releasedRestoreFlags()...)
	u.Await(p, "kept for 45d") // as on the lost node, although its backups do not record its set-up
	u.followBackups("to give up the way back now", func(command string) { u.Shell(command + asOperator) })
}
