//go:build linux

package hosts

import (
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"cloakroom/internal/test/ports"
)

// startS3 runs SeaweedFS on loopback with the bucket "backups", and returns its URL.
func startS3(t *testing.T) string {
	dir := t.TempDir()
	config := filepath.Join(dir, "s3.json")
	must(t, os.WriteFile(config, []byte(`{"identities":[{"name":"test","actions":["Admin","Read","Write","List"],
		"credentials":[{"accessKey":"KEY-ID","secretKey":"SECRET-KEY"}]}]}`), 0o600))
	args := []string{"-logtostderr", "server", "-ip=127.0.0.1", "-ip.bind=127.0.0.1", "-s3.ip.bind=127.0.0.1", "-master.telemetry=false", "-dir=" + dir,
		"-master.volumeSizeLimitMB=64", "-volume.max=20", "-volume.minFreeSpace=0", "-master.electionTimeout=1s", "-filer", "-s3", "-s3.config=" + config, "-s3.port.iceberg=0",
		"-filer.localSocket=" + dir + "/f", "-s3.localSocket=" + dir + "/s"}
	addrs, err := ports.Free(8)
	must(t, err)
	for i, addr := range addrs {
		_, port, _ := net.SplitHostPort(addr)
		args = append(args, "-"+[]string{"s3", "filer", "master", "volume"}[i%4]+[]string{".port=", ".port.grpc="}[i/4]+port)
	}
	p := start(t, prepare(exec.Command("weed", args...), dir))
	for _, url := range []string{"http://" + addrs[1] + "/buckets/backups/", "http://" + addrs[0] + "/"} {
		Await(t, defaultTimeout, func() error {
			resp, err := http.Post(url, "", nil)
			if err != nil {
				return fmt.Errorf("%w\n%s", err, p.Log())
			}
			return resp.Body.Close()
		})
	}
	return "http://" + addrs[0]
}

// readBackupGuides returns the blocks of docs/operate/backups.md and of the pages on its further tasks.
func readBackupGuides(t *testing.T) *Runbook {
	paths, err := filepath.Glob("../../../docs/operate/backups*.md")
	must(t, err)
	all := &Runbook{}
	for _, path := range paths {
		all.blocks = append(all.blocks, ReadRunbook(t, path).blocks...)
	}
	return all
}

// backupsPage enters the commands of the guides on backups.
type backupsPage struct {
	*Fleet
	page    *Runbook
	words   []string // pairs of a placeholder and its value
	exports string
}

// enter runs block n under a heading, and returns what it printed.
func (p *backupsPage) enter(heading string, n int) (printed string) {
	p.t.Helper()
	for line := range strings.Lines(strings.NewReplacer(p.words...).Replace(p.page.Take(p.t, heading, n).Script)) {
		switch {
		case strings.HasPrefix(line, "export "):
			p.exports += line
		case strings.Contains(line, " node run "):
			p.Node("new1").start(p.Node("new1").shell("exec "+line)).AwaitLine(p.t, "stage=sealed", defaultTimeout)
		default:
			stdout, stderr, code := p.try(line)
			p.must([]string{line}, stdout, stderr, code)
			printed += stdout + stderr
		}
	}
	return printed
}

func (p *backupsPage) try(line string) (stdout, stderr string, code int) {
	begun := time.Now()
	stdout, stderr, code = run(prepare(p.Node("n1").shell(p.exports+line), p.Dir))
	p.t.Logf("%v: %s", time.Since(begun).Round(time.Millisecond), strings.TrimSpace(line))
	return stdout, stderr, code
}

func (p *backupsPage) find(printed, pattern string) string {
	p.t.Helper()
	found := regexp.MustCompile(pattern).FindStringSubmatch(printed)
	if found == nil {
		p.t.Fatalf("want %s in:\n%s", pattern, printed)
	}
	return found[len(found)-1]
}

