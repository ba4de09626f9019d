package bench

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"cloakroom/bench/internal/load"
	"cloakroom/bench/internal/server"
	"cloakroom/internal/test/ports"
)

// cluster is a set of node processes, each with its own configuration file and folder. It is set up
// with the command line, as an operator would do it.
type cluster struct {
	options
	run            *run
	dir            string
	reader, writer string // bearer tokens
	nodes          []*node
}

// options say how a cluster differs from one node with default settings.
type options struct {
	program string
	nodes   int
	email   bool // the schema has only display_name and email, and writes fill both
	tls     bool
	budget  string // of the reader; default: maxBudget

	slowDisks  bool // node.disk can delay the syncs
	memoryOnly bool // recovery.mode is none
}

// node is one member of a cluster, across restarts of its process.
type node struct {
	cluster  *cluster
	name     string
	api      string // address of the API port
	peerAddr string
	server   *server.Server // the last process
	disk     server.SlowDisk
	verified bool // verify has found all its protections on

	operatorPort string // its address, for a node of `up`; the others have a socket
}

// startTimeout bounds how long a node may take to become ready. It may first have to read
// ten million people from its disk.
const startTimeout = 10 * time.Minute

// startCluster starts a cluster and creates its principals reader and writer.
func (r *run) startCluster(ctx context.Context, o options) (_ *cluster, err error) {
	o.program = cmp.Or(o.program, r.Cloakroom)
	c := &cluster{run: r, options: o}
	if c.dir, err = r.tempDir(); err != nil {
		return nil, err
	}
	first, err := c.add()
	if err != nil {
		return nil, err
	}
	args := []string{"node", "init", "--config", first.config(), "--single-person", "--print-secrets", "--out", c.path("init")}
	if o.email {
		if err := os.WriteFile(c.path("schema.json"), []byte(emailSchema), 0o600); err != nil {
			return nil, err
		}
		args = append(args, "--schema", c.path("schema.json"))
	}
	if _, err := c.cli(ctx, args...); err != nil {
		return nil, err
	}
	if err := first.start(ctx, ""); err != nil {
		return nil, err
	}
	if c.reader, err = c.createReader(ctx, "reader", "--budget", cmp.Or(o.budget, maxBudget)); err != nil {
		return nil, err
	}
	if c.writer, err = c.createPrincipal(ctx, "writer", "--all-fields", "--all-issuers", "--action", "deposit,update,erase,schema-read"); err != nil {
		return nil, err
	}
	return c, c.grow(ctx, o.nodes)
}

const emailSchema = `{"fields":[
{"name":"display_name","type":"text","purposes":["display"],"max_retention":"87600h"},
{"name":"email","type":"email","purposes":["display"],"max_retention":"87600h"}]}`

// grow joins nodes until the cluster has that many, and waits for their replicas.
func (c *cluster) grow(ctx context.Context, nodes int) error {
	for len(c.nodes) < nodes {
		if _, err := c.join(ctx); err != nil {
			return err
		}
	}
	return c.awaitPlacement(ctx)
}

// join starts one more node.
func (c *cluster) join(ctx context.Context) (*node, error) {
	n, err := c.add()
	if err != nil {
		return nil, err
	}
	token := c.path(n.name + ".join")
	if _, err := c.nodes[0].cliAs(ctx, "operator", "join-token", "create", "--out", token); err != nil {
		return nil, err
	}
	return n, n.start(ctx, "", "--join-token-file", token)
}

// add writes the configuration of one more node.
func (c *cluster) add() (*node, error) {
	addrs, err := ports.Free(2)
	if err != nil {
		return nil, err
	}
	n := &node{cluster: c, name: fmt.Sprintf("n%d", len(c.nodes)+1), api: addrs[0], peerAddr: addrs[1]}
	c.nodes = append(c.nodes, n)
	return n, n.configure()
}

// configure writes the configuration file.
func (n *node) configure() error {
	text := fmt.Sprintf("node: { name: %s, data: %[1]s }\noperator: { listen: %q }\napi:\n  listen: %q\n", n.name, n.operator(), n.api)
	if n.cluster.tls {
		text += "  tls: internal\n"
	}
	text += fmt.Sprintf("cluster:\n  listen: %q\n  advertise: %[1]q\n", n.peerAddr)
	if shards := n.cluster.shardCount(); shards > 0 {
		text += fmt.Sprintf("  shards: %d\n", shards)
	}
	if n.cluster.memoryOnly {
		text += "recovery: { mode: none }\n"
	}
	if n.cluster.run.unlocked {
		text += "memory: { lock: \"off\" }\n"
	}
	return os.WriteFile(n.config(), []byte(text), 0o600)
}

