package main

import (
	"context"
	"fmt"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"cloakroom/client"
	"cloakroom/internal/test/ports"
	"cloakroom/internal/ui/cli"
	"cloakroom/internal/wait"
	"cloakroom/securemem"
)

var timedBackups = []string{"--safe", "--backup-to", "backups", "--backup-every", "1s"}

func restoreFlags(more ...string) []string {
	return append(append([]string{"--restore", "backups", "--share-file", "keys/share", "--accept-unknown-erasures"}, timedBackups...), more...)
}

// poll is upuser.Until for a condition that starts the program. It asks less often, and so leaves the processor to the node.
func (u *upUser) poll(what string, ask func() bool) {
	u.Helper()
	ctx, cancel := context.WithTimeout(u.Context(), time.Minute)
	defer cancel()
	for !ask() {
		if wait.For(ctx, 250*time.Millisecond) != nil {
			u.Fatalf("gave up waiting until %s", what)
		}
	}
}

// withoutBuildWarning removes the warning that a node rightly gives under a plain `go test`, without GOEXPERIMENT.
func withoutBuildWarning(report string) string {
	if securemem.ErasureOn() {
		return report
	}
	return regexp.MustCompile(`warning: on \S+, this build does not wipe .*\n`).ReplaceAllString(report, "")
}

// awaitHealth waits until the output of `health --backups`, followed by its exit code, is as wanted.
func (u *upUser) awaitHealth(what string, wanted func(string) bool) (report string) {
	u.Helper()
	defer func() {
		if !wanted(report) {
			u.Log(report)
		}
	}()
	u.poll(what, func() bool {
		report = u.Shell("cloakroom health --backups" + asOperator + " && echo exit 0 || echo exit $?")
		report = withoutBuildWarning(report)
		return wanted(report)
	})
	return report
}

// followBackups waits for the advice, and then until the remedy has ended it. The remedy gets the advice's first command.
func (u *upUser) followBackups(advice string, remedy func(command string)) {
	u.Helper()
	report := u.awaitHealth("health advises "+advice, func(report string) bool { return strings.Contains(report, advice) })
	remedy(regexp.MustCompile("`(.*?)`").FindStringSubmatch(report[strings.Index(report, advice):] + "``")[1])
	u.awaitHealth("that has helped", func(report string) bool { return !strings.Contains(report, advice) })
}

func (u *upUser) expireOld(command string) { u.wantOutput(command+asOperator, "expiring") }

func (u *upUser) clusterFingerprint() string {
	return u.Shell("cloakroom status" + asOperator + ` | sed -n "s/^cluster's fingerprint *//p"`)
}

// awaitNothingLeft waits until `health --backups` passes without a warning.
func (u *upUser) awaitNothingLeft() {
	u.Helper()
	u.awaitHealth("nothing is left", func(report string) bool {
		return strings.HasSuffix(report, "exit 0") && !strings.Contains(report, "warning: ")
	})
}

// wantBadBackups checks that both forms of `health` tell of a fault.
func (u *upUser) wantBadBackups(text string) {
	u.Helper()
	u.awaitHealth(text, func(report string) bool { return strings.Contains(report, text) && strings.HasSuffix(report, "exit 3") })
	u.wantOutput("cloakroom health"+asOperator, "the cluster is well, but its backups are not\n", text)
}

