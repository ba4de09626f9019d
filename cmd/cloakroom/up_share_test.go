package main

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"cloakroom/internal/test/upuser"
	"cloakroom/internal/ui/cli"
	"cloakroom/securemem/recovery"
)

// printedCommand returns the command of up that a refusal offers.
func printedCommand(p *upuser.Program) string {
	return strings.TrimSpace(regexp.MustCompile(`(?m)^    cloakroom up .*`).FindString(p.Log.String()))
}

// runPrinted starts the command that a refusal offers, with the user's home folder in place of /mnt.
func (u *upUser) runPrinted(refused *upuser.Program) *upuser.Program {
	return u.Background("sh", "-c", "exec "+strings.ReplaceAll(printedCommand(refused), "/mnt/", ""))
}

// refusedExactly runs up with only these flags, and wants a refusal.
func (u *upUser) refusedExactly(code int, want string, args ...string) *upuser.Program {
	u.Helper()
	p := u.StartExactly(args...)
	u.Refused(p, code, want)
	return p
}

func TestAFirstRunWithoutItsTwoPlacesChangesNothingAndPrintsOneCommand(t *testing.T) {
	t.Parallel()
	u := newUpUser(t)
	own := " --listen " + u.Addrs[0] + " --memory-lock off"
	for args, want := range map[string]string{
		"":                              own + " --share-file /mnt/keys/share --backup-to /mnt/backups",
		"--backup-to b --memory-only":   " --backup-to b" + own + " --memory-only --share-file /mnt/keys/share",
		"--share-file s --safe=false":   own + " --safe=false --share-file s --backup-to /mnt/backups",
		"--api-name a,b --share-file s": " --api-name a --api-name b" + own + " --share-file s --backup-to /mnt/backups",
		"--share-command c":             own + " --share-command c --share-file /mnt/keys/share --backup-to /mnt/backups",
	} {
		p := u.refusedExactly(cli.ExitUsage, "a new cluster needs", strings.Fields(args)...)
		if got := printedCommand(p); got != "cloakroom up 'my shop'"+want || strings.Count(p.Log.String(), "cloakroom up") != 1 {
			t.Errorf("with %q, want one command with%s, got:\n%s", args, want, &p.Log)
		}
		if got := u.Shell("find . -mindepth 1"); got != "./keys" {
			t.Errorf("with %q, the home folder holds:\n%s", args, got)
		}
	}
}

func TestAFirstRunRefusesAnUnsafePlaceForTheShare(t *testing.T) {
	t.Parallel()
	u := newUpUser(t)
	u.Shell("mkdir 'my shop' backups; ln -s 'my shop' to-folder; ln -s backups to-backups; ln -s nowhere dangling; echo mine >taken")
	for path, want := range map[string]string{
		"my shop/share":       "name a path outside",
		"to-folder/share":     "name a path outside",
		"keys/../my shop/a/b": "name a path outside",
		"backups/share":       "the share lies in that folder",
		"to-backups/share":    "the share lies in that folder",
		"taken":               "may be the share of another cluster",
		"dangling":            "may be the share of another cluster",
		"unmounted/share":     "mount its disk",
		"keys":                "want the path of a new file",
		"new/":                "want the path of a file",
		"-":                   "want the path of a new file",
	} {
		u.Refused(u.Start("--share-file", path, "--backup-to", "backups"), cli.ExitUsage, want)
		u.isEmpty()
	}
	u.wantOutput("cat taken", "mine")
}

func TestAFirstRunRefusesAPlaceThatARebootLosesWhileTheFolderSurvives(t *testing.T) {
	t.Parallel()
	u := newUpUser(t)
	if u.Shell("stat -f -c %T /dev/shm || true") != "tmpfs" || u.Shell("stat -f -c %T .") == "tmpfs" {
		t.Skip("it needs a disk, and a file system in memory")
	}
	memory := u.Shell("mktemp -d -p /dev/shm")
	t.Cleanup(func() { must(t, os.RemoveAll(memory)) })
	must(t, os.Symlink(memory, filepath.Join(u.Home, "link")))
	for _, flag := range []string{"--share-file", "--backup-to"} {
		u.Refused(u.Start(flag, "link/new"), cli.ExitUsage, "a reboot would lose it")
		u.isEmpty()
		u.Shell(`test -z "$(ls -A link/)$(ls -A keys)"`)
	}
}

func TestSomebodyNewRestoresALostDiskWithOnlyThePrintedCommands(t *testing.T) {
	t.Parallel()
	u := newUpUser(t)
	first := u.refusedExactly(cli.ExitUsage, "a new cluster needs")
	p := u.runPrinted(first)
	u.Ready(p)
	ada := u.deposit()
	u.fails("cloakroom erase --yes "+ada, "only with a delay")
	p.End(syscall.SIGTERM)
	u.Shell("! grep -r cloakroom-share-1 'my shop' backups; mv 'my shop' lost")

	p = u.runPrinted(first)
	u.Refused(p, cli.ExitFailed, "no cluster was created")
	p = u.runPrinted(p)
	u.Ready(p)
	u.resolves(ada, "")
	u.fails("cloakroom erase --yes "+ada, "only with a delay")
	u.fails("cloakroom principals list --token-file lost/access.token", "revoked")
	u.Shell("ls backups/*.expires; cloakroom health --backups" + asOperator)
	p.End(syscall.SIGTERM)
}

