//go:build linux

package hosts

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// upMachines enters the commands for `up` in docs/operate/three-machines.md on hosts with a home folder each.
type upMachines struct {
	*Fleet
	running map[string]*Process
}

// enter runs a line on a machine. It waits until an `up` is ready, and replaces scp by a local copy.
func (m *upMachines) enter(machine, line string) string {
	m.t.Helper()
	line = strings.NewReplacer("/mnt/", m.Dir+"/", "scp ", "cp ", " n2.example.org:", " ../n2/", " n3.example.org:", " ../n3/").Replace(line)
	home := filepath.Join(m.Dir, "homes", machine)
	if strings.HasPrefix(line, "cloakroom up ") {
		m.running[machine] = start(m.t, prepare(m.Node(machine).shell("RUNTIME_DIRECTORY=$PWD exec "+line), home))
		m.running[machine].AwaitLine(m.t, "ready http", defaultTimeout)
		return ""
	}
	stdout := mustRun(m.t, prepare(m.Node(machine).shell("set -e; export RUNTIME_DIRECTORY=$PWD; "+line), home))
	return strings.TrimSpace(stdout)
}

// steps returns the commands under a heading, as matches of prompt.
func (m *upMachines) steps(heading string) [][]string {
	m.t.Helper()
	return prompt.FindAllStringSubmatch(ReadRunbook(m.t, "../../../docs/operate/three-machines.md").Take(m.t, heading, 1).Script, -1)
}

// follow enters the commands under a heading, and then those in more. There may be at most limit in all.
func (m *upMachines) follow(heading string, limit int, more ...[]string) {
	m.t.Helper()
	steps := append(m.steps(heading), more...)
	if len(steps) > limit {
		m.t.Errorf("%q takes %d commands, want at most %d", heading, len(steps), limit)
	}
	for _, step := range steps {
		m.enter(step[1], step[2])
	}
}

func TestUpGrowsAndRestoresInEightCommands(t *testing.T) {
	t.Parallel()
	m, names := &upMachines{newFleet(t, NewNetwork(t)), map[string]*Process{}}, []string{"n1", "n2", "n3"}
	for _, name := range append(names, "app") {
		m.Node(name)
		must(t, os.MkdirAll(filepath.Join(m.Dir, "homes", name), 0o700))
	}
	m.enter("n1", "mkdir /mnt/keys")
	m.enter("n1", "cloakroom up cloakroom-data --share-file /mnt/keys/share --backup-to /mnt/backups")
	id := m.enter("n1", `echo '{"display_name":"Ada"}' | cloakroom deposit --token-file cloakroom-data/app.token`)
	resolveEverywhere := func() {
		t.Helper()
		for _, name := range names {
			m.enter("app", "cloakroom resolve "+id+" --field display_name --token-file app.token --cacert ca.pem --addr https://"+name+".example.org:8200 | grep Ada")
		}
	}
	must(t, m.running["n1"].Stop(defaultTimeout))
	m.follow("Grow to three nodes", 7) // and the stop
	m.enter("app", "cp ../n1/cloakroom-data/app.token ../n3/cloakroom-data/ca.pem .")
	resolveEverywhere()

	for _, name := range names {
		m.running[name].Kill()
		m.enter(name, "cloakroom up cloakroom-data") // the flags were saved
	}
	m.enter("n1", `export CLOAKROOM_TOKEN_FILE=cloakroom-data/operator.token; cloakroom health --wait --nodes 3
		for try in $(seq 300); do cloakroom backup verify /mnt/backups | grep " 1 people" && break; done`)
	for _, name := range names {
		m.running[name].Kill()
		m.enter(name, "rm -r ./*")
	}
	m.follow("Restore three nodes", 7, m.steps("Grow to three nodes")[1:]...)
	m.enter("app", "cp ../n1/cloakroom-data/app.token .")
	resolveEverywhere()
}

// The only member that the token lists is unreachable. The cluster's name resolves to dead addresses, a frozen node, a sealed node
// and the joining node itself, and only then to a healthy node.
func TestANodeJoinsByTheNameOfTheCluster(t *testing.T) {
	t.Parallel()
	network := NewNetwork(t)
	f := newFleet(t, network)
	f.Shards = 1
	z, n1 := newDNSServer(t, network, f), f.Bootstrap("n1")
	token := f.JoinToken(n1, "new")
	f.Join(n1, "sealed", "n3")
	f.AwaitSettled(3, defaultTimeout)
	sealed := f.Node("sealed")
	sealed.Process().Kill()
	network.Cut("sealed", "n1")
	network.Cut("sealed", "n3")
	sealed.Start("").AwaitLine(t, "stage=sealed", defaultTimeout)
	network.Cut("new", "n1")
	network.Cut("new", "dead")
	frozen, err := network.Host("frozen").Listen(":8202")
	must(t, err)
	defer frozen.Close()
	var ips []string
	for _, name := range []string{"dead", "frozen", "sealed", "new", "n3"} {
		ips = append(ips, network.Host(name).IP)
	}
	z.set("all", ips[:4]...)

	p := start(t, prepare(f.Node("new").shell("exec cloakroom up joined --memory-lock off --api-name all.pods.test --advertise new.example.org --join-token-file "+token), f.Dir))
	p.AwaitLine(t, "was not let in to the cluster yet", defaultTimeout)
	z.set("all", ips...)
	f.Node("n3").Process().AwaitLine(t, "a node has joined", defaultTimeout)
	network.Heal("new", "n1")
	p.AwaitLine(t, "ready http", defaultTimeout)
	z.set("all", network.Host("new").IP)
	f.Do("schema", "show", "--addr", "https://all.pods.test:8200", "--cacert", "joined/ca.pem", "--token-file", f.token("auditor"))
}
