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

	"cloakroom/bench/load"
	"cloakroom/bench/server"
	"cloakroom/internal/test/ports"
)

// fleet is a cluster of processes, each with its own configuration file and folder. It is set up
// with the command line, as an operator would do it.
type fleet struct {
	options
	run            *run
	dir            string
	reader, writer string // tokens
	nodes          []*fleetNode
}

// options say how a fleet differs from one node with default settings.
type options struct {
	program string
	nodes   int
	email   bool // the schema has only display_name and email, and writes fill both
	tls     bool
}

// fleetNode is one node of a fleet.
type fleetNode struct {
	fleet    *fleet
	name     string
	api      string // addresses
	cluster  string
	server   *server.Server // the last process
	verified bool           // verify has found all its protections on
}

// fleetStart bounds how long a node may take to become ready. It may first have to read
// ten million people from its disk.
const fleetStart = 10 * time.Minute

// startFleet starts a cluster and creates its principals reader and writer.
func (r *run) startFleet(ctx context.Context, o options) (_ *fleet, err error) {
	o.program = cmp.Or(o.program, r.Cloakroom)
	f := &fleet{run: r, options: o}
	if f.dir, err = r.tempDir(); err != nil {
		return nil, err
	}
	first, err := f.add()
	if err != nil {
		return nil, err
	}
	args := []string{"node", "init", "--config", first.config(), "--single-person", "--print-secrets", "--out", f.path("init")}
	if o.email {
		if err := os.WriteFile(f.path("schema.json"), []byte(emailSchema), 0o600); err != nil {
			return nil, err
		}
		args = append(args, "--schema", f.path("schema.json"))
	}
	if _, err := f.cli(ctx, args...); err != nil {
		return nil, err
	}
	if err := first.start(ctx, ""); err != nil {
		return nil, err
	}
	if f.reader, err = f.createReader(ctx, "reader", "--budget", wideBudget); err != nil {
		return nil, err
	}
	if f.writer, err = f.createPrincipal(ctx, "writer", "--all-fields", "--all-issuers", "--action", "deposit,update,erase,schema-read"); err != nil {
		return nil, err
	}
	return f, f.grow(ctx, o.nodes)
}

const emailSchema = `{"fields":[
{"name":"display_name","type":"text","purposes":["display"],"max_retention":"87600h"},
{"name":"email","type":"email","purposes":["display"],"max_retention":"87600h"}]}`

// grow joins nodes until the cluster has that many, and waits for their replicas.
func (f *fleet) grow(ctx context.Context, nodes int) error {
	for len(f.nodes) < nodes {
		n, err := f.add()
		if err != nil {
			return err
		}
		token := f.path(n.name + ".join")
		if _, err := f.nodes[0].cliAs(ctx, "operator", "join-token", "create", "--out", token); err != nil {
			return err
		}
		if err := n.start(ctx, "", "--join-token-file", token); err != nil {
			return err
		}
	}
	return f.settled(ctx)
}

// add writes the configuration of one more node.
func (f *fleet) add() (*fleetNode, error) {
	addrs, err := ports.Free(2)
	if err != nil {
		return nil, err
	}
	n := &fleetNode{fleet: f, name: fmt.Sprintf("n%d", len(f.nodes)+1), api: addrs[0], cluster: addrs[1]}
	f.nodes = append(f.nodes, n)
	return n, n.configure()
}

// configure writes the configuration file.
func (n *fleetNode) configure() error {
	text := fmt.Sprintf("node: { name: %s, data: %[1]s }\noperator: { listen: %q }\napi:\n  listen: %q\n", n.name, n.operator(), n.api)
	if n.fleet.tls {
		text += "  tls: internal\n"
	}
	text += fmt.Sprintf("cluster:\n  listen: %q\n  advertise: %[1]q\n", n.cluster)
	if n.fleet.run.fewShards > 0 {
		text += fmt.Sprintf("  shards: %d\n", n.fleet.run.fewShards)
	}
	if n.fleet.run.unlocked {
		text += "memory: { lock: \"off\" }\n"
	}
	return os.WriteFile(n.config(), []byte(text), 0o600)
}