func TestACopyOfTheFolderDoesNotSpoilTheBackups(t *testing.T) {
	u := longUpUser(t, testing.Short()).withTwoShards()
	p := u.Up(timedBackups...)
	ada := u.deposit()
	p.End(syscall.SIGTERM)

	u.Shell("cp -a 'my shop' trial")
	p = u.Background("cloakroom", "up", "trial")
	u.Await(p, "is a copy of")
	u.Ready(p)
	u.Shell(`echo '{"email":"test@example.org"}' | cloakroom deposit --id ` + ada)
	p.End(syscall.SIGTERM)
	ofCopy := u.Shell(newestBackup)

	u.Refused(u.Start(), cli.ExitFailed, "Only if a copy of this node")
	u.Shell("mv backups disk") // the node cannot compare, and meets the copy's backups later
	p = u.Up()
	u.Shell("mv disk backups")
	u.wantBadBackups("of another history")
	u.wantBadBackups("keep those backups, stop the node, and restore")
	from := time.Now().Format(time.RFC3339Nano)
	u.Shell(`echo '{"email":"oops@example.org"}' | cloakroom deposit --id ` + ada)
	revert := fmt.Sprintf("echo %s | cloakroom backup revert --from %s --to %s%s ", ada, from, time.Now().Format(time.RFC3339Nano), asOperator)
	u.fails(revert+"backups", "copies of a node")
	u.fails(revert+ofCopy, "of a copy of this cluster")
	u.fails("cloakroom backup verify backups", "several histories")
	u.fails("cloakroom backup verify "+ofCopy+" $("+newestBackup+")", "ran separately")

	u.followBackups("tell the real cluster to keep its own history, with", u.expireOld)
	u.Shell(revert + "backups; cloakroom backup verify backups; test -e " + ofCopy)
	u.resolves(ada, "")
	u.awaitHealth("only the audit entries of the copy are left", func(report string) bool {
		return strings.HasSuffix(report, "exit 0") && strings.Count(report, "warning: ") == 1 && strings.Contains(report, "has some audit files of n1")
	})
	p.End(syscall.SIGTERM)
}

func TestUpNoticesALostDiskAndOneRestoreCommandLeavesNoFollowUpSteps(t *testing.T) {
	u := longUpUser(t, testing.Short())
	p := u.Up(timedBackups...)
	cluster := u.clusterFingerprint()
	u.Await(p, "The cluster's fingerprint is "+cluster+"\n")
	ada := u.deposit()
	p.End(syscall.SIGTERM)
	u.Shell("mv 'my shop' lost")

	u.Refused(u.Start(append(timedBackups, "--advertise", "localhost")...), cli.ExitFailed, " --advertise localhost --backup-every 1s")
	u.isEmpty()
	p = u.Up(append(timedBackups, "--init-once=false", "--share-file", "keys/second")...)
	u.Await(p, "--restore backups --accept-unknown-erasures --share-file SHARE")
	u.Await(p, "erased after the backup reappear")
	u.wantBadBackups("may be lost or not mounted")
	u.followBackups("mount the disk or run `cloakroom up NEW-FOLDER", func(command string) {
		p.End(syscall.SIGTERM)
		hints := command + u.Shell("cloakroom backup verify backups 2>&1 || cloakroom backup verify $(ls backups/*.tar | head -1) --cluster sha256:"+strings.Repeat("A", 43)+" 2>&1 || true")
		if strings.Contains(hints, cluster) || strings.Count(hints, "--cluster") != 2 {
			t.Errorf("want two hints without the backups' own fingerprint, got:\n%s", hints)
		}
		flags := restoreFlags("--old-disks-wiped")
		u.Shell("rm -r 'my shop'")
		for _, step := range []string{"The restore needs about", "the cluster is restored"} {
			killed := u.Start(flags...)
			u.Await(killed, step)
			must(t, killed.Pause())
			unfinished := u.Shell("grep -c restoring 'my shop/data/node.json' || true") != "0"
			if killed.End(syscall.SIGKILL); !unfinished {
				u.Shell("rm -r 'my shop'") // the restore was faster than the signal
			}
		}
		p = u.Up(flags...)
	})
	u.awaitNothingLeft()
	u.resolves(ada, "")
	if got := p.Log.String(); !strings.Contains(got, "number of shards, which is 4") || strings.Contains(got, "cluster.shards") {
		t.Errorf("want the backup's four shards without a warning, got:\n%s", got)
	}
	for _, name := range []string{"app", "operator", "access", "auditor", "backup"} {
		u.fails("cloakroom principals list --token-file lost/"+name+".token", "revoked")
	}
	if got := u.Shell("cloakroom principals list --token-file 'my shop/access.token'"); strings.Contains(got, "-restored-") {
		t.Errorf("got new principals:\n%s", got)
	}
	u.wantOutput("grep -c -e revoke-old-tokens -e note-wiped 'my shop/data/audit.log'", "2")
	p.End(syscall.SIGTERM)
}

