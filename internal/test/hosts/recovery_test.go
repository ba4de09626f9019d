//go:build linux

package hosts

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"
)

const recoveryFolder = "../../../docs/operate/"

// recoveryPage enters the commands of the pages on recovery for n1, as they stand there.
type recoveryPage struct {
	*Fleet
	unread map[string]string // the sections that were not followed yet, by heading
	ticket string
	token  string // of a caller
}

// withoutRunbookBlocks removes the blocks that need the Debian package. TestPackagedProduction runs those.
func withoutRunbookBlocks(page string) string {
	return fenced.ReplaceAllStringFunc(page, func(block string) string {
		if actorLine.MatchString(fenced.FindStringSubmatch(block)[2]) {
			return ""
		}
		return block
	})
}

// readRecoverySections returns the sections of the guides on recovery and on erased data, by heading.
func readRecoverySections(t *testing.T) map[string]string {
	paths, err := filepath.Glob(recoveryFolder + "recovery*.md")
	must(t, err)
	paths = append(paths, recoveryFolder+"backups-delete.md")
	sections := map[string]string{}
	for _, path := range paths {
		if filepath.Base(path) == oldLogsPage {
			continue // TestAdviceOnLogsThatWereSetAside enters it
		}
		for section := range strings.SplitSeq(withoutRunbookBlocks(readText(t, path)), "\n## ") {
			heading, _, _ := strings.Cut(section, "\n")
			sections[heading] += section
		}
	}
	return sections
}

// follow enters the commands of a section, and returns what they printed.
func (p *recoveryPage) follow(name string) (printed string) {
	p.t.Helper()
	blocks := fenced.FindAllStringSubmatch(p.unread[name], -1)
	if len(blocks) == 0 {
		p.t.Fatalf("%s has no commands", name)
	}
	delete(p.unread, name)
	for _, block := range blocks {
		for line := range strings.Lines(block[2]) {
			printed += p.enter(line)
		}
	}
	return printed
}

func (p *recoveryPage) enter(line string) (printed string) {
	p.t.Helper()
	n := p.Node("n1")
	if strings.Contains(line, " node run ") {
		n.start(n.shell("exec "+line)).AwaitLine(p.t, "stage=sealed", defaultTimeout)
		return ""
	}
	line = strings.NewReplacer("/backup/", p.Dir+"/backup-", "/mnt/", p.Dir+"/", "TICKET", p.ticket).Replace(line)
	Await(p.t, 2*time.Minute, func() error {
		cmd := prepare(n.shell(line), p.Dir)
		cmd.Env = append(cmd.Env, "CLOAKROOM_OPERATOR_ADDR="+n.Place.Address(Operator), "CLOAKROOM_TOKEN_FILE="+p.Fleet.token("operator"))
		stdout, stderr, code := run(cmd)
		printed = stdout + stderr
		// A person types more slowly than a dead node is detected, and a busy machine may lose a
		// leader.
		if code == 3 || code == 1 && !strings.Contains(line, " recover ") {
			return fmt.Errorf("%s%s", line, printed)
		}
		p.must([]string{line}, stdout, stderr, code)
		return nil
	})
	p.t.Logf("$ %s%s", line, printed)
	if ticket := regexp.MustCompile(`--confirm (\w+)`).FindStringSubmatch(printed); ticket != nil {
		p.ticket = ticket[1]
	}
	return printed
}

// awaitStatus asks n1 about the subject of that number until it gets one of the codes.
func (p *recoveryPage) awaitStatus(method string, subject int, codes string) {
	p.t.Helper()
	body := ""
	if method == "PUT" {
		body = `{"fields":{"display_name":"Ada Lovelace"}}`
	}
	Await(p.t, time.Minute, func() error {
		a := p.Node("n1").send(p.operators, p.token, method, fmt.Sprintf("/v1/subjects/00000000-0000-4000-8000-%012d", subject), body)
		switch {
		case a.err == nil && strings.Contains(codes, fmt.Sprint(a.code)):
			return nil
		case a.err == nil && a.code < 500:
			p.t.Fatalf("%s of subject %d: got %d, want %s", method, subject, a.code, codes)
		}
		return fmt.Errorf("%s of subject %d: %v", method, subject, a)
	})
}

