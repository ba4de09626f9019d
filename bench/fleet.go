package bench

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"cloakroom/bench/server"
	"cloakroom/internal/ports"
	"cloakroom/internal/wait"
)

// fleet is a cluster of processes, each with a configuration file and a folder of its
// own, founded and joined by the command line as operators do it.
type fleet struct {
	run   *run
	name  string // in tables
	mode  string // of recovery
	dir   string
	token string // of a caller who may do what the benchmark does
	nodes []*fleetNode
}

// fleetNode is one node of a fleet.
type fleetNode struct {
	fleet   *fleet
	name    string
	api     string // addresses
	cluster string
	server  *server.Server // the last process
}

// fleetStart bounds how long a node may take until it is ready: ten million people are
// read from its disk first.
const fleetStart = 10 * time.Minute

// found makes a cluster of that many nodes, which are ready.
func (r *run) found(ctx context.Context, mode string, nodes int) (_ *fleet, err error) {
	f := &fleet{run: r, name: mode, mode: mode}
	if f.dir, err = os.MkdirTemp("", "cloakroom-bench-"); err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			f.close()
		}
	}()
	for i := range nodes {
		if err := f.add(fmt.Sprintf("n%d", i+1)); err != nil {
			return nil, err
		}
	}
	first := f.nodes[0]
	if _, err := f.order(ctx, "node", "init", "--config", first.config(), "--single-person", "--print-secrets", "--out", f.path("init")); err != nil {
		return nil, err
	}
	if err := first.start(ctx, ""); err != nil {
		return nil, err
	}
	for _, n := range f.nodes[1:] {
		token := f.path(n.name + ".join")
		if _, err := f.order(ctx, "join-token", "create", "--addr", first.operator(), "--token-file", f.path("init/operator.token"), "--out", token); err != nil {
			return nil, err
		}
		if err := n.start(ctx, "", "--join-token-file", token); err != nil {
			return nil, err
		}
	}
	if err := f.admitCaller(ctx); err != nil {
		return nil, err
	}
	return f, f.settled(ctx)
}

// add writes the configuration of one more node.
func (f *fleet) add(name string) error {
	addrs, err := ports.Free(2)
	if err != nil {
		return err
	}
	n := &fleetNode{fleet: f, name: name, api: addrs[0], cluster: addrs[1]}
	f.nodes = append(f.nodes, n)
	return n.configure(n.cluster)
}

// configure writes the configuration file. Others go to the node's own address, which
// is where it listens unless something stands between.
func (n *fleetNode) configure(listen string) error {
	text := fmt.Sprintf("node: { name: %s, data: %s }\napi: { listen: %q }\noperator: { listen: %q }\ncluster: { listen: %q, advertise: %q }\nrecovery: { mode: %s }\n",
		n.name, n.name, n.api, n.operator(), listen, n.cluster, n.fleet.mode)
	return os.WriteFile(n.config(), []byte(text), 0o600)
}

func (f *fleet) path(name string) string { return filepath.Join(f.dir, name) }
func (n *fleetNode) config() string      { return n.fleet.path(n.name + ".yaml") }
func (n *fleetNode) folder() string      { return n.fleet.path(n.name) }
func (n *fleetNode) socket() string      { return n.fleet.path(n.name + ".sock") }
func (n *fleetNode) operator() string    { return "unix:" + n.socket() }
func (f *fleet) environment() []string {
	return append(slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "CLOAKROOM_") }), "XDG_CONFIG_HOME="+f.dir)
}

// order gives a command and returns what it prints.
func (f *fleet) order(ctx context.Context, args ...string) ([]byte, error) {
	all := append(slices.Clone(f.run.Cloakroom), args...)
	cmd := exec.CommandContext(ctx, all[0], all[1:]...)
	cmd.Env = f.environment()
	var out, trouble bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &trouble
	if err := cmd.Run(); err != nil {
		return nil, fmt.Errorf("cloakroom %s: %w: %s", strings.Join(args[:2], " "), err, bytes.TrimSpace(trouble.Bytes()))
	}
	return out.Bytes(), nil
}