func TestHealthListsTheStepsThatRemainAfterARestore(t *testing.T) {
	u := longUpUser(t, testing.Short()).withTwoShards()
	p := u.Up(timedBackups...)
	u.deposit()
	u.Shell("mkdir usb; cloakroom backup save usb" + asOperator)
	u.deposit()
	p.End(syscall.SIGTERM)
	u.Shell("mv 'my shop' lost")

	p = u.Up(restoreFlags("--revoke-old-tokens=false", "--expire-old-backups=false")...)
	u.followBackups("once nobody is missing, let them be deleted in their turn with", u.expireOld)
	u.followBackups("give the application its new app.token, then run", func(command string) {
		u.wantOutput(command+" --token-file 'my shop/access.token' | wc -l", "5")
	})
	u.followBackups("save there again, as before the restore", func(command string) { u.Shell("rm -r usb; " + command + asOperator) })
	u.Shell("cloakroom nodes wiped n1" + asOperator)
	u.awaitNothingLeft()
	p.End(syscall.SIGTERM)
}

func TestHealthSaysWhySavingHasStopped(t *testing.T) {
	u := longUpUser(t, testing.Short()).withTwoShards()
	p := u.Up("--safe", "--backup-to", "none")
	u.followBackups("start saving, with `up --backup-to`", func(string) {
		p.End(syscall.SIGTERM)
		p = u.Up(timedBackups...)
	})
	u.awaitBackup("backups", 0)
	u.Shell("rm backups/cloakroom-folder-*")
	u.deposit()
	u.awaitBackup("backups", 1)
	u.awaitNothingLeft()

	u.Shell("mv backups disk; mkdir backups")
	u.wantBadBackups("may not be mounted")
	u.followBackups("mount the disk, and the next backup ends this warning", func(string) { u.Shell("rmdir backups; mv disk backups") })
	u.Shell("mv backups emptied; mkdir backups")
	u.followBackups("only if you have emptied or replaced the folder on purpose, run", func(command string) { u.Shell(command + asOperator) })
	u.awaitBackup("backups", 1)
	u.awaitNothingLeft() // the saver deletes a file that is cut before it has read it back
	u.Shell("truncate -s 2000 $(" + newestBackup + ")")
	u.awaitBackup("backups", 1)

	u.Shell("cloakroom principals revoke $(cloakroom principals list --token-file 'my shop/access.token' | grep -o '^backup-[^ ]*') --token-file 'my shop/access.token'")
	p.End(syscall.SIGKILL)
	p = u.Up()
	u.wantBadBackups("is revoked")
	u.followBackups("for `up`, delete backup.token and restart the node", func(string) {
		p.End(syscall.SIGTERM)
		u.Shell("rm 'my shop/backup.token'")
		p = u.Up()
	})

	u.followBackups("it is cut short", func(string) { u.Shell("for f in backups/*.tar; do cloakroom backup verify $f || rm $f; done") })

	const timer = "cloakroom backup save nightly --keep 2" + asOperator
	u.Shell("mkdir nightly; " + timer + "; test $(ls nightly | grep -cv ^audit-) = 1")
	u.Shell("mv nightly aside")
	u.fails(timer, "want a folder that exists")
	u.wantBadBackups("want a folder that exists")
	u.followBackups("remove the cause, and the next backup ends this warning", func(string) { u.Shell("mv aside nightly; " + timer) })
	u.awaitNothingLeft()

	// A timer waits for its node, and a second saver may share the folder.
	fingerprint := u.Shell("cloakroom backup verify backups | awk '$1 == \"cluster\" { print $2 }'")
	dead, err := ports.Free(1)
	must(t, err)
	u.fails("cloakroom backup save backups --wait=1h --timeout 1s --token-file 'my shop/app.token' --fingerprint "+fingerprint+" --addr "+u.Addrs[1]+","+dead[0], "403")
	p.End(syscall.SIGTERM)
	second := u.Background("cloakroom", "backup", "save", "backups", "--max-age", "30d", "--wait=1m", "--timeout", "1s", "--token-file", "my shop/backup.token",
		"--addr", dead[0]+","+u.Addrs[1], "--fingerprint", fingerprint)
	u.Await(second, "is tried again")
	p = u.Up()
	u.Await(second, "saved and was read back")
	u.awaitNothingLeft()
	p.End(syscall.SIGTERM)
}

