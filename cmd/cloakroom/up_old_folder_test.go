package main

import (
	"regexp"
	"strings"
	"syscall"
	"testing"

	"cloakroom/internal/test/upuser"
	"cloakroom/internal/ui/cli"
)

const olderThanBackup = "is older than its own backup"

// rollBack erases a person and then puts back an earlier copy of the node's folder. It returns the people who stay and go.
func (u *upUser) rollBack() (kept, erased string) {
	p := u.Up(timedBackups...)
	kept = u.deposit()
	erased = u.deposit()
	u.Shell("cloakroom principals create officer --action erase --out officer.token --token-file 'my shop/access.token'")
	p.End(syscall.SIGTERM)
	u.Shell("cp -a 'my shop' snapshot")
	p = u.Up()
	u.Shell("cloakroom erase --yes --token-file officer.token " + erased)
	p.End(syscall.SIGTERM)
	u.Shell("rm -r 'my shop'; mv snapshot 'my shop'")
	return kept, erased
}

// printedCommand returns the indented line of a refusal that begins with start.
func (u *upUser) printedCommand(p *upuser.Program, start string) string {
	u.Helper()
	line := regexp.MustCompile(`(?m)^ +` + start + `.*$`).FindString(p.Log.String())
	if line == "" {
		u.Fatalf("no command %q in:\n%s", start, &p.Log)
	}
	return line
}

func TestARolledBackDiskDoesNotServeBesideNewerBackups(t *testing.T) {
	u := longUpUser(t, testing.Short()).withTwoShards()
	kept, erased := u.rollBack()
	const listing = "ls -lR --full-time backups"
	before := u.Shell(listing)
	var refused *upuser.Program
	for range 3 {
		refused = u.Start()
		u.Refused(refused, cli.ExitFailed, olderThanBackup)
	}
	u.fails("cloakroom node run --config 'my shop/node.yaml' --share-file "+upuser.Share, "cloakroom backup restore")
	if after := u.Shell(listing); after != before {
		t.Errorf("the refused starts have changed the backups from\n%s\nto\n%s", before, after)
	}

	p := u.Background("sh", "-c", "exec "+u.printedCommand(refused, "cloakroom up"))
	u.Ready(p)
	u.resolves(kept, "")
	if got := u.Shell("cloakroom resolve --field email " + erased + " || true"); strings.Contains(got, "ada@") {
		t.Errorf("the erased person is back: %s", got)
	}
	p.End(syscall.SIGTERM)
	u.Refused(u.Start(), cli.ExitFailed, olderThanBackup) // the restored cluster has replaced it
}

func TestARolledBackDiskThatHasSavedItsOwnBackupIsStillRefused(t *testing.T) {
	u := longUpUser(t, testing.Short()).withTwoShards()
	p := u.Up(timedBackups...)
	ada := u.deposit()
	u.Shell("cloakroom principals create officer --action erase --out officer.token --token-file 'my shop/access.token'")
	p.End(syscall.SIGTERM)
	u.Shell("cp -a 'my shop' snapshot")
	p = u.Up()
	bob := u.deposit()
	u.Shell("cloakroom erase --yes --token-file officer.token " + ada)
	p.End(syscall.SIGTERM)
	knowsBetter := u.Shell(newestBackup)

	u.Shell("rm -r 'my shop'; mv snapshot 'my shop'; mv backups disk; mkdir backups")
	u.Up().End(syscall.SIGTERM)
	p = u.Up()
	u.Shell("rmdir backups; mv disk backups")
	u.wantBadBackups(knowsBetter)
	p.End(syscall.SIGTERM)
	if got := u.Shell("cloakroom backup verify backups 2>&1 || true"); strings.Contains(got, "--cluster") || !strings.Contains(got, knowsBetter+" (people: 1; erased: 1;") {
		t.Errorf("want the two histories told apart, and no --cluster, got:\n%s", got)
	}

	refused := u.Start()
	u.Refused(refused, cli.ExitFailed, knowsBetter+", from")
	u.Await(refused, "has served since that backup")
	p = u.runPrinted(refused)
	u.Await(p, "shows no value yet") // the erasures of the old folder must be repeated first
	p.End(syscall.SIGTERM)
	p = u.Background("cloakroom", "up", "my shop-restored", "--accept-unknown-erasures")
	u.Ready(p)
	u.resolves(bob, "")
	if got := u.Shell("cloakroom resolve --field email " + ada + " || true"); strings.Contains(got, "ada@") {
		t.Errorf("the erased person is back: %s", got)
	}
	p.End(syscall.SIGTERM)
	u.Ready(u.Background("cloakroom", "up", "my shop-restored"))
}

