//go:build linux

package hosts

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
)

// Fleet is a cluster of processes that a test runs as a user would: with configuration
// files, token files and the command line.
type Fleet struct {
	t           testing.TB
	Program     string // the program for nodes that start from now on
	Dir         string
	ExtraConfig string // extra lines for configuration files written from now on; %s is the node's name
	Memory      string // the section "memory" of those files
	Mode        string // the setting recovery.mode
	Shards      int    // the product's default is 16; fewer are balanced sooner
	APIName     string // a name for all nodes' certificates; with it, the API has TLS on loopback too

	Fingerprint string // fingerprint of the founder
	founder     *Node
	Shares      []string // all custodians' shares
	place       func(name string) Place
	console     Place // where the command line and the clients run
	operators   *http.Client
	guide       *Guide // nil: the fleet writes its own configuration files

	mu    sync.Mutex
	nodes map[string]*Node
}

// Node is one node of a fleet, running or not.
type Node struct {
	fleet *Fleet
	Name  string
	Place Place
	home  string // home folder of the user who runs it

	mu       sync.Mutex
	process  *Process // the last one; nil: never run
	excluded bool     // clients are not sent there
}

// Exclude stops sending clients to the node, like taking it out of a load balancer.
func (n *Node) Exclude() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.excluded = true
}

// serves reports whether clients are sent to the node.
func (n *Node) serves() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return !n.excluded && n.process != nil && n.process.Printed(readyLine)
}

// NewFleet returns a fleet without nodes. They will run on the hosts of network, or on loopback if
// network is nil.
func NewFleet(t testing.TB, program string, network *Network) *Fleet {
	t.Helper()
	f := &Fleet{
		t:       t,
		Program: program,
		Dir:     t.TempDir(),
		nodes:   map[string]*Node{},
		Memory:  "limit: 64MiB",
		Mode:    "continuous",
		Shards:  4,
		place:   func(string) Place { return Loopback(t) },
		console: Loopback(t),
	}
	t.Cleanup(f.logTails)
	if network != nil {
		f.place = func(name string) Place { return network.Host(name) }
		f.console = network.Host("console")
	}
	f.operators = f.Client()
	t.Cleanup(f.operators.CloseIdleConnections)
	return f
}

// logTails logs the end of each node's output if the test has failed.
func (f *Fleet) logTails() {
	if !f.t.Failed() {
		return
	}
	for name, n := range f.nodes {
		if p := n.Process(); p != nil {
			lines := strings.Split(strings.TrimSpace(p.Log()), "\n")
			f.t.Logf("the log of %s ends:\n%s", name, strings.Join(lines[max(0, len(lines)-25):], "\n"))
		}
	}
}

// Node returns the node with that name. The first call writes its configuration file.
func (f *Fleet) Node(name string) *Node {
	f.t.Helper()
	f.mu.Lock()
	defer f.mu.Unlock()
	if n := f.nodes[name]; n != nil {
		return n
	}
	n := &Node{fleet: f, Name: name, Place: f.place(name), home: f.Dir}
	f.nodes[name] = n
	if f.guide != nil {
		n.setUp(f.guide)
	} else {
		n.Configure("")
	}
	return n
}