func TestARestoreWorksRightAfterTheShareWasReplaced(t *testing.T) {
	u := longUpUser(t, testing.Short()).withTwoShards()
	flags := []string{"--backup-to", "backups", "--backup-every", "1h"}
	p := u.Up(flags...)
	ada := u.deposit()
	p.End(syscall.SIGTERM)
	u.Shell("cp -a backups earlier")
	p = u.Up()
	u.poll("the start is saved", func() bool {
		return u.Shell(newestBackup+" | xargs basename") != u.Shell("cd earlier; ls *"+fullBackups+" | tail -1")
	})
	u.Shell("cloakroom keys rekey --replace --share-file keys/share" + asOperator)
	u.poll("the new share opens a backup", func() bool {
		return u.Shell("cloakroom backup verify backups --share-file keys/share >/dev/null 2>&1 && echo opens || true") == "opens"
	})
	u.cutPower(p)

	flags = append(flags, "--share-file", "keys/share", "--accept-unknown-erasures", "--restore")
	u.Shell("rm -r 'my shop'")
	p = u.Start(append(flags, "backups")...)
	u.Ready(p)
	u.resolves(ada, "")
	p.End(syscall.SIGTERM)

	u.Shell("rm -r 'my shop'")
	p = u.Start(append(flags, "earlier")...)
	u.Refused(p, cli.ExitUsage, u.Shell("ls keys/share.old-*"))
	u.Shell("cp keys/share newer; " + regexp.MustCompile(`mv .* && mv .*`).FindString(p.Log.String()))
	p = u.Start(append(flags, "earlier")...)
	u.Ready(p)
	u.resolves(ada, "")
	// The newer share is kept, and the manual's command replaces the one in force.
	u.Shell("cmp newer keys/share.old-* && cloakroom keys rekey --replace --share-file keys/share" + asOperator)
	p.End(syscall.SIGTERM)
}

func TestUpRemembersItsShareAndWaitsWhileThatIsMissing(t *testing.T) {
	u := longUpUser(t, testing.Short())
	p := u.Up()
	ada := u.deposit()
	p.End(syscall.SIGTERM)
	u.Shell("mv keys/share.fingerprint noted")
	p = u.Background("sh", "-c", `cd /; exec cloakroom up "$0"`, u.Dir)
	u.Ready(p)
	u.Shell("cloakroom keys rekey --replace --share-file keys/share" + asOperator)
	p.End(syscall.SIGTERM)
	u.Shell("cmp noted keys/share.fingerprint; mv keys/share moved; mv keys/share.old-* replaced")

	u.Shell("cp " + filepath.Join(newUpUser(t).withTwoShards().Home, upuser.Share) + " keys/share")
	u.Refused(u.Start(), cli.ExitUsage, "Name the right share with --share-file")
	u.Shell("rm keys/share")

	// Neither a mistyped path nor a replaced share takes the place of the saved path.
	u.Refused(u.Start("--share-file", "mistyped"), cli.ExitUsage, "mistyped")
	for _, flags := range [][]string{{"--share-file", "replaced"}, nil} {
		p = u.Start(flags...)
		u.Await(p, "this node waits")
		u.Shell("cloakroom unseal < moved")
		u.Ready(p)
		u.resolves(ada, "")
		p.End(syscall.SIGTERM)
	}
	wantParts(t, p.Log.String(), "The share is not in "+filepath.Join(u.Home, upuser.Share), "waits for: cloakroom unseal --addr "+u.Addrs[1])
	u.Shell("test ! -e replaced.fingerprint")
}

func TestAnOlderFolderKeepsItsSettingsAndIsWarnedOfUntilItsShareHasMoved(t *testing.T) {
	u := longUpUser(t, testing.Short()).withTwoShards()
	u.Shell("rm 'my shop/up.json'; mv keys/share 'my shop'")
	p := u.Up()
	u.Await(p, "Move the file to another disk")
	u.Await(p, "runs without --safe")
	u.Shell("cloakroom erase --yes " + u.deposit() + "; ! grep keep 'my shop/node.yaml'")
	p.End(syscall.SIGTERM)

	u.Shell("cp 'my shop/share' copy")
	p = u.Up("--share-file", "copy") // the original is still in the folder
	u.followBackups("move the file to another disk, and start `up` once", func(string) {
		p.End(syscall.SIGTERM)
		u.Shell("rm copy; mv 'my shop/share' keys")
		p = u.Up("--share-file", upuser.Share)
	})
	p.End(syscall.SIGTERM)
	if out := u.Up().Out.String(); strings.Contains(out, "can read everybody") {
		t.Errorf("it still warns of the share:\n%s", out)
	}
	u.Shell("cloakroom erase --yes " + u.deposit())
}

