package main

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"cloakroom/internal/test/upuser"
)

// memoryMachines follows "Three nodes" in docs/start/memory-only.md. Each machine is a user with ports of its own.
type memoryMachines struct {
	*upUser // n1
	users   map[string]*upUser
	nodes   map[string]*upuser.Program
	lines   []string // the page's commands, with their prompts
	backups string
}

func newMemoryMachines(t *testing.T, short bool) *memoryMachines {
	m := &memoryMachines{upUser: longUpUser(t, short), nodes: map[string]*upuser.Program{}, backups: t.TempDir()}
	m.users = map[string]*upUser{"n1": m.upUser, "n2": newUpUser(t), "n3": newUpUser(t)}
	text, err := os.ReadFile("../../docs/start/memory-only.md")
	must(t, err)
	m.lines = regexp.MustCompile(`(?m)^n\d\$ .*`).FindAllString(string(text), -1)
	if len(m.lines) != 8 {
		t.Fatalf("the page has %d commands for three nodes", len(m.lines))
	}
	return m
}

// enter runs a command of the page. It does not wait for up.
func (m *memoryMachines) enter(line string, more ...string) {
	m.Helper()
	name, command, _ := strings.Cut(line, "$ ")
	u := m.users[name]
	if flags, isUp := strings.CutPrefix(command, "cloakroom up cloakroom-data "); isUp {
		flags = strings.NewReplacer(name+".example.org", "127.0.0.1 --name "+name, "/mnt/backups", m.backups, "/mnt/keys", "keys").Replace(flags)
		m.nodes[name] = u.Start(append(strings.Fields(flags), more...)...)
		return
	}
	u.Shell(strings.NewReplacer("cloakroom-data", "'my shop'", "scp", "cp",
		"n2.example.org:", m.users["n2"].Home+"/", "n3.example.org:", m.users["n3"].Home+"/").Replace(command))
}

func (m *memoryMachines) upCommand(name string) string {
	isUp := func(line string) bool { return strings.HasPrefix(line, name+"$ cloakroom up ") }
	return m.lines[slices.IndexFunc(m.lines, isUp)]
}

func (m *memoryMachines) found() {
	m.enter(m.lines[0])
	m.Ready(m.nodes["n1"])
	for _, line := range m.lines[1:7] {
		m.enter(line)
	}
}

// startAgain repeats the three commands. After a crash, it accepts the loss.
func (m *memoryMachines) startAgain(crashed bool) {
	for _, name := range []string{"n3", "n1", "n2"} {
		m.enter(m.upCommand(name))
	}
	m.Ready(m.nodes["n1"])
	m.Await(m.nodes["n1"], "The people were loaded")
	if crashed {
		m.enter(m.lines[7])
	}
	m.Shell("cloakroom health --wait --nodes 3 --backups" + asOperator)
}

func (m *memoryMachines) stop(name string, code int, text string) {
	m.Helper()
	must(m.T, m.nodes[name].Process.Signal(syscall.SIGTERM))
	m.Refused(m.nodes[name], code, text)
}

func (m *memoryMachines) cutAllPower() {
	m.cutPower(m.nodes["n1"])
	m.nodes["n2"].End(syscall.SIGKILL)
	m.nodes["n3"].End(syscall.SIGKILL)
}

func TestThreeMemoryOnlyNodesFollowTheirPage(t *testing.T) {
	m := newMemoryMachines(t, testing.Short())
	m.found()
	kept, erased := m.deposit(), m.deposit()
	m.Shell("cloakroom backup save " + m.backups + asOperator)
	must(t, syscall.Kill(m.saver(m.nodes["n1"]), syscall.SIGSTOP)) // no backup has the erasure
	m.Shell("cloakroom erase --yes " + erased + m.asPrivacy())
	m.cutAllPower()
	m.startAgain(true)
	m.resolves(kept, "")
	m.fails("cloakroom get "+erased, "")

	unsaved := m.deposit()
	m.stop("n3", 0, "")
	m.stop("n2", 0, "waits for a backup")
	m.stop("n1", 0, "")
	m.startAgain(false)
	m.resolves(unsaved, "")
	for _, u := range m.users {
		u.wantNoRecords("ada@example.org", 4<<20)
	}

	m.stop("n1", 0, "")
	atSecond := " --addr https://" + m.users["n2"].Addrs[0]
	m.Shell(`echo '{"email":"ada@example.org"}' | cloakroom deposit` + atSecond)
	m.stop("n2", 0, "no backup has the latest writes")
	m.stop("n3", 1, "the writes since the last backup are lost")
}

func TestAnotherNodeLoadsTheBackupsOfAMachineThatIsGone(t *testing.T) {
	m := newMemoryMachines(t, testing.Short())
	m.found()
	kept, fingerprint := m.deposit(), m.clusterFingerprint()
	m.Shell("cloakroom backup save " + m.backups + asOperator)
	m.cutAllPower()

	second := m.users["n2"]
	m.Shell("cp 'my shop/backup.token' 'my shop/operator.token' '" + second.Dir + "'")
	m.enter(m.upCommand("n3"))
	m.enter(m.upCommand("n2"), "--share-file", filepath.Join(m.Home, upuser.Share), "--memory-only", "--backup-to", m.backups)
	second.Await(m.nodes["n2"], "ready https")
	atSecond := asOperator + " --addr " + second.Addrs[1] + " --fingerprint " + fingerprint
	m.fails("cloakroom shards accept-loss --yes"+atSecond, "")
	m.Shell("cloakroom nodes remove n1 --dead" + atSecond)
	upuser.Until(t, "n2 has loaded the people", func() bool {
		return strings.Contains(m.Shell("cloakroom resolve --field email "+kept+" --addr https://"+second.Addrs[0]+" 2>&1 || true"), "ada@")
	})
}

func TestNodeRunLoadsTheBackupsThatItsFileNames(t *testing.T) {
	u := longUpUser(t, testing.Short())
	p := u.Up("--memory-only", "--backup-to", "backups")
	ada := u.deposit()
	p.End(syscall.SIGTERM)
	u.Shell("mv " + u.Shell(newestBackup) + " backups/renamed.tar; tar -cf backups/notes.tar 'my shop/node.yaml'")
	run := func() *upuser.Program {
		p := u.Background("cloakroom", "node", "run", "--config", "my shop/node.yaml", "--share-file", "keys/share")
		u.Await(p, "ready http")
		return p
	}

	p = run()
	u.resolves(ada, "")
	grace := u.deposit()
	must(t, p.Process.Signal(syscall.SIGTERM))
	u.Await(p, "waits for a backup")
	u.Shell("cloakroom backup save backups" + asOperator)
	u.Refused(p, 0, "")

	run()
	u.resolves(grace, "")
	u.Shell("cloakroom health" + asOperator)
}