func TestBackupSaveDoesNotSaveAgainIfPruningFails(t *testing.T) {
	u := longUpUser(t, testing.Short()).withTwoShards()
	u.Up()
	u.Shell("mkdir -p nightly/unreadable.tar timed/unreadable.tar")
	u.wantOutput("cloakroom backup save nightly --keep 14 --wait=5s"+asOperator+" 2>&1", "receipts must assume")
	u.fails("cloakroom backup save timed --max-age 30d --wait=5s"+asOperator, "is complete")
	if got := u.Shell("ls nightly/cloakroom-2* timed/cloakroom-2* | wc -l"); got != "2" {
		t.Errorf("got %s backups, want one in each folder", got)
	}
}

func TestABackupJobWritesNothingBeneathTheMountPointOfAMissingDisk(t *testing.T) {
	u := longUpUser(t, testing.Short()).withTwoShards()
	u.Up("--safe", "--backup-to", "none")
	const save = "cloakroom backup save mnt" + asOperator
	u.Shell("mkdir mnt; " + save + " --keep 2; mv mnt disk; mkdir mnt")
	for _, flags := range []string{"", " --keep 2", " --max-age 30d", " --directory-only"} {
		u.fails(save+flags, "may not be mounted")
	}
	u.wantBadBackups("may not be mounted")
	loop := u.Background("sh", "-c", u.Exports+"exec "+save+" --every 1s")
	u.Await(loop, "may not be mounted")
	u.Shell("rmdir mnt; mv disk mnt") // rmdir fails unless the folder is empty
	u.Await(loop, "work again")
	loop.End(syscall.SIGTERM)
	u.awaitNothingLeft()

	u.Shell("rm -r mnt/*")
	u.fails(save, "cloakroom backup forget")
	u.Shell("cloakroom backup forget $PWD/mnt" + asOperator + "; " + save)
}

func TestAFolderThatIsRecordedAsHiddenCountsUntilItIsForgotten(t *testing.T) {
	u := longUpUser(t, testing.Short()).withTwoShards()
	u.Up("--backup-to", "none")
	const save = "cloakroom backup save mnt --keep 2" + asOperator
	u.Shell("mkdir mnt beneath; touch beneath/cloakroom-folder-A-on-0000abcd; " + save)
	hidden := client.BackupStore{ID: "A-on-0000abcd", Name: u.Home + "/mnt/", Failure: "hidden: backups lie beneath the mount point"}
	must(t, u.operator().ReportBackupStore(t.Context(), hidden))

	u.fails("mv mnt disk; mv beneath mnt; "+save, "may not be mounted")
	u.Shell("mv mnt beneath; mv disk mnt; " + save)
	u.followBackups("unmount the disk, delete the files that then appear in that folder", func(command string) {
		u.Shell("rm -r beneath; " + command + asOperator)
	})
}

func TestHealthNeverSaysToDeleteTheBackupsThatUpIsSaving(t *testing.T) {
	u := longUpUser(t, testing.Short()).withTwoShards()
	u.Up(timedBackups...).End(syscall.SIGTERM)
	u.Shell("mv backups old-disk; mkdir backups")
	u.Up("--backup-to", "none").End(syscall.SIGTERM)
	p := u.Up(timedBackups...)
	u.awaitHealth("the first folder is told from the second", func(report string) bool {
		if strings.Contains(report, "delete its backups") {
			t.Fatalf("got:\n%s", report)
		}
		return strings.Contains(report, "a second folder")
	})
	u.followBackups("keep the backups that are being saved to that path", func(command string) { u.Shell(command + asOperator) })
	p.End(syscall.SIGTERM)
}
