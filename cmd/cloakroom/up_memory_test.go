package main

import (
	"bytes"
	"fmt"
	"os"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"cloakroom/internal/test/server"
	"cloakroom/internal/test/upuser"
)

const asAuditor = " --token-file 'my shop/auditor.token'"

// memoryPage returns the shell blocks of docs/start/memory-only.md, with the test's folders.
func memoryPage(t *testing.T) (blocks []string) {
	text, err := os.ReadFile("../../docs/start/memory-only.md")
	must(t, err)
	paths := strings.NewReplacer("cloakroom-data", "'my shop'", "/mnt/", "")
	for _, found := range regexp.MustCompile("(?s)```sh\n(.*?)```").FindAllStringSubmatch(string(text), -1) {
		blocks = append(blocks, paths.Replace(found[1]))
	}
	if len(blocks) != 7 {
		t.Fatalf("the page has %d blocks", len(blocks))
	}
	return blocks
}

// upWith runs a command of the page, and waits for the banner's last words.
func (u *upUser) upWith(command, notice string) *upuser.Program {
	u.Helper()
	p := u.Start(strings.Fields(strings.TrimPrefix(command, "cloakroom up 'my shop'"))...)
	u.Ready(p)
	u.Await(p, notice)
	return p
}

// cutPower kills a node and the process that saves its backups.
func (u *upUser) cutPower(p *upuser.Program) {
	must(u.T, syscall.Kill(u.saver(p), syscall.SIGKILL))
	p.End(syscall.SIGKILL)
}

// wantNoRecords fails unless the node's folder lacks the text, and room for so many bytes of records.
func (u *upUser) wantNoRecords(text string, size int) {
	u.Helper()
	written := 0
	for path, file := range server.ReadFiles(u.T, os.DirFS(u.Dir)) {
		written += len(file.Data) - bytes.Count(file.Data, []byte{0})
		if bytes.Contains(file.Data, []byte(text)) || strings.HasPrefix(path, "data/shards/") {
			u.Errorf("%s of %s may have a record", path, u.Dir)
		}
	}
	if written >= size {
		u.Errorf("the folder has %d bytes", written)
	}
}

// wantWrittenDuringLoss runs the command for the audit log that accept-loss shows, and fails unless it lists the person.
// It returns that command.
func (u *upUser) wantWrittenDuringLoss(id string) string {
	u.Helper()
	said := u.Shell("cloakroom shards accept-loss" + asOperator + " 2>&1 || true")
	command := regexp.MustCompile("cloakroom audit query .*").FindString(said)
	if command == "" || strings.Contains(said, "subjects it had") {
		u.Fatalf("want one paragraph with a command, got:\n%s", said)
	}
	if got := u.Shell(command + asAuditor); !strings.Contains(got, id) {
		u.Errorf("%s does not list the lost person:\n%s", command, got)
	}
	forRevert, _, _ := strings.Cut(strings.Replace(command, "--changes", "--changes --principal app", 1), " --to ")
	if got := u.Shell(forRevert + asAuditor); strings.Contains(got, id) {
		u.Errorf("%s takes a creation for a change:\n%s", forRevert, got)
	}
	return command
}

