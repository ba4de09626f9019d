package main

import (
	"io"
	"os"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"cloakroom/client"
	"cloakroom/cmd/cloakroom/internal/backupstore"
	"cloakroom/internal/backup"
	"cloakroom/internal/test/upuser"
	"cloakroom/internal/ui/cli"
	"cloakroom/node"
)

const withAuditorToken, withAccessToken = " --token-file 'my shop/auditor.token'", " --token-file 'my shop/access.token'"

// readAs reads a person on behalf of an actor.
func (u *upUser) readAs(actor, id string) {
	u.Shell("cloakroom resolve --field email --actor " + actor + " " + id)
}

// restoreAgain moves the folder of a stopped node away, and restores it.
func (u *upUser) restoreAgain() *upuser.Program {
	u.Helper()
	u.Shell("[ -d lost ] || mv 'my shop' lost; rm -rf 'my shop'")
	return u.Up(restoreFlags("--old-disks-wiped")...)
}

// wantReaders checks that a query finds the actors, and that it and `audit verify` report only so many losses.
func (u *upUser) wantReaders(id string, losses int, actors ...string) {
	u.Helper()
	got := u.Shell("! cloakroom audit query --json --subject " + id + withAuditorToken)
	wantParts(u.T, got, actors...)
	if strings.Count(got, `"detail"`) != losses || strings.Count(got, "log was restored from a backup") != losses {
		u.Errorf("want only %d losses: %s", losses, got)
	}
	got = u.Shell("cloakroom audit heads --json >heads" + withAuditorToken + "; cloakroom audit export --node n1 >log" + withAuditorToken +
		"; cloakroom audit verify --node n1 --heads heads log 2>&1 || true")
	if !strings.Contains(got, "no head is known") && (strings.Count(got, "gap: any entries between") != losses || strings.Contains(got, "changed")) {
		u.Errorf("want %d gaps and no change: %s", losses, got)
	}
}

func TestAuditQueriesFindEarlierReadsAfterARestore(t *testing.T) {
	t.Parallel()
	u := newUpUser(t).withTwoShards()
	u.Shell("echo 'audit: { stdout: true }' >>'my shop/node.yaml'")
	p := u.Up(timedBackups...)
	ada := u.deposit()
	u.readAs("staff-1", ada)
	p.End(syscall.SIGTERM)
	u.Shell("! grep -r -e resolve -e principal backups/audit-*")
	p = u.restoreAgain()
	u.Shell("cloakroom health --backups" + asOperator) // the first backup comes before "ready"
	u.wantReaders(ada, 1, "staff-1")
	wantParts(t, u.Shell("cloakroom audit verify"+withAuditorToken+" || true"), "n1:\n", "gap: any entries between")
	u.fails("cloakroom audit verify >/dev/null"+asOperator, "no log was checked")
	u.Await(p, `"action":"export-audit"`)
	if log := p.Log.String(); strings.Contains(log, "--accept-unknown-erasures") {
		t.Errorf("it advises a flag that was given: %s", log)
	}
}

func TestAuditLogsOutliveRotationsKillsAndTwoRestores(t *testing.T) {
	u := longUpUser(t, testing.Short()).withTwoShards()
	p := u.Up(timedBackups...)
	ada := u.deposit()
	u.readAs("staff-1", ada)
	p.End(syscall.SIGTERM) // it reports its head
	p = u.Up()
	u.Shell("cd 'my shop/data'; mv audit.log audit.log.1")
	u.readAs("staff-2", ada)
	u.Shell("gzip 'my shop/data/audit.log.1'; cloakroom keys rotate --wait=1m" + asOperator)
	must(t, syscall.Kill(u.saver(p), syscall.SIGKILL))
	u.Shell("cloakroom backup save backups --audit" + asOperator)
	u.readAs("staff-3", ada)
	u.poll("the pieces have the new key and all three reads", func() bool {
		return u.Shell(`rm -rf out; cloakroom backup verify backups --share-file keys/share --audit-out out >/dev/null || true
			echo $(zcat -f out/n1/* | grep -c '"resolve"') $(ls backups/audit-* | cut -d. -f5 | sort -u)`) == "3 2"
	})
	child := u.saver(p)
	p.End(syscall.SIGKILL)
	_ = syscall.Kill(child, syscall.SIGKILL)

	p = u.restoreAgain()
	u.wantReaders(ada, 1, "staff-1", "staff-2", "staff-3")
	u.readAs("staff-4", ada)
	p.End(syscall.SIGTERM)
	p = u.restoreAgain()
	u.wantReaders(ada, 2, "staff-1", "staff-2", "staff-3", "staff-4")
	u.awaitNothingLeft()
	u.fails("sed -i 3d log; cloakroom audit verify --node n1 --heads heads log", "not as it was written")

	u.Shell("mv 'my shop/data/audit-removed' gone") // as if the node that kept them had died
	u.poll("the logs are back", func() bool {
		return u.Shell(`for d in gone 'my shop/data/audit-removed'; do cat "$d"/n1/* | wc -c; done 2>/dev/null | uniq | wc -l || true`) == "1"
	})
	u.wantReaders(ada, 2, "staff-1", "staff-4")

	p.End(syscall.SIGTERM)
	u.Shell("truncate -s -1 $(ls backups/audit-*/*z.* | head -1)")
	u.fails("cloakroom backup verify backups --share-file keys/share", "1 pieces cannot be read")
	u.Await(u.restoreAgain(), "the restored audit logs lack a piece")
	u.resolves(ada, "")
}