// upShards is the number of shards with which `up` founds a cluster.
const upShards = 4

// shardCount returns the number of shards, or 0 for the default of `node init`. A cluster that begins with one node is like one of `up`.
func (c *cluster) shardCount() int {
	if c.options.nodes > 1 {
		return c.run.shards
	}
	return cmp.Or(c.run.shards, upShards)
}

func (c *cluster) path(name string) string { return filepath.Join(c.dir, name) }
func (n *node) config() string             { return n.cluster.path(n.name + ".yaml") }
func (n *node) folder() string             { return n.cluster.path(n.name) }
func (n *node) operator() string           { return "unix:" + n.cluster.path(n.name+".sock") }
func (n *node) auditLog() string           { return filepath.Join(n.folder(), "audit.log") }

// environment overrides the user's settings for the program and for Go's runtime.
func (c *cluster) environment() []string {
	return []string{"XDG_CONFIG_HOME=" + c.dir, "GOGC=", "GOMEMLIMIT=", "GOMAXPROCS="}
}

// as returns the flags for the node's operator socket and the token of an initial role.
func (n *node) as(role string) []string {
	return []string{"--addr", n.operator(), "--token-file", n.cluster.path("init/" + role + ".token")}
}

// cliAs runs a command against the node, as an initial role.
func (n *node) cliAs(ctx context.Context, role string, args ...string) ([]byte, error) {
	return n.cluster.cli(ctx, append(args, n.as(role)...)...)
}

// cli runs the command line and returns its standard output.
func (c *cluster) cli(ctx context.Context, args ...string) ([]byte, error) {
	cmd := c.command(ctx, args...)
	var out, stderr bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &stderr
	if err := cmd.Run(); err != nil {
		return nil, fmt.Errorf("cloakroom %s: %w: %s", strings.Join(args[:2], " "), err, bytes.TrimSpace(stderr.Bytes()))
	}
	return out.Bytes(), nil
}

func (c *cluster) command(ctx context.Context, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, c.program, args...)
	cmd.Env = append(slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "CLOAKROOM_") }), c.environment()...)
	return cmd
}

// start runs the node and returns when it is ready, or when it prints until.
func (n *node) start(ctx context.Context, until string, more ...string) (err error) {
	command := append([]string{n.cluster.program, "node", "run", "--config", n.config()}, more...)
	cfg := server.Config{
		Name:         n.name,
		Command:      command,
		Env:          n.cluster.environment(),
		Until:        until,
		ReadyTimeout: startTimeout,
	}
	launch := func() (*server.Server, error) { return n.cluster.run.launch(ctx, cfg) }
	if n.cluster.slowDisks {
		n.server, err = n.disk.Start(launch)
	} else {
		n.server, err = launch()
	}
	return err
}

// maxBudget is the largest budget there is, for more people than the budget of `up` allows.
const maxBudget = "1000000000/1h"

// createReader creates a principal with one action, one purpose and one field.
func (c *cluster) createReader(ctx context.Context, name string, more ...string) (token string, err error) {
	return c.createPrincipal(ctx, name, append(more, "--action", "resolve", "--purpose", "display", "--field", "display_name")...)
}

func (c *cluster) createPrincipal(ctx context.Context, name string, grant ...string) (token string, err error) {
	file := c.path(name + ".token")
	create := []string{"principals", "create", name, "--out", file, "--change-budget", "none", "--erase-budget", "none"} // the measurements write everybody
	if _, err := c.nodes[0].cliAs(ctx, "access", append(create, grant...)...); err != nil {
		return "", err
	}
	text, err := os.ReadFile(file)
	return strings.TrimSpace(string(text)), err
}

const purposeHeader = "Cloakroom-Purpose: display\r\n"

// target returns the cluster as a target, which is called through this node.
func (n *node) target(name string) *target {
	c := n.cluster
	t := &target{name: name, node: n, dial: load.Config{Addr: n.api, Connections: c.run.Connections},
		reader: &cloakroomProtocol{population: c.run.population, addr: n.api, token: c.reader, extra: purposeHeader + "Prefer: ordered\r\n"},
		writer: &cloakroomProtocol{population: c.run.population, addr: n.api, email: c.email, token: c.writer}}
	for _, member := range c.nodes {
		t.servers = append(t.servers, member.server)
	}
	if c.tls {
		t.dial.TLS = clientTLS
	}
	return t
}

// clientTLS verifies no certificate, because the servers are child processes on loopback.
var clientTLS = &tls.Config{InsecureSkipVerify: true, NextProtos: []string{"http/1.1"}, DynamicRecordSizingDisabled: true}
