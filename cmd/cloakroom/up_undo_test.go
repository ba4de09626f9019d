package main

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"cloakroom/internal/test/upuser"
	"cloakroom/internal/ui/health"
)

const (
	asOperator = " --token-file 'my shop/operator.token'"
	asAccess   = " --token-file 'my shop/access.token'"
	timerSaves = "cloakroom backup save backups --max-age 30d" + asOperator
)

// fullBackups matches the end of the name of a backup with people. The job can save the directory alone at any time.
const fullBackups = "[0-9a-f].tar"

// newestBackup is a command that prints the path of the newest backup with people.
const newestBackup = "ls backups/*" + fullBackups + " | tail -1"

// inBackups returns the files in the folder "backups" with a suffix, the oldest first.
func (u *upUser) inBackups(suffix string) []string {
	files, err := filepath.Glob(filepath.Join(u.Home, "backups", "*"+suffix))
	must(u.T, err)
	return files
}

func (u *upUser) deposits(n int) (ids []string) {
	for range n {
		ids = append(ids, u.deposit())
	}
	return ids
}

func (u *upUser) overwrite(ids ...string) {
	for _, id := range ids {
		u.Shell(`echo '{"email":"oops@example.org"}' | cloakroom deposit --id ` + id)
	}
}

// wantSpared fails the test unless exactly the backups with those numbers are spared.
func (u *upUser) wantSpared(numbers ...int) {
	u.Helper()
	var want []string
	for _, i := range numbers {
		want = append(want, u.inBackups(fullBackups)[i]+".spared")
	}
	if got := u.inBackups(".spared"); strings.Join(got, " ") != strings.Join(want, " ") {
		u.Fatalf("got %q, want %q", got, want)
	}
}

func TestOverwritesCountOnceAcrossRestartsTowardsSparingABackup(t *testing.T) {
	if testing.Short() {
		t.Skip("it restarts a node twice")
	}
	t.Parallel()
	u := newUpUser(t).withTwoShards()
	p := u.Up()
	ids := u.deposits(6)
	u.overwrite(ids...)
	u.Shell("mkdir backups; " + timerSaves)
	p.End(syscall.SIGKILL)
	p = u.Up() // replays the six overwrites
	u.Shell(timerSaves)
	u.wantSpared()

	u.overwrite(ids[0])
	u.Shell(timerSaves)
	u.overwrite(ids[1:3]...)
	p.End(syscall.SIGTERM)
	u.Up()
	u.Shell(timerSaves)
	u.wantSpared()
	u.overwrite(ids[3])
	u.Shell(timerSaves)
	u.wantSpared(1)
}

func TestMassErasuresOrAReachedBudgetProtectThePreviousBackup(t *testing.T) {
	if testing.Short() {
		t.Skip("it starts three nodes")
	}
	t.Parallel()
	schedule := func(u *upUser, id string) { u.Shell("cloakroom erase --yes --schedule " + id) }
	for name, c := range map[string]struct {
		budget string
		people int
		damage func(*upUser, string)
	}{
		"most people":   {"--erase-budget 50/1h", 6, schedule},
		"erase budget":  {"--erase-budget 2/1h", 2, schedule},
		"change budget": {"--change-budget 2/1h", 2, func(u *upUser, id string) { u.overwrite(id) }},
	} {
		t.Run(name, func(t *testing.T) {
			u := newUpUser(t).withTwoShards()
			u.Up("--safe", "--backup-to", "none")
			ids := u.deposits(10)
			u.Shell("cloakroom principals update app " + c.budget + asAccess + "; mkdir backups; " + timerSaves)
			for _, id := range ids[:c.people] {
				u.wantSpared()
				c.damage(u, id)
				u.Shell(timerSaves)
			}
			u.wantSpared(0)
		})
	}
}