func TestADeletedLogAndAnUnreadableFileAreReported(t *testing.T) {
	u := longUpUser(t, testing.Short()).withTwoShards()
	u.Up("--backup-to", "none")
	ada, save := u.deposit(), "; cloakroom backup save backups --keep 2"+asOperator
	u.readAs("staff-1", ada)
	u.Shell("mkdir backups; echo xz >'my shop/data/audit.log.1.xz'" + save)
	u.wantOutput("printf damage | dd of=$(ls backups/audit-*/*) bs=1 seek=2000 conv=notrunc; cloakroom backup verify backups 2>&1", "a piece that is damaged")
	u.followBackups("let the node read every file of its log", func(string) { u.Shell("rm 'my shop/data/audit.log.1.xz'" + save) })
	u.Shell("cloakroom backup verify backups --share-file keys/share 2>warnings; ! grep audit warnings")
	u.poll("a head is reported", func() bool { return strings.Contains(u.Shell("cloakroom audit heads"+withAuditorToken), "n1") })
	u.Shell("rm 'my shop/data/audit.log'" + save)
	u.fails("cloakroom audit verify"+withAuditorToken, "recent entries are missing")
	u.followBackups("take them out with `cloakroom backup verify", func(command string) {
		u.Shell(strings.Replace(command, "SHARE", "keys/share", 1) +
			`; for f in logs/n1/*; do case $f in *end*) ;; *) cp $f "my shop/data/audit.log.0-${f##*.}";; esac; done` + save)
	})
	// The last entries of the deleted file were those of the backup itself, and stay a gap.
	if got := u.Shell("! cloakroom audit query --json --subject " + ada + withAuditorToken); !strings.Contains(got, "staff-1") || strings.Contains(got, "entries 1 to") {
		t.Errorf("the saved entries are not back: %s", got)
	}
}

func TestASavedEntryOutlivesATrimAndAKeyRotation(t *testing.T) {
	u := longUpUser(t, testing.Short()).withTwoShards()
	u.Shell("echo 'audit: { max_size: 64KiB, keep: 1 }' >>'my shop/node.yaml'")
	u.Up("--backup-to", "none")
	ada, save := u.deposit(), "cloakroom backup save backups --keep 1"+asOperator
	u.readAs("staff-1", ada)
	u.Shell("mkdir backups; " + save)
	first := u.Shell("ls backups/audit-* | cut -d. -f3")
	operator := u.operator()
	u.poll("audit.keep has deleted the read", func() bool {
		for range 100 {
			_, err := operator.BackupAuditPiece(t.Context(), client.AuditPieceOrder{}) // the refusal is audited
			if err == nil {
				t.Fatal("an empty order was accepted")
			}
		}
		return u.Shell(`cat 'my shop'/data/audit.log* | grep -c '"resolve"' || true`) == "0"
	})
	u.Shell(save + "; cloakroom keys rotate" + asOperator)
	u.poll("only a backup without the old key is left", func() bool {
		return u.Shell(save+" >/dev/null; tar -xOf backups/*.tar manifest.json | grep -cE '\"oldest_epoch\": *2' || true") == "1"
	})
	u.Shell("cloakroom backup verify backups --share-file keys/share --audit-out logs; grep '\"resolve\"' logs/n1/*" + first + "*")
	if got := u.Shell("ls backups/audit-*/*.snap | cut -d. -f4,5 | sort -u"); got != "0.2" {
		t.Errorf("the pieces have the versions and epochs %q, want 0.2", got)
	}
	u.Shell("cloakroom audit verify" + withAuditorToken + "; ! cloakroom health" + asOperator + " | grep 'some audit files'")
}

func TestSudoABackupByRootLeavesTheSavedLogsToTheOwnerOfTheFolder(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("giving a file away needs root")
	}
	u := longUpUser(t, testing.Short()).withTwoShards()
	u.Up("--backup-to", "none")
	u.Shell("mkdir backups; chown 54321 backups; cloakroom backup save backups" + asOperator)
	if got := u.Shell("stat -c %u backups/audit-* backups/audit-*/* | sort -u"); got != "54321" {
		t.Errorf("the saved logs belong to %q", got)
	}
}