// start runs the node and returns when it is ready, or when it prints until.
func (n *fleetNode) start(ctx context.Context, until string, more ...string) (err error) {
	command := append(slices.Clone(n.fleet.run.Cloakroom), "node", "run", "--config", n.config())
	n.server, err = server.Start(ctx, server.Config{Name: n.fleet.name + " " + n.name, Command: append(command, more...),
		Env: []string{"XDG_CONFIG_HOME=" + n.fleet.dir}, Addr: n.api, Until: until, ReadyTimeout: fleetStart})
	return err
}

// admitCaller makes the principal that the benchmark calls as.
func (f *fleet) admitCaller(ctx context.Context) error {
	token := f.path("caller.token")
	if _, err := f.order(ctx, "principals", "create", "bench", "--addr", f.nodes[0].operator(), "--token-file", f.path("init/access.token"), "--out", token,
		"--budget", "none", "--all-fields", "--action", "deposit", "--action", "update", "--action", "resolve", "--action", "read", "--action", "schema-read"); err != nil {
		return err
	}
	text, err := os.ReadFile(token)
	f.token = strings.TrimSpace(string(text))
	return err
}

// settleTime bounds how long replicas may take to be where they belong.
const settleTime = 2 * time.Minute

// settled waits until every node could be stopped without harm, where there are
// several, and knows the caller.
func (f *fleet) settled(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, settleTime)
	defer cancel()
	for _, n := range f.nodes {
		for len(f.nodes) > 1 {
			_, err := f.order(ctx, "nodes", "safe-to-stop", n.name, "--addr", n.operator(), "--token-file", f.path("init/operator.token"))
			if err == nil {
				break
			}
			if waited := wait.For(ctx, 200*time.Millisecond); waited != nil {
				return errors.Join(err, waited)
			}
		}
	}
	return nil
}

// close ends all nodes and removes what they wrote.
func (f *fleet) close() {
	for _, n := range f.nodes {
		if n.server != nil {
			n.server.Kill()
		}
	}
	os.RemoveAll(f.dir)
}

// contender is a node as the tables have it.
func (n *fleetNode) contender(name string) *contender {
	return &contender{name: name, server: n.server, awake: true,
		protocol: &cloakroomProtocol{crowd: n.fleet.run.crowd, addr: n.api, token: n.fleet.token}}
}

// importPeople has the command line store people from to to-1 under their own ids
// through the node, and returns how long it took.
func (n *fleetNode) importPeople(ctx context.Context, from, to int) (time.Duration, error) {
	f := n.fleet
	file := f.path("people.csv")
	if err := writeCSV(file, f.run.crowd, "id", func(i uint64) string { return f.run.crowd.ID(i).String() }, from, to); err != nil {
		return 0, fmt.Errorf("write people: %w", err)
	}
	start := time.Now()
	out, err := f.order(ctx, "import", file, "--id", "id", "--json", "--addr", "http://"+n.api, "--token-file", f.path("caller.token"))
	took := time.Since(start)
	if err != nil {
		return 0, err
	}
	var said struct{ Deposited int }
	if err := json.Unmarshal(out, &said); err != nil || said.Deposited != to-from {
		return 0, fmt.Errorf("import: %d rows were stored of %d, %w", said.Deposited, to-from, err)
	}
	return took, nil
}

// gauges reads what the node counts of itself, by name; one that is there for every
// shard by name and labels.
func (n *fleetNode) gauges(ctx context.Context) (map[string]float64, error) {
	token, err := os.ReadFile(n.fleet.path("init/operator.token"))
	if err != nil {
		return nil, err
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://node/metrics", nil)
	if err != nil {
		return nil, err
	}
	req.Header.Set("Authorization", "Bearer "+strings.TrimSpace(string(token)))
	client := &http.Client{Transport: &http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", n.socket())
	}}}
	resp, err := client.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("read metrics of %s: %s", n.name, resp.Status)
	}
	return parseGauges(resp.Body), nil
}

// memory returns the bytes that records and their index take at the node.
func (n *fleetNode) memory(ctx context.Context) (int64, error) {
	all, err := n.gauges(ctx)
	return int64(all["cloakroom_arena_used_bytes"]), err
}