func TestANodeStartsBesideNewerBackupsThatAreDeclaredACopys(t *testing.T) {
	u := longUpUser(t, testing.Short()).withTwoShards()
	kept, _ := u.rollBack()
	refused := u.Start()
	u.Refused(refused, cli.ExitFailed, olderThanBackup)
	u.Up("--backup-to", "none").End(syscall.SIGTERM)
	u.Refused(u.Start(timedBackups...), cli.ExitFailed, olderThanBackup) // running has not made the folder new

	p := u.Up("--backup-to", "none")
	u.wantOutput(u.printedCommand(refused, "cloakroom backup save"), "expiring")
	p.End(syscall.SIGTERM)
	p = u.Up(timedBackups...)
	u.resolves(kept, "")
	p.End(syscall.SIGTERM)
}

func TestRecoverStartsAnOldFolderOnlyIfItRecoversSomething(t *testing.T) {
	u := longUpUser(t, testing.Short()).withTwoShards()
	kept, _ := u.rollBack()
	order := func() (node, command *upuser.Program) {
		node = u.Background("cloakroom", "node", "run", "--config", "my shop/node.yaml")
		u.poll("the node is sealed", func() bool { return strings.Contains(u.Shell("cloakroom status || true"), "sealed") })
		return node, u.Background("sh", "-c", u.Exports+"exec cloakroom recover --yes --share-file "+upuser.Share+" --from $PWD/$("+newestBackup+")")
	}
	node, command := order()
	u.Refused(node, cli.ExitFailed, olderThanBackup)
	command.End(syscall.SIGKILL)

	u.Shell("rm -r 'my shop/data/shards'/*")
	node, command = order()
	<-command.Ended
	if !command.ProcessState.Success() {
		t.Fatalf("recover: %s%s", &command.Log, &node.Log)
	}
	u.resolves(kept, "")
	node.End(syscall.SIGTERM)
	u.Up().End(syscall.SIGTERM) // the confirmation outlasts the process
}

func TestOneBackupOfTheDirectoryExposesASnapshotOfARunningNode(t *testing.T) {
	u := longUpUser(t, testing.Short()).withTwoShards()
	p := u.Up("--backup-to", "backups", "--backup-every", "1h")
	ada := u.deposit()
	u.Shell("cloakroom principals create officer --action erase --out officer.token --token-file 'my shop/access.token'")
	must(t, p.Pause())
	u.Shell("cp -a 'my shop' snapshot")
	must(t, p.Resume())
	u.Shell("cloakroom erase --yes --token-file officer.token " + ada)
	upuser.Until(t, "the erasure is saved", func() bool { return len(u.inBackups("-auto.directory.tar")) > 0 })
	u.cutPower(p)

	u.Shell("mv 'my shop' current; mv snapshot 'my shop'")
	refused := u.Start()
	u.Refused(refused, cli.ExitFailed, "-auto.directory.tar")
	if command := printedCommand(refused); !strings.Contains(command, "--restore "+u.Home+"/backups/ ") {
		t.Errorf("want the folder restored, with the people and the audit logs of older backups, got %s", command)
	}
	u.Shell("rm -r 'my shop'; mv current 'my shop'")
	u.Up().End(syscall.SIGTERM) // the power cut alone is no rollback
}

func TestABackupDiskThatHangsBlocksNoStart(t *testing.T) {
	u := longUpUser(t, testing.Short()).withTwoShards()
	u.Up("--backup-to", "backups").End(syscall.SIGTERM)
	u.Shell("mkfifo backups/hangs.tar") // opening it blocks
	p := u.Up()
	u.Await(p, "without knowing whether its backups are newer")
	u.resolves(u.deposit(), "")
	u.cutPower(p)
}