// lose kills nodes, and takes that part of their folders away.
func (p *recoveryPage) lose(part string, names ...string) {
	for _, name := range names {
		p.Node(name).Process().Kill()
		must(p.t, os.RemoveAll(filepath.Join(p.Node(name).Data(), part)))
	}
}

func TestThePageOnRecovery(t *testing.T) {
	t.Parallel()
	const kept, erased, late = 1, 2, 3
	f, n1 := startThreeNodes(t, nil)
	must(t, os.WriteFile(filepath.Join(f.Dir, "share"), []byte(f.Shares[0]+"\r\n"), 0o600))
	p := &recoveryPage{Fleet: f, unread: readRecoverySections(t), token: f.Principal(n1, "worker", workerGrant...)}
	says := func(printed, want string) {
		t.Helper()
		if !strings.Contains(printed, want) {
			t.Fatalf("want %q in:\n%s", want, printed)
		}
	}
	limited := &recoveryPage{Fleet: f, token: f.Principal(n1, "limited", append([]string{"--budget", "9/24h"}, workerGrant...)...)}
	p.awaitStatus("PUT", kept, "200 201")
	p.awaitStatus("PUT", erased, "200 201")
	p.awaitCopy(2)
	p.follow("Set when erased data is deleted from the disks")
	must(t, n1.Process().Stop(defaultTimeout))
	p.follow("Copy a folder")
	n1.Run("")
	f.AwaitSettled(3, time.Minute)
	p.lose("", "n3")
	says(p.follow("One machine is gone"), "wipe it")
	p.awaitStatus("DELETE", erased, "200") // with two nodes, both have every acknowledged write
	p.awaitStatus("PUT", late, "200 201")
	f.Join(n1, "n3")
	f.AwaitSettled(3, time.Minute)

	p.lose("", "n2", "n3")
	begun := time.Now()
	says(p.follow("Two of three machines are gone"), "only cut off")
	p.awaitStatus("GET", late, "200")
	t.Logf("from the loss to the first answer: %v", time.Since(begun))
	says(p.enter("cloakroom status"), "n2, n3: keep each")
	limited.awaitStatus("GET", late, "429")
	f.Node("n1").Do("access", "principals", "budget", "limited", "--unblock")
	limited.awaitStatus("GET", late, "200")

	p.lose("shards", "n1")
	p.enter("cloakroom node run --config n1.yaml")
	says(p.follow("A shard has stopped"), "in the backup")
	p.awaitStatus("GET", kept, "200")
	p.awaitStatus("PUT", erased, "409")
	p.awaitStatus("GET", late, "503")
	p.follow("Accept a loss")
	p.awaitStatus("GET", late, "404")

	p.lose("", "n1")
	says(p.follow("Recover from a copied folder"), "Later erasures and revocations may be missing")
	p.awaitStatus("GET", kept, "200")

	must(t, os.Rename(n1.Data(), n1.Data()+".gone"))
	n1.awaitOutput("were deleted or moved", "health")
	says(p.follow("A disk has failed"), "the shares open every record")
	delete(p.unread, "End all older backups") // TestTheManualsCommandsMakeAllOlderBackupsUnreadable runs it
	for name, text := range p.unread {
		if strings.Contains(text, "```") {
			t.Errorf("%s has commands that were not entered", name)
		}
	}
}

// awaitCopy waits until n1 itself has that many subjects.
func (p *recoveryPage) awaitCopy(subjects int) {
	Await(p.t, time.Minute, func() error {
		var status struct{ Subjects int }
		if err := p.Node("n1").getJSON("/v1/sys/status", &status); err != nil || status.Subjects != subjects {
			return fmt.Errorf("%d subjects, %v", status.Subjects, err)
		}
		return nil
	})
}
