package main

import (
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"cloakroom/cmd/cloakroom/internal/upcmd"
	"cloakroom/internal/test/ports"
	"cloakroom/internal/test/upuser"
	"cloakroom/internal/ui/cli"
	"cloakroom/node"
	"cloakroom/securemem"
)

const shopSchema = `fields:
  - {name: email, type: email, purposes: [login], max_retention: 2y, unique: true}
  - {name: nickname, type: text, purposes: [display], max_retention: 2y}
`

// upUser adds the steps that the tests of up share.
type upUser struct{ *upuser.User }

func newUpUser(t *testing.T) *upUser { return &upUser{upuser.New(t)} }

const upConfig = `node: { name: n1, data: data }
api: { listen: %s }
operator: { listen: %s }
cluster: { listen: %s }
memory: { lock: off, limit: 64MiB }
log: { level: warn }
`

// withTwoShards fills the folder as a first run of up with --safe=false would, but with 2 shards instead of 4. Each shard adds to
// the cost of every start, backup and rotation. Tests of the first run itself do without this.
func (u *upUser) withTwoShards() *upUser { return u.withAppBudgets(upcmd.AppBudget) }

// withAppBudgets is withTwoShards with other budgets. Without any, the cluster has no principal app.
func (u *upUser) withAppBudgets(budgets ...string) *upUser {
	cfg := node.InitConfig{Folder: filepath.Join(u.Dir, "data"), Name: "n1", Shards: 2, SinglePerson: true, AppBudgets: budgets, UnsafeApp: true}
	cfg.Memory.Lock, cfg.KeepDumpable = securemem.LockOff, true
	must(u.T, os.Mkdir(u.Dir, 0o700))
	made, err := node.Init(cfg)
	must(u.T, err)
	defer made.Close()
	made.Shares[0].Use(func(text []byte) { upuser.WriteText(u.T, u.Home, upuser.Share, string(text)+"\n") })
	upuser.WriteText(u.T, u.Dir, "up.json", fmt.Sprintf(`{"share_file": %q}`, filepath.Join(u.Home, upuser.Share)))
	for _, role := range made.Tokens {
		role.Token.Use(func(text []byte) { upuser.WriteText(u.T, u.Dir, role.Principal+".token", string(text)+"\n") })
	}
	upuser.WriteText(u.T, u.Dir, "node.yaml", fmt.Sprintf(upConfig, u.Addrs[0], u.Addrs[1], u.Addrs[2]))
	return u
}

func (u *upUser) deposit() (id string) {
	u.Helper()
	return u.Shell(`echo '{"email":"ada@example.org"}' | cloakroom deposit`)
}

func (u *upUser) resolves(id, flags string) {
	u.Helper()
	if got := u.Shell("cloakroom resolve --field email " + id + " " + flags); !strings.Contains(got, "ada@example.org") {
		u.Errorf("got %s, want the address", got)
	}
}

func (u *upUser) isEmpty() {
	u.Helper()
	if entries, _ := os.ReadDir(u.Dir); len(entries) > 0 {
		u.Errorf("the folder holds %v", entries)
	}
}

func TestUpPrintsCommandsThatWork(t *testing.T) {
	t.Setenv("GODEBUG", "")
	for _, host := range []string{"127.0.0.1", "0.0.0.0"} { // without and with TLS
		u := newUpUser(t)
		_, port, _ := net.SplitHostPort(u.Addrs[0])
		schema := upuser.WriteText(t, u.Home, "schema.yaml", shopSchema)
		p := u.Background("locking", "8192", "cloakroom", "up", "my shop", "--listen", host+":"+port, "--schema", schema,
			"--share-file", upuser.Share, "--backup-to", "none")
		if got := u.Shell(u.Ready(p)); !strings.Contains(got, "ada@example.org") || !strings.Contains(got, "the cluster is well") {
			t.Errorf("at %s the printed commands gave:\n%s", host, got)
		}
		if p.End(syscall.SIGINT); !p.ProcessState.Success() || strings.Contains(p.Log.String(), "needed") {
			t.Errorf("got %v: %s", p.ProcessState, &p.Log)
		}
	}
}