func TestADiskThatIsLostBeforeTheFirstBackupWithPeopleGetsARestoreCommand(t *testing.T) {
	u := longUpUser(t, testing.Short())
	flags := []string{"--share-file", upuser.Share, "--backup-to", "backups"}
	u.Up(flags...).End(syscall.SIGKILL)
	u.Shell("rm -r 'my shop'")
	u.Ready(u.runPrinted(u.refusedExactly(cli.ExitUsage, "has no backup with people", flags...)))
	u.resolves(u.deposit(), "")
}

// interruptAfterTheShare leaves the folder as a first run does that is killed after it has written the share.
func (u *upUser) interruptAfterTheShare() {
	share, err := os.ReadFile(filepath.Join(u.withTwoShards().Home, upuser.Share))
	must(u.T, err)
	shares, err := recovery.FingerprintOf(share)
	must(u.T, err)
	u.replaceIn("up.json", "{", `{"backup_to": "none", "founding": "`+shares+`", `)
	u.Shell("mv 'my shop/data' 'my shop/.cloakroom-founding'; cp keys/share copy")
}

func TestAnInterruptedFirstRunGoesOnWithItsOwnShareAndOverwritesNoOther(t *testing.T) {
	u := longUpUser(t, testing.Short())
	u.interruptAfterTheShare()
	foreign := filepath.Join(newUpUser(t).withTwoShards().Home, upuser.Share)
	u.Shell("cp " + foreign + " keys/share")
	u.Refused(u.Start(), cli.ExitUsage, "may be the share of another cluster")
	u.Shell("cmp " + foreign + " keys/share; cp copy keys/share")
	u.Await(u.Up(), "WITHOUT THE SHARE")
	u.resolves(u.deposit(), "")
	u.Shell("cmp copy keys/share; ! grep founding 'my shop/up.json'")
}

func TestAFirstRunWithAShareCommandWritesTheShareForThatCommand(t *testing.T) {
	u := longUpUser(t, testing.Short())
	flags := []string{"--share-file", upuser.Share, "--backup-to", "backups", "--share-command", "cat device"}
	p := u.Up(flags...)
	ada := u.deposit()
	p.End(syscall.SIGTERM)
	u.Shell("mv keys/share device")
	u.Up(flags...).End(syscall.SIGTERM)

	u.Shell("rm -r 'my shop'")
	p = u.runPrinted(u.refusedExactly(cli.ExitFailed, "no cluster was created", flags...))
	u.Ready(p)
	u.resolves(ada, "")
	p.End(syscall.SIGTERM)
}

func TestARestoreNeedsAPlaceForBackupsAndChecksTheSigner(t *testing.T) {
	u := longUpUser(t, testing.Short()).withTwoShards()
	p := u.Up("--backup-to", "backups")
	ada, cluster := u.deposit(), u.clusterFingerprint()
	p.End(syscall.SIGTERM)
	u.Shell("rm -r 'my shop'; ls -R backups >before")
	restore := []string{"--restore", "backups", "--share-file", upuser.Share, "--accept-unknown-erasures"}
	p = u.refusedExactly(cli.ExitUsage, "For a rehearsal, write --backup-to none", restore...)
	wantParts(t, printedCommand(p), "--backup-to backups")
	u.Shell("test ! -e 'my shop'")

	restore = append(restore, "--backup-to", "none")
	u.Shell("rm keys/share.fingerprint")
	u.refusedExactly(cli.ExitUsage, "is signed by "+cluster, restore...)
	u.Shell("echo damaged >keys/share.fingerprint")
	withCluster := u.refusedExactly(cli.ExitUsage, "holds no fingerprint", restore...)
	upuser.WriteText(t, u.Home, "keys/share.fingerprint", "\ufeffsha256:"+strings.Repeat("A", 43)+"\r\n") // as Notepad saves it
	u.refusedExactly(cli.ExitFailed, "may be forged", restore...)
	u.isEmpty()

	p = u.runPrinted(withCluster) // --cluster wins over the file
	u.Ready(p)
	u.resolves(ada, "")
	u.Shell("cloakroom erase --yes " + ada) // the lost node had no --safe
	p.End(syscall.SIGTERM)
	u.wantOutput("ls -R backups | cmp - before; cat keys/share.fingerprint", cluster)
}

func TestSudoAFirstRunRefusesAShareInAContainersOwnLayer(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("mounting a layer needs root")
	}
	u := newUpUser(t)
	u.Shell("mkdir image layer; mount -t tmpfs none layer; mkdir layer/upper layer/work")
	defer u.Shell("umount -l layer")
	u.Shell("mount -t overlay -o lowerdir=image,upperdir=layer/upper,workdir=layer/work none keys")
	defer u.Shell("umount -l keys")
	u.Refused(u.Start(), cli.ExitUsage, "a new container would lose it")
	u.isEmpty()
}