func TestErasuresAndAccessChangesTriggerADirectoryBackupAtOnce(t *testing.T) {
	u := longUpUser(t, testing.Short()).withTwoShards()
	p := u.Up("--backup-to", "backups", "--backup-every", "12h")
	u.awaitBackup("backups", 0)
	ada := u.deposit()
	u.Shell("cloakroom principals create privacy --action rights --all-fields --all-domains --out privacy.token" + withAccessToken +
		"; cloakroom backup save backups" + asOperator + "; cloakroom backup save backups --directory-only" + asOperator)
	last := ""
	for _, command := range []string{
		"restrict --all --token-file privacy.token " + ada, "principals update privacy --field email" + withAccessToken,
		"principals budget app --change-budget 9/1m" + withAccessToken, "principals revoke privacy" + withAccessToken, "erase " + ada,
	} {
		u.Shell("cloakroom " + command)
		before := last
		u.poll("one newer backup of the directory follows "+command, func() bool {
			last = u.Shell("ls backups | grep -e -auto || true")
			return last > before && !strings.Contains(last, "\n")
		})
	}
	p.End(syscall.SIGKILL)
	u.restoreAgain()
	u.fails("cloakroom get "+ada, "erased")
	u.poll("only the operator's backup of the directory is left", func() bool {
		return u.Shell("ls backups | grep -o '\\(-auto\\)\\?.directory.tar$'") == ".directory.tar"
	})
}

func TestAnAuditQueryReportsAGapForALogRestoredFromABackup(t *testing.T) {
	u := longUpUser(t, testing.Short()).withTwoShards()
	u.Up("--backup-to", "none")
	ada := u.deposit()
	u.Shell("mkdir backups 'my shop/data/audit-removed'; cloakroom backup save backups" + asOperator +
		"; cloakroom backup verify backups --share-file keys/share --audit-out logs; mv logs/n1 'my shop/data/audit-removed/n3'")
	wantParts(t, u.Shell("! cloakroom audit query --json --subject "+ada+withAuditorToken), "log was restored from a backup")
}

func TestHealthFailsWhenAnErasureCannotBeSaved(t *testing.T) {
	u := longUpUser(t, testing.Short()).withTwoShards()
	p := u.Up("--backup-to", "backups", "--backup-every", "12h")
	u.awaitBackup("backups", 0)
	u.Shell("cloakroom health --backups --wait=1m" + asOperator + "; mv backups gone; cloakroom erase " + u.deposit())
	u.poll("health names the failure", func() bool {
		return strings.Contains(u.Shell("cloakroom health --backups"+asOperator+" 2>&1 || true"), "has failed")
	})
	u.poll("a second round has failed", func() bool { return strings.Count(p.Log.String(), "the backup to ") > 1 })
	u.Shell("mv gone backups; cloakroom health --backups --wait=2m" + asOperator)
}

func TestTheSuggestedRestoreContinuesAsTheLostNode(t *testing.T) {
	u := longUpUser(t, testing.Short())
	u.Up("--backup-to", "backups", "--backup-every", "2s", "--backup-max-age", "90d", "--safe=false").End(syscall.SIGTERM)
	u.Shell("printf 'audit: { each_request: false }\\nlimits: { connections: 99 }\\n' >>'my shop/node.yaml'")
	p := u.Up()
	ada := u.deposit()
	p.End(syscall.SIGTERM)
	u.Shell("mv 'my shop' lost")

	p = u.Start("--backup-to", "backups")
	u.Refused(p, cli.ExitFailed, "--restore")
	p = u.Background("sh", "-c", "exec "+printedCommand(p))
	u.Ready(p)
	u.resolves(ada, "")
	wantParts(t, p.Out.String()+p.Log.String(), "every 2s", "kept for 90d", ":\n  limits.connections was 99, and is not set\n")
	u.Shell("grep each_request 'my shop/node.yaml'")
}

func TestHealthNamesBackupsThatNothingDeletes(t *testing.T) {
	u := longUpUser(t, testing.Short()).withTwoShards()
	p := u.Up(timedBackups...)
	u.awaitNothingLeft()
	const file = "backups/cloakroom-20260101T000000.000Z-00000000-00000000.tar"
	u.Shell("install -m 0 /dev/null " + file)
	u.awaitHealth("it names the file", func(report string) bool { return strings.Contains(report, file) })
	u.followBackups("delete that file, or give it to the user", func(string) { u.Shell("rm -f " + file) })
	p.End(syscall.SIGTERM)

	u.Await(u.Up("--backup-to", "other"), "nothing deletes the backups in")
	u.followBackups("so nothing deletes its backups, and erased people", func(command string) { u.Shell(command + asOperator) })
	u.awaitNothingLeft()
}

