package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"cloakroom/internal/test/upuser"
	"cloakroom/internal/ui/cli"
)

// awaitBackup waits until the newest backup in a folder has that many people.
func (u *upUser) awaitBackup(folder string, people int) {
	u.Helper()
	u.poll(fmt.Sprint("a backup has ", people), func() bool {
		return strings.Contains(u.Shell("cloakroom backup verify "+folder+" || true"), fmt.Sprintf(" %d people", people))
	})
}

// saver returns the ID of the child process that saves the backups.
func (u *upUser) saver(p *upuser.Program) (pid int) {
	upuser.Until(u.T, "up has a child", func() bool {
		files, _ := filepath.Glob("/proc/[0-9]*/status")
		for _, file := range files {
			if text, _ := os.ReadFile(file); strings.Contains(string(text), fmt.Sprintf("\nPPid:\t%d\n", p.Process.Pid)) {
				pid, _ = strconv.Atoi(strings.Split(file, "/")[2])
			}
		}
		return pid != 0
	})
	return pid
}

func TestUpRefusesBackupsThatCannotWork(t *testing.T) {
	t.Parallel()
	u := newUpUser(t)
	for want, args := range map[string][]string{
		"outside it":          {"--backup-to", "my shop/backups"},
		"no such file":        {"--backup-to", "unmounted/backups"},
		"--backup-max-age":    {"--backup-to", "b", "--backup-max-age", "30"},
		"belong to --restore": {"--old-disks-wiped"},
	} {
		u.Refused(u.Start(args...), cli.ExitUsage, want)
		u.isEmpty()
	}
}

func TestUpSavesNoScheduleThatItHasGuessed(t *testing.T) {
	if testing.Short() {
		t.Skip("it starts the node twice")
	}
	t.Parallel()
	u := newUpUser(t).withTwoShards()
	u.Up("--backup-to", "backups", "--backup-every", "90m", "--backup-max-age", "365d").End(syscall.SIGTERM)
	u.Shell("cd 'my shop'; rm up.json; mv backup.token right.token; echo out-of-date >backup.token")

	p := u.Up("--backup-to", "backups", "--share-file", upuser.Share)
	u.Await(p, "no backups are taken until the cluster says")
	u.wantOutput("cat 'my shop/up.json'", `"backup_every": ""`, `"backup_max_age": ""`)

	u.Shell("cd 'my shop'; mv right.token backup.token")
	u.Await(p, "The cluster has answered")
	u.wantOutput("cat 'my shop/up.json'", `"backup_every": "90m"`, `"backup_max_age": "365d"`)
	u.saver(p)
}

func TestASafeNodeSavesAndIsRestoredFromBeforeAMistake(t *testing.T) {
	if testing.Short() {
		t.Skip("it waits for several backups")
	}
	t.Parallel()
	u := newUpUser(t).withTwoShards()
	p := u.Up()
	u.Await(p, "runs without --safe")
	ada, erased := u.deposit(), u.deposit()
	p.End(syscall.SIGTERM)

	p = u.Up("--safe", "--backup-to", "backups", "--backup-every", "1s")
	u.awaitBackup("backups", 2)
	u.Shell("if cloakroom erase " + ada + "; then false; fi; grep keep 'my shop/node.yaml'")
	u.Shell("cloakroom principals update app --change-budget 777/1h --token-file 'my shop/access.token'")
	must(t, syscall.Kill(u.saver(p), syscall.SIGKILL))
	u.Await(p, "starts again")
	child := u.saver(p)
	p.End(syscall.SIGKILL)
	upuser.Until(t, "the child has ended", func() bool {
		text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", child))
		return len(text) == 0
	})

	u.Shell("mv backups disk; mkdir backups")
	p = u.Up()
	u.Await(p, "may not be mounted")
	before := time.Now().Format(time.RFC3339Nano)
	u.Shell(`echo '{"email":"oops@example.org"}' | cloakroom deposit --id ` + ada + "; cloakroom erase " + erased + u.asPrivacy())
	u.Shell("rmdir backups; mv disk backups")
	upuser.Until(t, "a backup is spared", func() bool { return len(u.inBackups(".spared")) > 0 })
	p.End(syscall.SIGKILL)

	u.Shell("mv 'my shop' lost")
	p = u.Up("--restore", "backups", "--before", before, "--share-file", "keys/share", "--accept-unknown-erasures", "--revoke-old-tokens=false", "--backup-to", "new")
	u.Await(p, "only 1 people")
	u.Await(p, "people=1 ")
	u.resolves(ada, "")
	u.awaitBackup("new", 1)
	if got := u.Shell("cloakroom principals list --json --token-file 'my shop/access.token'"); strings.Count(got, `"777/1h"`) < 2 {
		t.Errorf("the operator's budget is gone:\n%s", got)
	}
}

func TestTheManualsCommandsMakeAllOlderBackupsUnreadable(t *testing.T) {
	if testing.Short() {
		t.Skip("it rotates the keys")
	}
	t.Parallel()
	page, err := os.ReadFile("../../docs/operate/backups-delete.md")
	must(t, err)
	_, section, _ := strings.Cut(string(page), "## End all older backups")
	u := newUpUser(t)
	u.Shell(u.Ready(u.Start("--safe", "--backup-to", "backups", "--backup-every", "1s")))
	u.awaitBackup("backups", 1)
	older := u.Shell(newestBackup)
	u.Shell("cp " + older + " stray.tar")
	u.Shell(strings.NewReplacer("cloakroom-data", "'my shop'", "/mnt/", "").Replace(strings.Split(section, "```")[1]))
	u.fails("cloakroom backup verify stray.tar --share-file keys/share", "opens with the shares")
	u.Shell("test ! -e " + older)
}

func TestARestoreRehearsalDoesNotDisturbTheRunningOriginal(t *testing.T) {
	u := longUpUser(t, testing.Short()).withTwoShards()
	u.Up("--safe", "--backup-to", "backups", "--backup-every", "12h")
	u.awaitBackup("backups", 0)
	ada := u.deposit()
	u.Shell("cloakroom backup save backups" + asOperator)
	page, err := os.ReadFile("../../docs/operate/backups.md")
	must(t, err)
	_, line, _ := strings.Cut(string(page), "\ncloakroom up rehearsal-data ")
	line, _, _ = strings.Cut(line, " --listen ")
	rehearsal, original := newUpUser(t), u.Home
	rehearsal.Shell("ln -s '" + original + "' original")
	rehearsal.Up(strings.Fields(strings.NewReplacer("/mnt", "original").Replace(line))...)
	rehearsal.resolves(ada, "")
	rehearsal.fails("cloakroom resolve --field email --token-file 'original/my shop/app.token' "+ada, "token")
	wantParts(t, rehearsal.Shell("cloakroom health"+asOperator), "the original still runs, leave that folder alone", "no cluster still runs on it")
	u.resolves(ada, "")
	u.Shell("cloakroom health --backups" + asOperator)
}

func TestKeysRotateSaysHowToFollowARotationThatOutlastsTheWait(t *testing.T) {
	u := longUpUser(t, testing.Short()).withTwoShards()
	u.Up()
	u.Shell("cloakroom backup save first.tar" + asOperator) // the rotation now waits for another
	u.fails("cloakroom keys rotate --wait=1s"+asOperator, "follows the rotation")
}