func TestOperatorsCommandsNameTheOperatorTokenInTheShellOfUp(t *testing.T) {
	t.Parallel()
	u := newUpUser(t).withTwoShards()
	u.Up()
	flag := "--token-file '" + filepath.Join(u.Dir, "operator.token") + "'"
	for _, args := range []string{"status", "health --wait", "nodes list", "join-token create --out join.token"} {
		command := "cloakroom " + args + " "
		u.wantOutput(command+"2>&1 || echo exit $?", "\nUse the operator's token: "+flag+"\nexit 1")
		u.Shell(command + flag)
	}
	must(t, os.Remove(filepath.Join(u.Dir, "operator.token")))
	u.wantOutput("cloakroom status 2>&1 || true", "principals create")
}

func TestAnotherUserIsToldToGiveTheFingerprintThatUpPrinted(t *testing.T) {
	t.Parallel()
	u := newUpUser(t)
	printed := regexp.MustCompile(`sha256:\S+`).FindString(u.Up().Out.String())
	status := "XDG_CONFIG_HOME=$PWD/other RUNTIME_DIRECTORY= cloakroom status" + asOperator
	u.fails(status, "give --fingerprint with the cluster's fingerprint, which its first run printed")
	u.wantOutput(status+" --fingerprint "+printed, "n1 (this one)")
}

func TestUpExplainsTheShareBeforeItUsesTheWord(t *testing.T) {
	t.Parallel()
	banner := newUpUser(t).Up().Out.String()
	before, after, _ := strings.Cut(banner, "The share is the secret that unlocks the data and the backups.")
	if strings.Contains(before, " share") || !strings.Contains(after, "Keep a copy of both on another machine") {
		t.Errorf("want the explanation first:\n%s", banner)
	}
}