func (f *fleet) path(name string) string { return filepath.Join(f.dir, name) }
func (n *fleetNode) config() string      { return n.fleet.path(n.name + ".yaml") }
func (n *fleetNode) folder() string      { return n.fleet.path(n.name) }
func (n *fleetNode) operator() string    { return "unix:" + n.fleet.path(n.name+".sock") }
func (n *fleetNode) auditLog() string    { return filepath.Join(n.folder(), "audit.log") }

// environment overrides the user's settings for the program and for Go's runtime.
func (f *fleet) environment() []string {
	return []string{"XDG_CONFIG_HOME=" + f.dir, "GOGC=", "GOMEMLIMIT=", "GOMAXPROCS="}
}

// cliAs runs a command against the node's operator socket, with the token of an initial role.
func (n *fleetNode) cliAs(ctx context.Context, role string, args ...string) ([]byte, error) {
	return n.fleet.cli(ctx, append(args, "--addr", n.operator(), "--token-file", n.fleet.path("init/"+role+".token"))...)
}

// cli runs the command line and returns its standard output.
func (f *fleet) cli(ctx context.Context, args ...string) ([]byte, error) {
	cmd := exec.CommandContext(ctx, f.program, args...)
	cmd.Env = append(slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "CLOAKROOM_") }), f.environment()...)
	var out, stderr bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &stderr
	if err := cmd.Run(); err != nil {
		return nil, fmt.Errorf("cloakroom %s: %w: %s", strings.Join(args[:2], " "), err, bytes.TrimSpace(stderr.Bytes()))
	}
	return out.Bytes(), nil
}

// start runs the node and returns when it is ready, or when it prints until.
func (n *fleetNode) start(ctx context.Context, until string, more ...string) (err error) {
	command := append([]string{n.fleet.program, "node", "run", "--config", n.config()}, more...)
	n.server, err = n.fleet.run.launch(ctx, server.Config{Name: n.name, Command: command, Env: n.fleet.environment(), Until: until, ReadyTimeout: fleetStart})
	return err
}

// wideBudget is the largest budget there is. The default would last for a few milliseconds.
const wideBudget = "1000000000/1h"

// createReader creates a principal with one action, one purpose and one field.
func (f *fleet) createReader(ctx context.Context, name string, more ...string) (token string, err error) {
	return f.createPrincipal(ctx, name, append(more, "--action", "resolve", "--purpose", "display", "--field", "display_name")...)
}

func (f *fleet) createPrincipal(ctx context.Context, name string, grant ...string) (token string, err error) {
	file := f.path(name + ".token")
	if _, err := f.nodes[0].cliAs(ctx, "access", append([]string{"principals", "create", name, "--out", file}, grant...)...); err != nil {
		return "", err
	}
	text, err := os.ReadFile(file)
	return strings.TrimSpace(string(text)), err
}

// contender returns a contender that calls the fleet through this node.
func (n *fleetNode) contender(name string) *contender {
	f := n.fleet
	c := &contender{name: name, node: n, dial: load.Config{Addr: n.api, Connections: f.run.Connections},
		reader: &cloakroomProtocol{population: f.run.population, addr: n.api, token: f.reader, extra: "Cloakroom-Purpose: display\r\n"},
		writer: &cloakroomProtocol{population: f.run.population, addr: n.api, email: f.email, token: f.writer}}
	for _, member := range f.nodes {
		c.servers = append(c.servers, member.server)
	}
	if f.tls {
		// The node is a child process on loopback, so its new certificate need not be verified.
		c.dial.TLS = &tls.Config{InsecureSkipVerify: true, NextProtos: []string{"http/1.1"}, DynamicRecordSizingDisabled: true}
	}
	return c
}