// Names lists the nodes that run, in order.
func (f *Fleet) Names() []string {
	f.mu.Lock()
	defer f.mu.Unlock()
	var names []string
	for name, n := range f.nodes {
		if p := n.Process(); p != nil && !p.HasEnded() {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// Config and Data are the paths of the node's file and folder.
func (n *Node) Config() string { return filepath.Join(n.home, n.Name+".yaml") }
func (n *Node) Data() string   { return filepath.Join(n.home, n.Name) }

// Configure writes the configuration file, and appends the lines in more.
func (n *Node) Configure(more string) {
	n.fleet.t.Helper()
	tls := ""
	if strings.HasPrefix(n.URL(), "https") {
		tls = ", tls: internal"
	}
	if n.fleet.APIName != "" {
		tls += ", names: " + n.fleet.APIName
	}
	text := fmt.Sprintf("node: { name: %s, data: %s }\napi: { listen: %q%s }\noperator: { listen: %q }\ncluster: { listen: %q, shards: %d }\nrecovery: { mode: %s }\nmemory: { %s }\n%s\n%s\n",
		n.Name, n.Name, n.Place.Address(API), tls, n.Place.Address(Operator), n.Place.Address(Cluster), n.fleet.Shards, n.fleet.Mode, n.fleet.Memory, strings.ReplaceAll(n.fleet.ExtraConfig, "%s", n.Name), more)
	must(n.fleet.t, os.WriteFile(n.Config(), []byte(text), 0o600))
}

// Process returns the node's last process, nil if there was none.
func (n *Node) Process() *Process {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.process
}

// Start runs the node and does not wait for it. joinToken is the path of a
// file, "" for none.
func (n *Node) Start(joinToken string) *Process {
	n.fleet.t.Helper()
	args := []string{"node", "run", "--config", n.Config()}
	if joinToken != "" {
		args = append(args, "--join-token-file", joinToken)
	}
	return n.start(n.Place.Command(context.Background(), n.fleet.Program, args...))
}

// start runs cmd as the node's process.
func (n *Node) start(cmd *exec.Cmd) *Process {
	n.fleet.t.Helper()
	p := start(n.fleet.t, prepare(cmd, n.home))
	n.mu.Lock()
	defer n.mu.Unlock()
	n.process = p
	return p
}

// A node prints the text ready once it serves requests.
const (
	readyLine      = "\noperator "
	defaultTimeout = 60 * time.Second
)

// Run starts the node and waits until it is ready.
func (n *Node) Run(joinToken string) *Process {
	n.fleet.t.Helper()
	p := n.Start(joinToken)
	p.AwaitLine(n.fleet.t, readyLine, defaultTimeout)
	return p
}

// URL returns the base URL of the node's API port.
func (n *Node) URL() string {
	if _, remote := n.Place.(*Host); remote || n.fleet.APIName != "" {
		return "https://" + n.Place.Address(API)
	}
	return "http://" + n.Place.Address(API)
}

// Ready returns nil if the node says that it answers requests.
func (n *Node) Ready(client *http.Client) error {
	resp, err := client.Get(n.URL() + "/readyz")
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(io.LimitReader(resp.Body, 1<<16))
	if err == nil && resp.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %d %s", n.Name, resp.StatusCode, body)
	}
	return err
}

// prepare runs cmd in the folder home, without the Cloakroom, XDG and GODEBUG settings of this process.
func prepare(cmd *exec.Cmd, home string) *exec.Cmd {
	cmd.Dir = home
	cmd.Env = slices.DeleteFunc(os.Environ(), func(v string) bool {
		return strings.HasPrefix(v, "CLOAKROOM_") || strings.HasPrefix(v, "XDG_") || strings.HasPrefix(v, "GODEBUG=")
	})
	cmd.Env = append(cmd.Env, "XDG_CONFIG_HOME="+filepath.Join(home, "settings"))
	return cmd
}

// Try runs the command line and returns its output and exit code.
func (f *Fleet) Try(args ...string) (stdout, stderr string, code int) {
	return f.try(f.console, f.Dir, "", args)
}

// try runs the command line at a place, in the folder home.
func (f *Fleet) try(at Place, home, stdin string, args []string) (stdout, stderr string, code int) {
	ctx, cancel := context.WithTimeout(context.Background(), defaultTimeout)
	defer cancel()
	cmd := prepare(at.Command(ctx, f.Program, args...), home)
	cmd.Env = append(cmd.Env, "GOGC=400") // then most commands end before their first garbage collection
	cmd.Stdin = strings.NewReader(stdin)
	return run(cmd)
}

// Do runs the command line, which must succeed, and returns its standard output.
func (f *Fleet) Do(args ...string) string {
	f.t.Helper()
	stdout, stderr, code := f.Try(args...)
	f.must(args, stdout, stderr, code)
	return stdout
}

// must fails the test if code is not 0.
func (f *Fleet) must(args []string, stdout, stderr string, code int) {
	f.t.Helper()
	if code != 0 {
		f.t.Fatalf("cloakroom %s: exit code %d\n%s%s", strings.Join(args, " "), code, stdout, stderr)
	}
}

// As runs the command line against the node with the token of a role. It runs at the
// console, or on the node's own [machine] if it has one.
func (n *Node) As(role string, args ...string) (stdout, stderr string, code int) {
	if m, ok := n.Place.(machine); ok {
		return n.fleet.try(m, n.home, "", append(args, "--token-file", n.fleet.token(role)))
	}
	return n.fleet.Try(append(args, n.At(role)...)...)
}

// Do is As for a command that must succeed.
func (n *Node) Do(role string, args ...string) string {
	n.fleet.t.Helper()
	stdout, stderr, code := n.As(role, args...)
	n.fleet.must(args, stdout, stderr, code)
	return stdout
}

// At returns the flags that select the node's operator port and the token file of a role.
func (n *Node) At(role string) []string {
	at := []string{"--addr", n.Place.Address(Operator), "--token-file", n.fleet.token(role)}
	if n.fleet.founder == n {
		at = append(at, "--fingerprint", n.fleet.Fingerprint) // the command line then knows the cluster's fingerprint for the other nodes
	}
	return at
}

func (f *Fleet) token(role string) string { return filepath.Join(f.Dir, role+".token") }

// Bootstrap initializes and runs the first node of a single-person cluster. more holds further flags
// for `node init`.
func (f *Fleet) Bootstrap(name string, more ...string) *Node {
	f.t.Helper()
	n, _ := f.Init(name, more...)
	n.Run("")
	return n
}

// BootstrapThree founds a cluster of n1, n2 and n3, waits until it has settled, and returns n1.
func (f *Fleet) BootstrapThree() *Node {
	f.t.Helper()
	n1 := f.Bootstrap("n1")
	f.Join(n1, "n2", "n3")
	f.AwaitSettled(3, defaultTimeout)
	return n1
}

// Init is Bootstrap without running the node. It also returns the JSON that `node init` printed.
func (f *Fleet) Init(name string, more ...string) (*Node, []byte) {
	f.t.Helper()
	n := f.Node(name)
	var made struct {
		Fingerprint string
		Shares      []string
		Operator    string `json:"operator_token"`
		Access      string `json:"access_token"`
		Auditor     string `json:"auditor_token"`
	}
	out := f.Do(append([]string{"node", "init", "--config", n.Config(), "--single-person", "--print-secrets", "--json"}, more...)...)
	must(f.t, json.Unmarshal([]byte(out), &made))
	f.founder, f.Fingerprint, f.Shares = n, made.Fingerprint, made.Shares
	for role, token := range map[string]string{"operator": made.Operator, "access": made.Access, "auditor": made.Auditor} {
		f.write(role, token)
	}
	return n, []byte(out)
}

func (f *Fleet) write(role, token string) {
	f.t.Helper()
	must(f.t, os.WriteFile(f.token(role), []byte(token+"\n"), 0o600))
}

// JoinToken creates a join token at a node, and returns the path of its file.
func (f *Fleet) JoinToken(at *Node, forName string) string {
	f.t.Helper()
	path := filepath.Join(f.Dir, fmt.Sprintf("%s-%d.join", forName, time.Now().UnixNano()))
	at.Do("operator", "join-token", "create", "--out", path)
	return path
}

// Join joins new nodes at the same time, through a running node.
func (f *Fleet) Join(at *Node, names ...string) {
	f.t.Helper()
	var started []*Process
	for _, name := range names {
		started = append(started, f.Node(name).Start(f.JoinToken(at, name)))
	}
	for _, p := range started {
		p.AwaitLine(f.t, readyLine, defaultTimeout)
	}
}

// Principal creates a principal, waits until every node knows it, and returns its token.
func (f *Fleet) Principal(at *Node, name string, flags ...string) string {
	f.t.Helper()
	for _, budget := range []string{"--budget", "--change-budget", "--erase-budget"} { // the test's clients read and write all subjects
		if !slices.Contains(flags, budget) {
			flags = append([]string{budget, "none"}, flags...)
		}
	}
	token := strings.TrimSpace(at.Do("access", append([]string{"principals", "create", name}, flags...)...))
	f.write(name, token)
	f.awaitKnown(token)
	return token
}

// awaitKnown waits until no serving node answers 401 to the token.
func (f *Fleet) awaitKnown(token string) {
	f.t.Helper()
	client := f.Client()
	defer client.CloseIdleConnections()
	for _, n := range f.Serving() {
		Await(f.t, time.Minute, func() error {
			a := n.send(client, token, "GET", "/v1/subjects/00000000-0000-4000-8000-000000000000", "")
			if a.err != nil || a.code == http.StatusUnauthorized {
				return fmt.Errorf("a new principal: %v", a)
			}
			return nil
		})
	}
}

// Client returns an HTTP client that connects from the fleet's console. It does not verify
// certificates, because the tests identify the server by other means.
func (f *Fleet) Client() *http.Client {
	return &http.Client{Timeout: 30 * time.Second, Transport: &http.Transport{
		DialContext: func(ctx context.Context, network, addr string) (net.Conn, error) {
			return f.console.Dial(ctx, network, addr)
		},
		MaxIdleConnsPerHost: 64, TLSClientConfig: &tls.Config{InsecureSkipVerify: true},
	}}
}