func TestSudoAFullBackupDiskSavesPeopleInPreferenceToAuditLogs(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("mounting a disk needs root")
	}
	u := longUpUser(t, testing.Short()).withTwoShards()
	u.Shell("mkdir backups; mount -t tmpfs -o size=8m none backups")
	defer u.Shell("umount -l backups")
	u.Up(timedBackups...).End(syscall.SIGTERM)
	u.Shell("cd 'my shop/data'; yes '{' | head -c 3000000 >>audit.log")
	u.Up()
	u.poll("the log is saved", func() bool { return u.Shell("find backups -ignore_readdir_race -size +2M") != "" })
	u.Shell("cat /dev/zero >backups/filler || true")
	u.deposit()
	u.awaitBackup("backups", 1)
	u.wantBadBackups("the people are saved, but not all audit logs")
	u.followBackups("give that disk more room", func(string) { u.Shell("rm backups/filler") })
	u.awaitNothingLeft()
}

func TestSudoCheckConfigAsksAsTheOwnerOfTheFolder(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("acting as another user needs root")
	}
	u := newUpUser(t)
	u.Up().End(syscall.SIGTERM)
	const check = "cloakroom node check-config --config 'my shop/node.yaml' --share-file keys/share 2>&1"
	if got := u.Shell("chmod 755 . ..; chown -R 54321 'my shop' keys; " + check); strings.Contains(got, "54321") {
		t.Errorf("got %s", got)
	}
	u.wantOutput("chown 0 keys/share 'my shop/data/node.key'; "+check, "keys/share. Run `chown 54321", "data/node.key'. Run `chown 54321")
}

func TestPiecesThatABackupReplacesMeanwhileAreStillRead(t *testing.T) {
	u := longUpUser(t, testing.Short()).withTwoShards()
	u.Up()
	ada, dir := u.deposit(), u.Shell("mkdir backups; pwd")
	save := "cloakroom backup save backups" + asOperator
	u.Shell(save)
	sources, pieces, err := backupstore.Sources(t.Context(), []string{dir + "/backups"}, "", time.Time{}, nil, func(text string) { t.Error(text) })
	must(t, err)
	u.readAs("staff-1", ada)
	u.Shell(save)
	if _, err := pieces[0].Read(); err == nil {
		t.Fatal("the second backup has not replaced the piece")
	}

	made, err := node.PrepareRestore(node.RestoreConfig{Folder: dir + "/drill", Name: "n2", Backups: sources, AuditPieces: pieces})
	if err != nil || len(made.Warnings) > 0 || made.AuditTime.IsZero() {
		t.Errorf("restore: %+v, %v", made, err)
	}
	file, err := sources[0].Open()
	must(t, err)
	defer file.Close()
	a, err := backup.Read(file, nil)
	must(t, err)
	open := func(*backup.Archive) (io.ReadCloser, error) { return sources[0].Open() }
	_, err = node.ExtractAuditLogs(&backup.Set{Files: []*backup.Archive{a}, Pieces: pieces}, open, [][]byte{[]byte(u.Shell("cat keys/share"))}, dir+"/out", true, nil)
	must(t, err)
	u.Shell(`grep -r '"resolve"' out/n1`)
}

func TestVerifyAdvisesReturningEntriesThatTheBackupsHave(t *testing.T) {
	u := longUpUser(t, testing.Short()).withTwoShards()
	u.Up("--backup-to", "none")
	ada, save := u.deposit(), "cloakroom backup save backups --keep 2"+asOperator
	u.readAs("staff-1", ada)
	u.Shell("mkdir backups; mv 'my shop/data/audit.log' 'my shop/data/audit.log.1'")
	u.readAs("staff-2", ada)
	u.Shell(save + "; sed -i '$d' 'my shop/data/audit.log.1'; " + save)
	got := u.Shell("! cloakroom audit verify" + withAuditorToken)
	advice := regexp.MustCompile("cloakroom backup verify [^`]*").FindString(got)
	if advice == "" || strings.Contains(got, "--accept-loss") {
		t.Fatalf("want only the advice to return the entries: %s", got)
	}
	u.Shell(strings.NewReplacer("FOLDER", "backups", "SHARE", "keys/share").Replace(advice) +
		`; for f in logs/n1/*; do case $f in *end*) ;; *) cp $f "my shop/data/audit.log.0-${f#*audit.log.}";; esac; done`)
	u.Shell("cloakroom audit verify" + withAuditorToken)
	wantParts(t, u.Shell("cloakroom audit query --subject "+ada+withAuditorToken), "staff-1", "staff-2")
}