func TestAMemoryOnlyNodeComesBackFromItsBackups(t *testing.T) {
	u, page := longUpUser(t, testing.Short()), memoryPage(t)
	p := u.upWith(page[0], "a power cut loses the writes since then")
	const people, size = 2000, 900
	rows := "key,address\n"
	for i := range people {
		rows += fmt.Sprintf("%d,\"{\"\"street\"\":\"\"%s\"\"}\"\n", i, strings.Repeat("Birch ", size/6))
	}
	said := u.Shell("cloakroom import " + upuser.WriteText(t, u.Home, "people.csv", rows) + " --key key --out map.csv 2>&1")
	if !strings.Contains(said, "A backup has these people") {
		t.Errorf("the import has not waited for a backup:\n%s", said)
	}
	kept, erased, leaving, cleared := u.deposit(), u.deposit(), u.deposit(), u.deposit()
	p.End(syscall.SIGTERM)
	u.wantNoRecords("Birch", people*size/2)

	p = u.upWith(page[0], "which has 2004")
	u.awaitNothingLeft()
	u.Shell("cloakroom audit verify" + asAuditor)
	u.Shell("cloakroom principals create eraser --action update,erase --all-fields --out eraser.token --token-file 'my shop/access.token'")
	u.awaitBackup("backups", 2004)
	must(t, syscall.Kill(u.saver(p), syscall.SIGSTOP)) // no backup has what follows
	lost := u.deposit()
	u.Shell("cloakroom erase --yes " + erased + u.asPrivacy() + "; cloakroom erase --schedule --yes " + leaving)
	u.Shell(`curl -fsS -X PATCH -H "Authorization: Bearer $(cat eraser.token)" -H 'Content-Type: application/json' ` +
		`$CLOAKROOM_ADDR/v1/subjects/` + cleared + ` -d '{"fields":{"email":null,"display_name":"Ada"}}'`)
	u.cutPower(p)
	u.wantNoRecords("Birch", people*size/2)

	for range 2 { // an orderly stop does not hide the loss
		p = u.upWith(page[0], "WRITES MAY BE LOST")
		u.resolves(kept, "")
		u.fails("cloakroom health"+asOperator, "may have lost")
		u.fails("cloakroom get "+lost, "accept the loss")
		p.End(syscall.SIGTERM)
	}
	p = u.upWith(page[0], "WRITES MAY BE LOST")
	query := u.wantWrittenDuringLoss(lost)
	u.fails("cloakroom health"+asOperator, query)
	u.Shell(page[1])
	if got := u.Shell(query + asAuditor); !strings.Contains(got, lost) || !strings.Contains(got, cleared) {
		t.Errorf("after the loss is accepted, %s lacks what app or eraser has written:\n%s", query, got)
	}
	if got := u.Shell("cloakroom resolve --field email " + strings.Join([]string{erased, leaving, cleared, lost}, " ") + " || true"); strings.Contains(got, "ada@") {
		t.Errorf("an erased value is back:\n%s", got)
	}
	u.Shell("cloakroom principals revoke eraser --token-file 'my shop/access.token'")
	u.awaitNothingLeft()
	p.End(syscall.SIGTERM)

	// A restored node keeps the mode, and loads its own backups.
	u.Shell("mv 'my shop' lost")
	u.Refused(u.Start(append(restoreFlags(), "--memory-only")...), 2, "keeps the mode of its backup")
	u.upWith(strings.Join(restoreFlags("--old-disks-wiped"), " "), "People are only in memory").End(syscall.SIGTERM)
	u.wantNoRecords("Birch", people*size)
	u.upWith("", "The people were loaded")
	u.resolves(kept, "")
	u.Shell("cloakroom health --wait" + asOperator)
}

func TestAMemoryOnlyNodeDoesNotStartWithoutItsBackups(t *testing.T) {
	u := longUpUser(t, testing.Short())
	p := u.Up("--memory-only", "--backup-to", "backups", "--safe=false")
	ada := u.deposit()
	p.End(syscall.SIGTERM)

	u.Shell("mv backups unmounted && mkdir backups")
	u.Refused(u.Start(), 1, "start once with --backup-to none")
	u.Shell("rmdir backups && mv unmounted backups")
	newest := u.Shell(newestBackup)
	u.Shell("cp " + newest + " whole.tar && printf damaged | dd of=" + newest + " bs=1 seek=3000 conv=notrunc 2>&1")
	u.Refused(u.Start(), 1, "move this one out of its folder")
	u.Shell("mv whole.tar " + newest + " && cp -a 'my shop' copy")

	// The refused starts have changed nothing, and a new destination does not hide the old one.
	p = u.upWith("--backup-to second", "which has 1")
	u.resolves(ada, "")
	u.Shell("cloakroom health" + asOperator)
	u.Shell("cloakroom erase --yes " + ada)
	p.End(syscall.SIGTERM)

	u.Shell("mv 'my shop' current && mv copy 'my shop'")
	u.Refused(u.Start("--backup-to", "second"), 1, "may lack erasures")
	u.upWith("--backup-to none", "STARTED WITHOUT PEOPLE").End(syscall.SIGTERM)

	p = u.upWith("--backup-to third", "STARTED WITHOUT PEOPLE")
	u.awaitBackup("third", 0)
	u.Shell("mv third gone")
	u.deposit()
	must(t, p.Process.Signal(syscall.SIGTERM))
	u.Await(p, "waits for a backup")
	<-p.Ended // after 50 seconds
	u.Refused(p, 1, "the writes since the last backup are lost")
}

func TestAMemoryOnlyNodeDoesNotTakeAnEmptyBackupForItsNewest(t *testing.T) {
	u := longUpUser(t, testing.Short())
	p := u.Up("--memory-only", "--backup-to", "backups")
	u.deposit()
	p.End(syscall.SIGTERM)

	u.Shell("rm 'my shop/up.json'")
	u.Refused(u.Start(), 2, "/backups/ again")
	u.upWith("--backup-to backups --share-file "+upuser.Share, "which has 1").End(syscall.SIGTERM)
	u.Shell(`rm 'my shop/up.json'; sed -i -E 's/, backups: "[^"]*"//' 'my shop/node.yaml'`) // as below level 10
	u.Refused(u.Start(), 2, "give --memory-only and --backup-to FOLDER again")

	u.Shell("rm 'my shop/backup.token'") // it now starts as the released nodes with recovery.mode none do
	p = u.Up("--backup-to", "backups", "--share-file", upuser.Share)
	u.fails("cloakroom health"+asOperator, "may have lost")
	p.End(syscall.SIGTERM)
	u.Refused(u.Start("--memory-only"), 1, "lacks people")
}