func TestARevertOrCancelledErasureTriggersABackup(t *testing.T) {
	if testing.Short() {
		t.Skip("it waits for several backups")
	}
	t.Parallel()
	u := newUpUser(t).withTwoShards()
	u.Up("--safe", "--backup-to", "backups", "--backup-every", "12h")
	u.awaitBackup("backups", 0)
	u.Shell("cloakroom principals create privacy --action rights --all-fields --all-domains --purpose any --out privacy.token" + asAccess)
	ids := u.deposits(12)
	u.Shell("cloakroom backup save good.tar" + asOperator)
	from := time.Now().Format(time.RFC3339Nano)
	u.overwrite(ids[0])
	u.Shell("cloakroom audit query --principal app --changes --from " + from + " --to now --token-file 'my shop/auditor.token' |" +
		"cloakroom backup revert good.tar" + asOperator)
	u.awaitBackup("backups", 12)

	u.Shell("cloakroom erase --yes --schedule " + strings.Join(ids, " "))
	u.deposit()
	u.Shell("cloakroom erase --cancel --token-file privacy.token " + strings.Join(ids, " "))
	u.awaitBackup("backups", 13)
	if got := u.inBackups(fullBackups); len(got) > 4 {
		t.Errorf("got %q, want one or two backups for all cancellations", got)
	}
}

func TestAnOrderlyStopSavesABackup(t *testing.T) {
	if testing.Short() {
		t.Skip("it restarts a node three times")
	}
	t.Parallel()
	u := newUpUser(t).withTwoShards()
	up := func() *upuser.Program {
		before := len(u.inBackups(fullBackups))
		p := u.Up("--backup-to", "backups", "--backup-every", "12h")
		upuser.Until(t, "the first backup is saved", func() bool { return len(u.inBackups(fullBackups)) > before })
		return p
	}
	const verify = "cloakroom backup verify backups"
	p := up()
	u.deposit()
	p.End(syscall.SIGTERM)
	u.wantOutput(verify, " 1 people")

	p = up()
	u.deposit()
	must(t, syscall.Kill(u.saver(p), syscall.SIGINT)) // Ctrl-C and systemd signal both processes
	p.End(syscall.SIGINT)
	u.wantOutput(verify, " 2 people")

	u.Up("--backup-to", "none")
	for _, changed := range []bool{true, false} {
		loop := u.Background("sh", "-c", u.Exports+"exec cloakroom backup save backups --every 12h"+asOperator)
		u.Await(loop, "Saved")
		if changed {
			u.deposit()
		}
		loop.End(syscall.SIGTERM)
		if !strings.Contains(loop.Log.String(), "older than 30d are deleted") {
			t.Errorf("the default age is not named: %s", &loop.Log)
		}
		if got := strings.Count(loop.Out.String(), "Saved") == 2; got != changed || !loop.ProcessState.Success() {
			t.Errorf("changed: %v; got %v: %s%s", changed, loop.ProcessState, &loop.Out, &loop.Log)
		}
	}
	u.wantOutput(verify, " 3 people")
}

func TestKeyRotationWarnsThatRevertCannotUseOlderBackups(t *testing.T) {
	if testing.Short() {
		t.Skip("it rotates the keys")
	}
	t.Parallel()
	u := newUpUser(t).withTwoShards()
	u.Up()
	must(t, os.Mkdir(filepath.Join(u.Home, "backups"), 0o700))
	undoFrom := func() time.Time {
		var r health.Report
		must(t, json.Unmarshal([]byte(u.Shell("cloakroom health --json"+asOperator)), &r))
		return r.Undo.From
	}
	u.wantOutput("cloakroom health"+asOperator, "undo: possible only for changes after the next backup; `cloakroom backup revert`")
	u.Shell(timerSaves)
	first := undoFrom()
	u.Shell(timerSaves)
	if got := undoFrom(); first.IsZero() || !got.Equal(first) {
		t.Errorf("got %v, want the time of the first backup, %v", got, first)
	}

	began := time.Now()
	u.wantOutput("cloakroom keys rotate 2>&1"+asOperator, "ends the undo")
	u.poll("the rotation has ended", func() bool {
		return strings.Contains(u.Shell(timerSaves+"; cloakroom keys show"+asOperator), "none is under way")
	})
	u.Shell(timerSaves)
	u.wantOutput("cloakroom health"+asOperator, "the oldest backup that a revert can use", "has ended the undo")
	if got := undoFrom(); got.Before(began) {
		t.Errorf("got %v, want a time after %v", got, began)
	}
	u.wantOutput("cloakroom settings set keys.rotate_every 90d 2>&1"+asOperator, "ends the undo")
	u.wantOutput("cloakroom keys rekey --replace --share-file keys/share 2>&1"+asOperator, "ends the undo")
}
