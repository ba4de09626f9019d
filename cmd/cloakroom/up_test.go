package main

import (
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"cloakroom/cmd/cloakroom/internal/cli"
	"cloakroom/internal/test/ports"
)

const shopSchema = `fields:
  - {name: email, type: email, purposes: [login], max_retention: 2y, unique: true}
  - {name: nickname, type: text, purposes: [display], max_retention: 2y}
`

func writeText(t *testing.T, dir, name, text string) string {
	t.Helper()
	must(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	return filepath.Join(dir, name)
}

// upUser is a user who runs up in the folder "my shop" of their home folder.
type upUser struct {
	*testing.T
	home, dir string
	addrs     []string // API, operator, cluster
	exports   string   // the lines of the last banner
}

func newUpUser(t *testing.T) *upUser {
	addrs, err := ports.Free(3)
	must(t, err)
	home := t.TempDir()
	return &upUser{T: t, home: home, dir: filepath.Join(home, "my shop"), addrs: addrs}
}

func (u *upUser) command(name string, args ...string) *exec.Cmd {
	c := exec.Command(name, args...)
	c.Dir, c.Env = u.home, append(os.Environ(), "HOME="+u.home, "XDG_CONFIG_HOME="+u.home, "RUNTIME_DIRECTORY="+u.home)
	return c
}

// shell runs lines after the exports of the banner, and returns their standard output.
func (u *upUser) shell(lines string) string {
	u.Helper()
	c, stderr := u.command("sh", "-ec", u.exports+lines), new(strings.Builder)
	c.Stderr = stderr
	out, err := c.Output()
	if err != nil {
		u.Fatalf("%s\n%v\n%s%s", lines, err, out, stderr)
	}
	return strings.TrimSpace(string(out))
}

// upProcess is a program that runs in the background.
type upProcess struct {
	*exec.Cmd
	out, log lockedBuffer
	ended    chan struct{}
}

func (u *upUser) background(name string, args ...string) *upProcess {
	p := &upProcess{Cmd: u.command(name, args...), ended: make(chan struct{})}
	p.Stdout, p.Stderr = &p.out, &p.log
	must(u.T, p.Start())
	go func() { // ends with the process
		defer close(p.ended)
		_ = p.Wait()
	}()
	u.Cleanup(func() { p.end(syscall.SIGKILL) })
	return p
}

// start locks no memory, because parallel tests share one lock limit.
func (u *upUser) start(args ...string) *upProcess {
	return u.background("cloakroom", append([]string{"up", "my shop", "--listen", u.addrs[0], "--memory-lock", "off"}, args...)...)
}

func (p *upProcess) end(signal os.Signal) {
	_ = p.Process.Signal(signal) // it may have ended
	<-p.ended
}

func (p *upProcess) hasEnded() bool {
	select {
	case <-p.ended:
		return true
	default:
		return false
	}
}

// await waits until the process has printed want on either stream.
func (u *upUser) await(p *upProcess, want string) {
	u.Helper()
	printed := func() bool { return strings.Contains(p.out.String()+p.log.String(), want) }
	until(u.T, want, func() bool { return printed() || p.hasEnded() })
	if !printed() {
		u.Fatalf("no %q in:\n%s%s", want, &p.out, &p.log)
	}
}

// ready waits for the banner, and returns its commands.
func (u *upUser) ready(p *upProcess) (commands string) {
	u.Helper()
	u.await(p, "In the same folder")
	u.exports = ""
	for line := range strings.Lines(p.out.String()) {
		if strings.HasPrefix(line, "  export ") {
			u.exports += line
		} else if strings.HasPrefix(line, "  ") {
			commands += line
		}
	}
	return commands
}

func (u *upUser) up(args ...string) *upProcess {
	u.Helper()
	p := u.start(args...)
	u.ready(p)
	return p
}

func (u *upUser) refused(p *upProcess, code int, want string) {
	u.Helper()
	u.await(p, want)
	if <-p.ended; p.ProcessState.ExitCode() != code {
		u.Errorf("got %v, want exit code %d: %s", p.ProcessState, code, &p.log)
	}
}

func (u *upUser) deposit() (id string) {
	u.Helper()
	return u.shell(`echo '{"email":"ada@example.org"}' | cloakroom deposit`)
}

func (u *upUser) resolves(id, flags string) {
	u.Helper()
	if got := u.shell("cloakroom resolve --field email " + id + " " + flags); !strings.Contains(got, "ada@example.org") {
		u.Errorf("got %s, want the address", got)
	}
}

func (u *upUser) isEmpty() {
	u.Helper()
	if entries, _ := os.ReadDir(u.dir); len(entries) > 0 {
		u.Errorf("the folder holds %v", entries)
	}
}

func TestUpPrintsCommandsThatWork(t *testing.T) {
	for _, host := range []string{"127.0.0.1", "0.0.0.0"} { // without and with TLS
		u := newUpUser(t)
		_, port, _ := net.SplitHostPort(u.addrs[0])
		schema := writeText(t, u.home, "schema.yaml", shopSchema)
		p := u.background("locking", "8192", "cloakroom", "up", "my shop", "--listen", host+":"+port, "--schema", schema)
		if got := u.shell(u.ready(p)); !strings.Contains(got, "ada@example.org") || !strings.Contains(got, "the cluster is well") {
			t.Errorf("at %s the printed commands gave:\n%s", host, got)
		}
		if p.end(syscall.SIGINT); !p.ProcessState.Success() || strings.Contains(p.log.String(), "needed") {
			t.Errorf("got %v: %s", p.ProcessState, &p.log)
		}
	}
}

func TestUpPrintsTheAddressForBrowsers(t *testing.T) {
	t.Parallel()
	u := newUpUser(t)
	addrs, err := ports.Free(1)
	must(t, err)
	url := "http://" + addrs[0]
	if p := u.up("--browser-listen", addrs[0]); !strings.Contains(p.out.String(), "grants to "+url+"\n") {
		t.Fatalf("the banner lacks %s:\n%s", url, &p.out)
	}
	resp, err := http.Get(url + "/cloakroom.js")
	must(t, err)
	if resp.Body.Close(); resp.StatusCode != http.StatusOK {
		t.Errorf("got %s for the script", resp.Status)
	}
}

func TestUpGivesTokensForEveryTask(t *testing.T) {
	t.Parallel()
	u := newUpUser(t)
	u.up("--schema", writeText(t, u.home, "schema.yaml", shopSchema))
	writeText(t, u.home, "people.csv", "id,email,nickname\n7,grace@example.org,Grace\n")
	got := u.shell(`
		cloakroom schema sync schema.yaml --token-file 'my shop/auditor.token'
		cloakroom import people.csv --key id --out map.csv --issuer shop --subject id
		id=$(echo '{"email":"ada@example.org"}' | cloakroom deposit --issuer https://github.com --subject 1815)
		cloakroom get $id
		echo grace@example.org | cloakroom search email --equals -
		cloakroom principals create news --role mailer --field email --token-file 'my shop/access.token' --out news.token
		cloakroom resolve $id --field email --token-file news.token
		cloakroom audit query --subject $id --token-file 'my shop/auditor.token'
		cloakroom principals budget app 500000/1h 600000/24h --token-file 'my shop/access.token'
		cloakroom principals list --token-file 'my shop/access.token'`)
	if !strings.Contains(got, "500000/1h") {
		t.Errorf("no budget in:\n%s", got)
	}
}

func TestUpKeepsItsDataAndSyncsTheSchema(t *testing.T) {
	t.Parallel()
	u := newUpUser(t)
	p := u.up("--schema", writeText(t, u.home, "schema.yaml", shopSchema))
	id := u.deposit()
	p.end(syscall.SIGKILL)

	writeText(t, u.home, "schema.yaml", strings.Replace(shopSchema, "type: email", "type: text", 1))
	u.refused(u.start("--schema", "schema.yaml"), cli.ExitFailed, "cannot change")

	writeText(t, u.home, "schema.yaml", "fields:\n  - {name: phone, type: phone, purposes: [contact], max_retention: 1y}\n")
	p = u.up("--schema", "schema.yaml", "--listen", freePort(t))
	u.await(p, "schema: add phone")
	u.resolves(id, "")
	u.shell(`echo '{"phone":"+442079460000"}' | cloakroom deposit`) // the token also covers fields that were added later
}

func TestUpRunsWithItsShareElsewhere(t *testing.T) {
	t.Parallel()
	u := newUpUser(t)
	p := u.up()
	u.await(p, "move the file to another disk and name it with --share-file")
	id := u.deposit()
	p.end(syscall.SIGTERM)
	u.shell("mv 'my shop/share' moved")

	p = u.up("--share-file", "moved")
	u.resolves(id, "")
	if p.end(syscall.SIGTERM); strings.Contains(p.out.String(), "unlocks the data") {
		t.Errorf("it still warns of the share:\n%s", &p.out)
	}

	p = u.start()
	u.await(p, "waits for: cloakroom unseal --addr "+u.addrs[1])
	u.await(p, "this node is sealed")
	u.shell("cloakroom unseal < moved")
	u.ready(p)
	u.resolves(id, "")
}

func TestUpStaysSealedDespiteItsShare(t *testing.T) {
	t.Parallel()
	u := newUpUser(t)
	p := u.up()
	id := u.deposit()
	u.shell("cloakroom seal --token-file 'my shop/operator.token'")
	u.await(p, "custodians open it with")
	u.await(p, "this node is sealed")
	u.shell("cloakroom unseal < 'my shop/share'")
	until(t, "the second banner", func() bool { return strings.Count(p.out.String(), "In the same folder") == 2 })
	u.resolves(id, "")
}

// The node grows by edits to its file, without --advertise. Other loopback addresses stand for the machines.
func TestUpGrowsToThreeNodes(t *testing.T) {
	if testing.Short() {
		t.Skip("long: one of three real nodes dies and comes back")
	}
	t.Parallel()
	u := newUpUser(t)
	p := u.up()
	id := u.deposit()
	p.end(syscall.SIGTERM)
	at := func(machine int, addr string) string {
		return strings.Replace(addr, "0.0.1:", fmt.Sprintf("0.0.%d:", 10+machine), 1)
	}
	config, err := os.ReadFile(filepath.Join(u.dir, "node.yaml"))
	must(t, err)
	writeText(t, u.dir, "node.yaml", strings.Replace(string(config), u.addrs[2], at(1, u.addrs[2]), 1))
	p = u.start()
	u.await(p, "cloakroom unseal")
	u.shell("cloakroom unseal < 'my shop/share'")
	u.ready(p)
	u.shell("cloakroom join-token create --token-file 'my shop/operator.token' --count 2 --out join.token")
	for n := 2; n <= 3; n++ {
		text := fmt.Sprintf("node: {name: n%d, data: n%[1]d}\napi: {listen: %s}\noperator: {listen: %s}\ncluster: {listen: %s}\nmemory: {lock: off}\n",
			n, at(n, u.addrs[0]), at(n, u.addrs[1]), at(n, u.addrs[2]))
		config := writeText(t, u.home, fmt.Sprintf("n%d.yaml", n), text)
		u.await(u.background("cloakroom", "node", "run", "--config", config, "--join-token-file", fmt.Sprint("join.token.", n-1)), "ready http")
	}
	u.shell("cloakroom nodes safe-to-stop n1 --wait --token-file 'my shop/operator.token'")
	p.end(syscall.SIGKILL)
	u.resolves(id, "--addr "+at(3, u.addrs[0]))
	u.up()
	u.resolves(id, "")
}

func TestUpLeavesAForeignFolderAlone(t *testing.T) {
	t.Parallel()
	for name, want := range map[string]string{"notes.txt": "holds other files, such as notes.txt", "data": "holds other files", "node.yaml": "node.name"} {
		u := newUpUser(t)
		must(t, os.Mkdir(u.dir, 0o755))
		writeText(t, u.dir, name, "mine: yes\n")
		u.refused(u.start(), cli.ExitUsage, want)
		if got := u.shell("cd 'my shop'; ls -A; cat *"); got != name+"\nmine: yes" {
			t.Errorf("the folder now holds:\n%s", got)
		}
	}
}

func TestUpStartsFromACopyOfItsFolder(t *testing.T) {
	t.Parallel()
	u := newUpUser(t)
	p := u.up()
	id := u.deposit()
	p.end(syscall.SIGTERM)
	u.shell("tar --exclude share -czf backup.tar.gz 'my shop'; cp 'my shop/share' kept")
	u.up().end(syscall.SIGTERM) // the backup is older than the last start
	u.shell("rm -r 'my shop'; tar -xzf backup.tar.gz; test ! -e 'my shop/share'")
	u.up("--share-file", "kept")
	u.resolves(id, "")
}

// The steps are those of docs/start/one-node.md.
func TestUpRestoresABackup(t *testing.T) {
	t.Parallel()
	u := newUpUser(t)
	p := u.up()
	u.await(p, "another machine")
	id, erased := u.deposit(), u.deposit()
	// A spent budget must not stop the erasure that is repeated after the restore.
	u.shell("cloakroom principals budget app --erase-budget 1/1h --token-file 'my shop/access.token'; cloakroom erase --yes " + u.deposit())
	u.shell("cloakroom erase --yes " + erased + " 2>&1 | grep 'erase budget 1/1h'")
	u.shell(`mkdir backups; cp 'my shop/share' replaced
		cloakroom keys rekey --replace --share-file 'my shop/share' --token-file 'my shop/operator.token'
		cloakroom keys show --wait --token-file 'my shop/operator.token'
		cp 'my shop/share' 'my shop/app.token' .
		for i in 1 2; do cloakroom backup save backups --keep 1 --token-file 'my shop/operator.token'; done
		timers=; for i in 1 2 3; do cloakroom backup save backups --keep 1 --token-file 'my shop/operator.token' & timers="$timers $!"; done
		for timer in $timers; do wait $timer || true; done; cloakroom backup verify backups
		cloakroom backup save backups --keep 1 --token-file 'my shop/operator.token'
		test $(ls -A backups | wc -l) = 1; cloakroom backup verify backups --share-file share
		cloakroom backup save backups/later.tar --directory-only --token-file 'my shop/operator.token'
		cloakroom backup verify backups --share-file share | grep later.tar
		mkdir bare; cp backups/later.tar bare; cloakroom backup verify bare/later.tar; cloakroom backup verify bare backups
		if cloakroom backup verify bare; then exit 1; fi
		cp -R backups cut; truncate -s -2000 cut/later.tar
		if cloakroom backup verify cut; then exit 1; fi`)
	p.end(syscall.SIGKILL)
	restore := []string{"--restore", "backups", "--share-file", "share"}
	u.refused(u.start(restore...), cli.ExitUsage, "not empty")
	u.shell("rm -r 'my shop'")
	u.refused(u.start(restore[:2]...), cli.ExitUsage, "--share-file")
	u.refused(u.start("--restore", "backups", "--share-file", "replaced"), cli.ExitFailed, "when the backup was taken")

	p = u.up(restore...)
	u.await(p, "Copied backups/later.tar")
	u.await(p, "are unknown from")
	u.shell(`cloakroom status --token-file 'my shop/operator.token' | head -n 1 | grep restored
		cloakroom erase --yes 00000000-0000-4000-8000-000000000001 2>&1 | grep 'found nobody'`)
	u.shell("if cloakroom resolve --field email " + id + "; then exit 1; fi; cloakroom erase --yes " + erased)
	p.end(syscall.SIGTERM)
	u.up("--share-file", "share", "--accept-unknown-erasures")
	u.resolves(id, "")
	u.resolves(id, "--token-file app.token")
	u.shell("if cloakroom get " + erased + "; then exit 1; fi; cloakroom health --wait --token-file 'my shop/operator.token'")
}

func TestUpNeverFoundsOverMissingData(t *testing.T) {
	t.Parallel()
	u := newUpUser(t)
	u.up().end(syscall.SIGTERM)
	before := u.shell("mv 'my shop/data' elsewhere; cat 'my shop/share'")
	u.refused(u.start(), cli.ExitFailed, "there is no folder")
	if u.shell("cat 'my shop/share'") != before {
		t.Error("the share was replaced")
	}
}

func TestUpTwiceAtOnce(t *testing.T) {
	t.Parallel()
	u := newUpUser(t)
	winner, loser := u.start(), u.start()
	until(t, "one ends", func() bool { return winner.hasEnded() || loser.hasEnded() })
	if winner.hasEnded() {
		winner, loser = loser, winner
	}
	u.refused(loser, cli.ExitNotNow, "another process runs on this folder")
	u.ready(winner)
	u.resolves(u.deposit(), "")
}

func TestUpOnATakenPort(t *testing.T) {
	t.Parallel()
	u := newUpUser(t)
	for _, addr := range u.addrs {
		taken, err := net.Listen("tcp", addr)
		must(t, err)
		u.refused(u.start(), cli.ExitFailed, "name another first one with --listen")
		u.isEmpty()
		must(t, taken.Close())
	}
	u.up()
}

func TestUpRefusesBadFlagsBeforeItFounds(t *testing.T) {
	t.Parallel()
	u := newUpUser(t)
	writeText(t, u.home, "empty.yaml", "")
	writeText(t, u.home, "half.yaml", shopSchema[:40])
	writeText(t, u.home, "json.yaml", "fields:\n  - {name: a, type: json, purposes: [p], max_retention: 1y, search: partial}\n")
	for args, want := range map[string]string{
		"--listen 8200": "want HOST:PORT", "--listen 127.0.0.1:0": "from 1 to 65533", "--memory-lock maybe": "want auto",
		"--schema empty.yaml": "is empty", "--schema half.yaml": "line 2", "--schema json.yaml": "search", "--share-file share": "no node yet",
		"--advertise n1:8202": "without a port", "--advertise 0.0.0.0": "DNS name or IP", "--advertise 127.0.0.2": "cannot reach --listen", "--api-name a/b": "--api-name",
		"--name N1": "--name", "--join-token-file x": "--advertise", "--join-token-file x --restore y": "leave out", "--share-file a --share-command b": "choose one",
	} {
		u.refused(u.start(strings.Fields(args)...), cli.ExitUsage, want)
		u.isEmpty()
	}
	u.refused(u.background("locking", "0", "cloakroom", "up", "my shop", "--listen", u.addrs[0]), cli.ExitFailed, "--memory-lock off")
	u.isEmpty()
}

func TestUpKilledWhileItFounds(t *testing.T) {
	t.Parallel()
	for _, after := range []string{".cloakroom-founding", "share", "data", "data/keyring.age", "data/shards"} {
		t.Run(after, func(t *testing.T) {
			if testing.Short() && after != "data" {
				t.Skip("long: each moment starts a real node twice")
			}
			t.Parallel()
			u := newUpUser(t)
			p := u.start()
			for reached := false; !reached && !p.hasEnded(); { // no pause, which would miss the moment
				_, err := os.Stat(filepath.Join(u.dir, after))
				reached = err == nil || p.out.String() != ""
			}
			p.end(syscall.SIGKILL)
			u.up()
			u.resolves(u.deposit(), "")
			if got := u.shell("cloakroom health --token-file 'my shop/operator.token'"); strings.Count(got, "warning:") != 2 {
				t.Errorf("want only the warnings of one node and its share:\n%s", got)
			}
		})
	}
}

func TestUpLeavesMemoryToTheWorkersOfASlowField(t *testing.T) {
	t.Parallel()
	u := newUpUser(t)
	u.up()
	writeText(t, u.home, "slow.yaml", "fields: [{name: passport, type: text, purposes: [tax], max_retention: 1y, protection: slow}]")
	deposits := func() int {
		status := u.shell(`cloakroom status --json --token-file 'my shop/operator.token'`)
		bytes, _ := strconv.Atoi(regexp.MustCompile(`"deposits": *(\d+)`).FindStringSubmatch(status)[1])
		return bytes
	}
	before := deposits()
	u.shell(`cloakroom schema sync slow.yaml --token-file 'my shop/auditor.token'`)
	if left := before - deposits(); left < 19<<20 {
		t.Errorf("deposits leave %d bytes to the workers", left)
	}
}