func TestIntegrationTheBackupGuideWorksAsWritten(t *testing.T) {
	integration(t, "weed")
	t.Parallel()
	f := newFleet(t, nil)
	f.ExtraConfig = "audit: { file: %s-audit.log }"
	n1 := f.Bootstrap("n1", "--shares", "3", "--threshold", "2")
	f.Join(n1, "n2", "n3")
	s3 := startS3(t)
	n1.awaitHealthy()
	served := f.depositPeople(n1, 20)
	for i, share := range f.Shares {
		must(t, os.WriteFile(filepath.Join(f.Dir, fmt.Sprint("share-", i+1)), []byte(share), 0o600))
	}
	new1 := f.Node("new1")
	p := &backupsPage{Fleet: f, page: readBackupGuides(t),
		words:   []string{"/var/backups/", f.Dir + "/backups/", "https://s3.example.org", s3, "127.0.0.1:8201", new1.Place.Address(Operator)},
		exports: "unset AWS_ENDPOINT_URL_S3 AWS_SESSION_TOKEN AWS_REGION\nexport CLOAKROOM_OPERATOR_ADDR=" + n1.Place.Address(Operator) + " CLOAKROOM_TOKEN_FILE=operator.token\n"}
	p.page.Take(t, "With the Debian package", 1) // TestPackagedProduction runs these three
	p.page.Take(t, "Restore with the Debian package", 1)
	p.page.Take(t, "Restore with the Debian package", 2)
	p.page.Take(t, "End all older backups", 1) // TestTheManualsCommandsMakeAllOlderBackupsUnreadable runs it
	p.page.Take(t, "Rehearse a restore", 1)    // TestARestoreRehearsalDoesNotDisturbTheRunningOriginal runs it
	p.page.Take(t, "Restore a cluster", 1)     // the fleet writes new1.yaml, with free ports
	if !json.Valid([]byte(p.page.Take(t, "Delete old versions with a lifecycle rule", 1).Script)) {
		t.Error("the lifecycle rule is not JSON")
	}
	p.page.Take(t, "Set when erased data is deleted from the disks", 1) // TestThePageOnRecovery runs it

	p.words = append(p.words, " FINGERPRINT", " "+p.find(p.enter("Take a backup", 1), `cluster +(\S+)`))
	p.find(n1.Do("operator", "status"), `backup +20`)
	p.find(p.enter("Put the logs into one backup", 1), "the audit logs")
	p.try("cloakroom backup save backups/cloakroom") // the next block fails without it
	p.find(p.enter("Put audit files back", 1), "The audit logs are in logs")
	p.find(p.enter("Save backups to S3", 1), "is whole")
	p.enter("With your own timer", 1)
	if _, _, code := p.try("cloakroom nodes list --token-file backup.token"); code == 0 {
		t.Error("the timer's token can do more")
	}
	p.failingTargets()
	line := strings.Replace(p.page.Take(t, "Save every few minutes", 1).Script, "/var/backups/cloakroom", "s3://backups/often/", 1)
	loop := start(t, prepare(n1.shell(p.exports+"exec "+line), p.Dir))
	loop.AwaitLine(t, "with 20 people", defaultTimeout)
	must(t, loop.Stop(defaultTimeout))
	n1.Do("operator", "backup", "forget", "s3://backups/often")
	worker := readText(t, f.token("worker"))
	token, erased := strings.TrimSpace(worker), "/v1/subjects/00000000-0000-4000-8000-000000000020"
	n1.sendWithRetry(f.operators, token, "PUT", erased, `{"fields":{"display_name":"Ada Lovelace"}}`)
	p.enter("Check a backup", 1)
	p.find(p.enter("Check a backup", 2), "20 values")
	if stdout, stderr, _ := p.try("cloakroom backup save backups/cloakroom && cloakroom backup save s3://backups/cloakroom/ --keep 1"); !strings.Contains(stdout, "deleted") {
		t.Fatal(stdout, stderr)
	}
	n1.awaitStatus(token, "DELETE", erased, 200)
	p.enter("Save by hand", 1)
	n1.Do("operator", "seal")
	for _, name := range f.Names() {
		f.Node(name).Process().Kill()
		must(t, os.RemoveAll(f.Node(name).Data()))
	}

	begun := time.Now()
	p.words = append(p.words, "NODE-FINGERPRINT", p.find(p.enter("Restore a cluster", 2), `Its fingerprint is (\S+)\.`))
	p.find(p.enter("Restore a cluster", 3), "serves again")
	served(new1)
	t.Logf("from the file to the first answers: %v", time.Since(begun))
	new1.awaitStatus(token, "GET", erased, 404)
	f.Join(new1, "new2", "n2")
	p.enter("Restore a cluster", 4)
	new1.awaitHealthy()
	served(f.Node("n2"))
	if left := p.page.Untaken(); len(left) > 0 {
		t.Errorf("no test runs a block under %q", left)
	}
	p.restoreCarefullyFromS3(served)
}

// failingTargets saves to a full disk and with a wrong key. The older backups must stay.
func (p *backupsPage) failingTargets() {
	before, _, _ := p.try("ls -A -I 'cloakroom-folder-*' backups/cloakroom")
	for line, want := range map[string]string{
		"trap '' XFSZ; ulimit -f 8; cloakroom backup save backups/cloakroom --keep 1":        "too large",
		"trap '' XFSZ; ulimit -f 8; cloakroom backup save backups/cloakroom --max-age 1h":    "too large",
		"AWS_SECRET_ACCESS_KEY=wrong cloakroom backup save s3://backups/cloakroom/ --keep 1": "s3://backups/cloakroom/",
	} {
		if _, stderr, code := p.try(line); code == 0 || !strings.Contains(stderr, want) || !strings.Contains(stderr, "older ones are untouched") {
			p.t.Errorf("%s: exit code %d\n%s", line, code, stderr)
		}
	}
	if after, _, _ := p.try("ls -A -I 'cloakroom-folder-*' backups/cloakroom"); after != before {
		p.t.Errorf("the folder had\n%sand now has\n%s", before, after)
	}
}

// restoreCarefullyFromS3 is a rehearsal beside the running cluster, at a node that waits for its folder as a pod does.
func (p *backupsPage) restoreCarefullyFromS3(served func(*Node)) {
	drill := p.Node("drill")
	process := drill.startWith("--wait")
	process.AwaitLine(p.t, "node init", defaultTimeout)
	do := func(line string) string {
		stdout, stderr, code := p.try(strings.NewReplacer(p.words...).Replace(line))
		p.must([]string{line}, stdout, stderr, code)
		return stdout
	}
	own := p.find(do("cloakroom backup restore s3://backups/cloakroom/ - --config drill.yaml --cluster FINGERPRINT < with-audit.tar"), `Its fingerprint is (\S+)\.`)
	process.AwaitLine(p.t, "stage=sealed", defaultTimeout)
	withShares := "for i in 1 3; do cloakroom %s --addr " + drill.Place.Address(Operator) + " --fingerprint " + own + " < share-$i || exit; done"
	do(fmt.Sprintf(withShares, "unseal"))
	drill.follow("then let custodians run `cloakroom recover --accept-unknown-erasures`", func(string) {
		do(fmt.Sprintf(withShares, "recover --accept-unknown-erasures"))
	})
	served(drill)
	served(p.Node("new1"))
}