func TestTheStopOfAMemoryOnlyNodeWaitsForTheFolderThatItLoads(t *testing.T) {
	u := longUpUser(t, testing.Short())
	p := u.Up("--memory-only", "--backup-to", "backups")
	ada := u.deposit()
	u.Shell("mv backups away; cloakroom backup save elsewhere.tar" + asOperator)
	must(t, p.Process.Signal(syscall.SIGTERM))
	u.Await(p, "waits for a backup")
	u.Shell("mv away backups")
	u.Refused(p, 0, "waits for a backup")

	wrongType := upuser.WriteText(t, u.Home, "schema.yaml", "fields:\n  - {name: email, type: date, purposes: [login], max_retention: 2y}\n")
	refused := u.Start("--schema", wrongType)
	if <-refused.Ended; refused.ProcessState.Success() {
		t.Fatal("the schema was taken")
	}
	u.upWith("", "which has 1")
	u.resolves(ada, "")
	u.Shell("cloakroom health" + asOperator)
}

func TestUpLeavesALinkedConfigurationAloneAndFollowsItsFlags(t *testing.T) {
	u := longUpUser(t, testing.Short())
	p := u.Up("--memory-only", "--backup-to", "backups")
	u.deposit()
	p.End(syscall.SIGTERM)
	u.Shell(`mv 'my shop/node.yaml' 'my shop/managed.yaml'; ln -s managed.yaml 'my shop/node.yaml'`)

	p = u.upWith("--backup-to second", "which has 1")
	u.Await(p, "is a link")
	p.End(syscall.SIGTERM)
	u.upWith("--backup-to none", "STARTED WITHOUT PEOPLE")
	u.Shell("test -L 'my shop/node.yaml'")
	u.fails("cloakroom health"+asOperator, "restore what you can")
}

func TestMemoryOnlyIsRefusedForANodeWithLogsOnDisk(t *testing.T) {
	t.Parallel()
	u := newUpUser(t).withTwoShards()
	u.Refused(u.Start("--memory-only"), 2, "keeps people on its disk")
	if strings.Contains(u.Shell("cat 'my shop/up.json'"), "memory_only") {
		t.Error("the flag was saved")
	}
}

func TestAMemoryOnlyNodeIsRefilledAtSignIn(t *testing.T) {
	u, page := longUpUser(t, testing.Short()), memoryPage(t)
	bash := func(lines string) string {
		return u.Shell("bash -e " + upuser.WriteText(t, u.Home, "script", lines))
	}
	put, _, _ := strings.Cut(page[5], "\n")
	wantSignIn := func(id, want string) {
		t.Helper()
		if got := bash(put + "\nput " + id + ` '{"fields":{"display_name":"Ada Lovelace"}}' -w '%{http_code}'`); !strings.HasSuffix(got, want) {
			t.Errorf("got %s, want %s", got, want)
		}
	}
	ids := regexp.MustCompile(`=([0-9a-f-]{36})`).FindAllStringSubmatch(page[5]+page[6], -1)
	ada, grace := ids[0][1], ids[1][1]

	p := u.upWith(page[2], "ANY STOP LOSES EVERYBODY")
	bash(page[5])
	alan := regexp.MustCompile(`[0-9a-f-]{36}`).FindString(bash(page[3]))
	wantSignIn(grace, "201")
	erased := u.deposit()
	u.Shell("cloakroom erase --yes " + erased + u.asPrivacy())
	for restart := range 2 {
		p.End(syscall.SIGKILL)
		u.wantNoRecords("Lovelace", 1<<20)
		p = u.upWith(page[2], "STARTED WITHOUT PEOPLE")
		u.fails("cloakroom health"+asOperator, "may have lost")
		wantSignIn(ada, "201")
		wantSignIn(erased, "409")
		bash(page[3])
		u.wantOutput("cloakroom resolve --field display_name "+alan, "Alan Turing")
		u.Shell(page[4])
		u.wantOutput("cloakroom resolve --field display_name "+ada, "Ada Lovelace")
		u.Shell("cloakroom health --wait" + asOperator)
		if restart == 0 {
			bash(put + "\n" + page[6])
			u.Shell("cloakroom principals create rights --action rights --all-fields --out rights.token --token-file 'my shop/access.token'")
			u.Shell("cloakroom hold --token-file rights.token " + grace)
			u.fails("cloakroom erase --schedule --yes "+grace, "hold")
			u.Shell("cloakroom hold --lift --token-file rights.token " + grace + "; cloakroom erase --schedule --yes " + grace)
		}
		wantSignIn(grace, "409")
	}
}