func TestUpPrintsTheAddressForBrowsers(t *testing.T) {
	t.Parallel()
	u := newUpUser(t).withTwoShards()
	addrs, err := ports.Free(1)
	must(t, err)
	url := "http://" + addrs[0]
	if p := u.Up("--browser-listen", addrs[0]); !strings.Contains(p.Out.String(), "grants to "+url+"\n") {
		t.Fatalf("the banner lacks %s:\n%s", url, &p.Out)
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
	u.Up("--schema", upuser.WriteText(t, u.Home, "schema.yaml", shopSchema))
	upuser.WriteText(t, u.Home, "people.csv", "id,email,nickname\n7,grace@example.org,Grace\n")
	got := u.Shell(`
		cloakroom schema sync schema.yaml --token-file 'my shop/auditor.token'
		cloakroom import people.csv --key id --out map.csv --issuer shop --subject id
		id=$(echo '{"email":"ada@example.org"}' | cloakroom deposit --issuer https://github.com --subject 1815)
		cloakroom get $id
		echo grace@example.org | cloakroom search email --equals -
		cloakroom principals create news --role mailer --field email --token-file 'my shop/access.token' --out news.token
		cloakroom resolve $id --field email --token-file news.token
		cloakroom audit query --subject $id --token-file 'my shop/auditor.token'
		cloakroom principals budget app 500000/1h 600000/24h --token-file 'my shop/access.token'
		cloakroom principals list --token-file 'my shop/access.token'
		cloakroom status --token-file 'my shop/operator.token'`)
	if !strings.Contains(got, "500000/1h") {
		t.Errorf("no budget in:\n%s", got)
	}
	if !strings.Contains(got, " 4, 4 led here") {
		t.Errorf("want four shards in:\n%s", got)
	}
}

func TestUpKeepsItsDataAndSyncsTheSchema(t *testing.T) {
	t.Parallel()
	u := newUpUser(t)
	p := u.Up("--schema", upuser.WriteText(t, u.Home, "schema.yaml", shopSchema))
	id := u.deposit()
	p.End(syscall.SIGKILL)

	upuser.WriteText(t, u.Home, "schema.yaml", strings.Replace(shopSchema, "type: email", "type: text", 1))
	u.Refused(u.Start("--schema", "schema.yaml"), cli.ExitFailed, "cannot change")

	upuser.WriteText(t, u.Home, "schema.yaml", "fields:\n  - {name: phone, type: phone, purposes: [contact], max_retention: 1y}\n")
	p = u.Up("--schema", "schema.yaml", "--listen", freePort(t))
	u.Await(p, "schema: add phone")
	u.resolves(id, "")
	u.Shell(`echo '{"phone":"+442079460000"}' | cloakroom deposit`) // the token also covers fields that were added later
}

func TestUpDoesNotUnsealItselfAfterAnOperatorSealsIt(t *testing.T) {
	t.Parallel()
	u := newUpUser(t).withTwoShards()
	p := u.Up()
	id := u.deposit()
	u.Shell("cloakroom seal --token-file 'my shop/operator.token'")
	u.Await(p, "custodians open it with")
	u.Await(p, "this node waits")
	u.Shell("cloakroom unseal < keys/share")
	upuser.Until(t, "the second banner", func() bool { return strings.Count(p.Out.String(), "In the same folder") == 2 })
	u.resolves(id, "")
}

// The node grows by edits to its file, without --advertise. Other loopback addresses stand for the machines.
func TestUpGrowsToThreeNodes(t *testing.T) {
	if testing.Short() {
		t.Skip("long: one of three real nodes dies and comes back")
	}
	t.Parallel()
	u := newUpUser(t)
	p := u.Up()
	id := u.deposit()
	p.End(syscall.SIGTERM)
	at := func(machine int, addr string) string {
		return strings.Replace(addr, "0.0.1:", fmt.Sprintf("0.0.%d:", 10+machine), 1)
	}
	config, err := os.ReadFile(filepath.Join(u.Dir, "node.yaml"))
	must(t, err)
	upuser.WriteText(t, u.Dir, "node.yaml", strings.Replace(string(config), u.Addrs[2], at(1, u.Addrs[2]), 1))
	p = u.Start()
	u.Await(p, "cloakroom unseal")
	u.Shell("cloakroom unseal < keys/share")
	u.Ready(p)
	u.Shell("cloakroom join-token create --token-file 'my shop/operator.token' --count 2 --out join.token")
	for n := 2; n <= 3; n++ {
		text := fmt.Sprintf("node: {name: n%d, data: n%[1]d}\napi: {listen: %s}\noperator: {listen: %s}\ncluster: {listen: %s}\nmemory: {lock: off}\n",
			n, at(n, u.Addrs[0]), at(n, u.Addrs[1]), at(n, u.Addrs[2]))
		config := upuser.WriteText(t, u.Home, fmt.Sprintf("n%d.yaml", n), text)
		u.Await(u.Background("cloakroom", "node", "run", "--config", config, "--join-token-file", fmt.Sprint("join.token.", n-1)), "ready http")
	}
	u.Shell("cloakroom nodes safe-to-stop n1 --wait --token-file 'my shop/operator.token'")
	p.End(syscall.SIGKILL)
	u.resolves(id, "--addr "+at(3, u.Addrs[0]))
	u.Up()
	u.resolves(id, "")
}

func TestUpLeavesAForeignFolderAlone(t *testing.T) {
	t.Parallel()
	for name, want := range map[string]string{"notes.txt": "holds other files, such as notes.txt", "data": "holds other files", "node.yaml": "node.name"} {
		u := newUpUser(t)
		must(t, os.Mkdir(u.Dir, 0o755))
		upuser.WriteText(t, u.Dir, name, "mine: yes\n")
		u.Refused(u.Start(), cli.ExitUsage, want)
		if got := u.Shell("cd 'my shop'; ls -A; cat *"); got != name+"\nmine: yes" {
			t.Errorf("the folder now holds:\n%s", got)
		}
	}
}

func TestUpStartsFromACopyOfItsFolder(t *testing.T) {
	u := longUpUser(t, testing.Short()).withTwoShards()
	p := u.Up()
	id := u.deposit()
	p.End(syscall.SIGTERM)
	u.Shell("tar -czf backup.tar.gz 'my shop'")
	u.Up().End(syscall.SIGTERM) // the backup is older than the last start
	u.Shell("rm -r 'my shop'; tar -xzf backup.tar.gz; mv keys/share kept")
	u.Up("--share-file", "kept")
	u.resolves(id, "")
}

// The steps are those of docs/start/one-node.md.
func TestUpRestoresABackup(t *testing.T) {
	u := longUpUser(t, testing.Short()).withTwoShards()
	p := u.Up()
	id, erased := u.deposit(), u.deposit()
	// A spent budget must not stop the erasure that is repeated after the restore.
	u.Shell("cloakroom principals budget app --erase-budget 1/1h --token-file 'my shop/access.token'; cloakroom erase --yes " + u.deposit())
	u.Shell("cloakroom erase --yes " + erased + " 2>&1 | grep 'erase budget 1/1h'")
	u.Shell(`mkdir backups; cp keys/share replaced
		cloakroom keys rekey --replace --share-file keys/share --token-file 'my shop/operator.token'
		cloakroom keys show --wait --token-file 'my shop/operator.token'
		cp keys/share keys/share.fingerprint 'my shop/app.token' .; cp share.fingerprint replaced.fingerprint
		for i in 1 2; do cloakroom backup save backups --keep 1 --token-file 'my shop/operator.token'; done
		timers=; for i in 1 2 3; do cloakroom backup save backups --keep 1 --token-file 'my shop/operator.token' & timers="$timers $!"; done
		for timer in $timers; do wait $timer || true; done; cloakroom backup verify backups
		cloakroom backup save backups --keep 1 --token-file 'my shop/operator.token'
		test $(ls -A -I 'audit-*' backups | wc -l) = 1; cloakroom backup verify backups --share-file share
		cloakroom backup save backups/later.tar --directory-only --token-file 'my shop/operator.token'
		cloakroom backup verify backups --share-file share | grep later.tar
		mkdir bare; cp backups/later.tar bare; cloakroom backup verify bare/later.tar; cloakroom backup verify bare backups
		if cloakroom backup verify bare; then exit 1; fi
		cp -R backups cut; truncate -s -2000 cut/later.tar
		if cloakroom backup verify cut; then exit 1; fi`)
	p.End(syscall.SIGKILL)
	restore := []string{"--restore", "backups", "--share-file", "share", "--backup-to", "none", "--revoke-old-tokens=false"}
	u.Refused(u.Start(restore...), cli.ExitUsage, "not empty")
	u.Shell("rm -r 'my shop'")
	u.Refused(u.Start(restore[:2]...), cli.ExitUsage, "--share-file")
	u.Refused(u.Start(append(restore, "--backup-to", "new", "--cluster", "sha256:"+strings.Repeat("A", 43))...), cli.ExitFailed, "another cluster")
	u.isEmpty()
	u.Shell("test ! -e new")
	u.Refused(u.Start("--restore", "backups", "--share-file", "replaced", "--backup-to", "none"), cli.ExitFailed, "when the backup was taken")

	p = u.Up(restore...)
	u.Await(p, "Copied backups/later.tar")
	u.Await(p, "are unknown from")
	u.Shell(`cloakroom status --token-file 'my shop/operator.token' | head -n 1 | grep restored
		cloakroom erase --yes 00000000-0000-4000-8000-000000000001 2>&1 | grep 'found nobody'`)
	u.Shell("if cloakroom resolve --field email " + id + "; then exit 1; fi; cloakroom erase --yes " + erased)
	p.End(syscall.SIGTERM)
	u.Up("--share-file", "share", "--accept-unknown-erasures")
	u.resolves(id, "")
	u.resolves(id, "--token-file app.token")
	u.Shell("if cloakroom get " + erased + "; then exit 1; fi; cloakroom health --wait --token-file 'my shop/operator.token'")
}

func TestUpRefusesToCreateANewClusterIfItsDataFolderIsMissing(t *testing.T) {
	t.Parallel()
	u := newUpUser(t).withTwoShards()
	u.Up().End(syscall.SIGTERM)
	before := u.Shell("mv 'my shop/data' elsewhere; cat keys/share")
	u.Refused(u.Start(), cli.ExitFailed, "there is no folder")
	if u.Shell("cat keys/share") != before {
		t.Error("the share was replaced")
	}
}

func TestOnlyOneOfTwoConcurrentUpsOnAFolderRuns(t *testing.T) {
	t.Parallel()
	u := newUpUser(t)
	winner, loser := u.Start(), u.Start()
	upuser.Until(t, "one ends", func() bool { return winner.HasEnded() || loser.HasEnded() })
	if winner.HasEnded() {
		winner, loser = loser, winner
	}
	u.Refused(loser, cli.ExitNotNow, "another process runs on this folder")
	u.Ready(winner)
	u.resolves(u.deposit(), "")
}

func TestUpFailsOnATakenPortAndCreatesNothing(t *testing.T) {
	t.Parallel()
	u := newUpUser(t)
	for _, addr := range u.Addrs {
		taken, err := net.Listen("tcp", addr)
		must(t, err)
		u.Refused(u.Start(), cli.ExitFailed, "name another first one with --listen")
		u.isEmpty()
		must(t, taken.Close())
	}
	u.Up()
}

func TestUpRefusesBadFlagsBeforeItFounds(t *testing.T) {
	t.Parallel()
	u := newUpUser(t)
	upuser.WriteText(t, u.Home, "empty.yaml", "")
	upuser.WriteText(t, u.Home, "half.yaml", shopSchema[:40])
	upuser.WriteText(t, u.Home, "json.yaml", "fields:\n  - {name: a, type: json, purposes: [p], max_retention: 1y, search: partial}\n")
	for args, want := range map[string]string{
		"--listen 8200": "want HOST:PORT", "--listen 127.0.0.1:0": "from 1 to 65533", "--memory-lock maybe": "want auto",
		"--schema empty.yaml": "is empty", "--schema half.yaml": "line 2", "--schema json.yaml": "search",
		"--advertise n1:8202": "without a port", "--advertise 0.0.0.0": "DNS name or IP", "--advertise 127.0.0.2": "cannot reach --listen", "--api-name a/b": "--api-name",
		"--name N1": "--name", "--join-token-file x": "--advertise", "--join-token-file x --restore y": "leave out",
	} {
		u.Refused(u.Start(strings.Fields(args)...), cli.ExitUsage, want)
		u.isEmpty()
	}
	u.Refused(u.Background("locking", "0", "cloakroom", "up", "my shop", "--listen", u.Addrs[0], "--share-file", upuser.Share, "--backup-to", "none"),
		cli.ExitFailed, "--memory-lock off")
	u.isEmpty()
}

func TestUpStartsCleanlyAfterAKillDuringClusterCreation(t *testing.T) {
	t.Parallel()
	for _, after := range []string{".cloakroom-founding", "up.json", "../keys/share", "data", "data/keyring.age", "data/shards"} {
		t.Run(after, func(t *testing.T) {
			if testing.Short() && after != "data" {
				t.Skip("long: each moment starts a real node twice")
			}
			t.Parallel()
			u := newUpUser(t)
			p := u.Start()
			for reached := false; !reached && !p.HasEnded(); { // no pause, which would miss the moment
				_, err := os.Stat(filepath.Join(u.Dir, after))
				reached = err == nil || p.Out.String() != ""
			}
			p.End(syscall.SIGKILL)
			u.Up()
			u.resolves(u.deposit(), "")
			got := withoutBuildWarning(u.Shell("cloakroom health --token-file 'my shop/operator.token'"))
			if strings.Contains(got, "warning:") || strings.Count(got, "note:") != 2 {
				t.Errorf("want only the notes of one node and its share:\n%s", got)
			}
		})
	}
}

func TestUpLeavesMemoryToTheWorkersOfASlowField(t *testing.T) {
	t.Parallel()
	u := newUpUser(t)
	u.Up()
	upuser.WriteText(t, u.Home, "slow.yaml", "fields: [{name: passport, type: text, purposes: [tax], max_retention: 1y, protection: slow}]")
	deposits := func() int {
		status := u.Shell(`cloakroom status --json --token-file 'my shop/operator.token'`)
		bytes, _ := strconv.Atoi(regexp.MustCompile(`"deposits": *(\d+)`).FindStringSubmatch(status)[1])
		return bytes
	}
	before := deposits()
	u.Shell(`cloakroom schema sync slow.yaml --token-file 'my shop/auditor.token'`)
	if left := before - deposits(); left < 19<<20 {
		t.Errorf("deposits leave %d bytes to the workers", left)
	}
}

func TestUpAdvertisesNoTokenThatDoesNotWork(t *testing.T) {
	u := longUpUser(t, testing.Short()).withAppBudgets()
	u.Up(timedBackups...).End(syscall.SIGTERM)
	if out := u.restoreAgain().Out.String(); strings.Contains(out, "app.token") {
		t.Errorf("the cluster has no principal app: %s", out)
	}
	u.Shell("test ! -e 'my shop/app.token'")

	u = newUpUser(t).withTwoShards()
	p := u.Up()
	u.Shell("cloakroom principals revoke app" + withAccessToken)
	p.End(syscall.SIGTERM)
	p = u.Up("--listen", strings.Replace(u.Addrs[0], "127.0.0.1", "localhost", 1))
	wantParts(t, p.Out.String(), "does not work")
	u.Await(p, "--listen applies to this run only")
}

func TestUpOffersNoReplacedToken(t *testing.T) {
	u := longUpUser(t, testing.Short()).withTwoShards()
	p := u.Up()
	overlaps := map[string]string{"app": "0", "operator": "0", "auditor": "0", "access": "2h"}
	for role, overlap := range overlaps {
		hash := u.Shell("cloakroom principals token " + role + ".token")
		u.Shell("cloakroom principals rotate " + role + " --overlap " + overlap +
			" --token-hash " + hash + withAccessToken)
	}
	p.End(syscall.SIGTERM)
	p = u.Up()
	for role := range overlaps {
		out := p.Out.String()
		if strings.Count(out, role+".token") != 1 || !strings.Contains(out, role+".token no longer") {
			t.Errorf("want %s.token only in a warning, got:\n%s", role, out)
		}
	}
	p.End(syscall.SIGTERM)
	schema := upuser.WriteText(t, u.Home, "schema.yaml", shopSchema)
	u.Refused(u.Start("--schema", schema), cli.ExitFailed, "auditor.token no longer")

	u.Shell("cp *.token 'my shop'")
	p = u.Start()
	u.Shell(u.Ready(p))
	u.deposit()
	if out := p.Out.String(); strings.Contains(out, "warning") {
		t.Errorf("the files have the new tokens, but got:\n%s", out)
	}
}

func TestUpNamesTheEarlierTimeUntilItHasAcceptedARehearsalsBackup(t *testing.T) {
	const warning = "the backup is of a cluster that was itself restored"
	u := longUpUser(t, testing.Short()).withTwoShards()
	replaceByBackup := func(p *upuser.Program, file string) {
		u.Shell("cloakroom backup save " + file + asOperator)
		p.End(syscall.SIGTERM)
		u.Shell("rm -r 'my shop'")
	}
	wantWarnings := func(want int, flags ...string) {
		t.Helper()
		p := u.Up(append(flags, "--share-file", upuser.Share, "--backup-to", "none")...)
		if !slices.Contains(flags, "--accept-unknown-erasures") {
			u.wantOutput("cloakroom health"+asOperator+" || true", warning)
		}
		p.End(syscall.SIGTERM)
		if text := p.Out.String(); strings.Count(text, warning) != want {
			t.Errorf("with %v, want the warning %d times:\n%s", flags, want, text)
		}
	}
	replaceByBackup(u.Up(), "original.tar")
	replaceByBackup(u.Up("--restore", "original.tar", "--share-file", upuser.Share, "--backup-to", "none", "--accept-unknown-erasures"), "rehearsal.tar")

	wantWarnings(1, "--restore", "rehearsal.tar")
	wantWarnings(1)
	wantWarnings(1, "--accept-unknown-erasures")
	wantWarnings(0, "--accept-unknown-erasures")
}
