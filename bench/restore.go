package bench

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"slices"
	"time"

	"github.com/valkey-io/valkey-go"

	"cloakroom/bench/internal/server"
	"cloakroom/internal/sysapi"
	"cloakroom/internal/test/ports"
	"cloakroom/internal/wait"
)

// operations are what operators wait for, in the order of a round.
var operations = [...]string{"a backup", "a restart after a kill", "a restore", "a joining node"}

// operation is one of the operations at one server. Only run is timed. The other functions may be nil.
type operation struct {
	prepare, run func() error
	finish       func() (passes float64, _ error)
}

// restore times the operations beside the peer, or beside the other build. Each round has new servers, because a join changes the cluster.
func (r *run) restore(ctx context.Context) error {
	var seconds [len(operations)][2][]float64
	var passes [len(operations)][2]float64
	for round := range r.Repeats {
		both := make([][]operation, 2)
		var err error
		_, both[0], err = r.nodeOperations(ctx, r.Cloakroom)
		if err != nil {
			return err
		}
		if r.Against != "" {
			_, both[1], err = r.nodeOperations(ctx, r.Against)
		} else if r.Peer != "" {
			both[1], err = r.peerOperations(ctx)
		}
		if err != nil {
			return err
		}
		if err := wait.For(ctx, 2*r.Round); err != nil { // until a node has noticed that the writes are over
			return err
		}
		for step, name := range operations {
			for _, i := range []int{round % 2, 1 - round%2} {
				if both[i] == nil {
					continue
				}
				var took float64
				if took, passes[step][i], err = both[i][step].measure(func() error { return r.awaitIdle(ctx) }); err != nil {
					return fmt.Errorf("%s: %w", name, err)
				}
				seconds[step][i] = append(seconds[step][i], took)
			}
			r.logf("%s: %.2f s, %.1f passes", name, seconds[step], passes[step])
		}
		r.stopServers()
	}
	for step, name := range operations {
		r.addCost("seconds for "+name, cmp.Or(r.Against, r.part.Setting.Peer), seconds[step])
		r.part.Passes = append(r.part.Passes, passes[step][0])
	}
	return nil
}

func (o operation) measure(settle func() error) (seconds, passes float64, err error) {
	if o.prepare != nil {
		if err := o.prepare(); err != nil {
			return 0, 0, err
		}
	}
	if err := settle(); err != nil {
		return 0, 0, err
	}
	begin := time.Now()
	err = o.run()
	seconds = time.Since(begin).Seconds()
	if err == nil && o.finish != nil {
		passes, err = o.finish()
	}
	return seconds, passes, err
}

// awaitIdle waits until the servers use less than half a core, for a minute at most. After a start or an import, a node works in the background.
func (r *run) awaitIdle(ctx context.Context) error {
	for last, tries := time.Duration(0), 0; ; tries++ {
		var used time.Duration
		for _, s := range r.launched {
			cpu, _ := s.CPU() // it may have been killed
			used += cpu
		}
		if used-last < r.Round/6 || tries == 60 {
			return nil
		}
		last = used
		if err := wait.For(ctx, r.Round/3); err != nil {
			return err
		}
	}
}

// nodeOperations fills a node, and returns it with its operations.
func (r *run) nodeOperations(ctx context.Context, program string) (*node, []operation, error) {
	t, err := r.startFilled(ctx, ours, options{program: program}, r.People)
	if err != nil {
		return nil, nil, err
	}
	addrs, err := ports.Free(3)
	if err != nil {
		return nil, nil, err
	}
	n, c := t.node, t.node.cluster
	restored := &node{cluster: c, name: "restored", api: addrs[0], operatorPort: addrs[1]}
	var file backupFile
	var before float64
	count := func() (err error) {
		if err = r.awaitIdle(ctx); err == nil {
			before, err = hashedBytes(ctx, n)
		}
		return err
	}
	passes := func() (float64, error) {
		after, err := hashedBytes(ctx, c.nodes...)
		return (after - before) / float64(file.Bytes), err
	}
	return n, []operation{
		{count, func() (err error) { file, err = n.saveBackup(ctx); return err }, passes},
		{func() error { n.server.Kill(); before = 0; return nil }, func() error { return n.restart(ctx) }, func() (float64, error) {
			_ = wait.For(ctx, r.Observe) // seconds after its start, a node looks through everybody for expiries
			return passes()
		}},
		{nil, func() error { return restored.restore(ctx, file) }, func() (float64, error) {
			defer restored.server.Kill()
			hashed, err := hashedBytes(ctx, restored)
			if err != nil {
				return 0, err
			}
			return hashed / float64(file.Bytes), r.readEverybody(ctx, restored)
		}},
		{count, func() error { return c.joinAndCopy(ctx) }, passes},
	}, nil
}

// readEverybody checks that nobody was lost.
func (r *run) readEverybody(ctx context.Context, n *node) error {
	t := n.target(ours)
	_, err := r.once(ctx, t, resolvePlan(t, eachOnce(r.shuffled(everybody(r.People)))))
	return err
}

func (n *node) firstPage(ctx context.Context) error {
	r, t := n.cluster.run, n.target(ours)
	_, err := r.once(ctx, t, resolvePlan(t, eachOnce(r.shuffled(group{page, r.People / page}))))
	return err
}

func (n *node) restart(ctx context.Context) error {
	if err := n.start(ctx, "", "--share-file", n.cluster.path("init/share-1")); err != nil {
		return err
	}
	return n.firstPage(ctx)
}

func (n *node) restore(ctx context.Context, file backupFile) (err error) {
	c := n.cluster
	command := []string{c.program, "up", n.folder(), "--listen", n.api, "--restore", file.File, "--share-file", c.path("init/share-1"),
		"--cluster", file.Cluster, "--backup-to", "none", "--accept-unknown-erasures",
		"--revoke-old-tokens=false"} // the metrics are read with the first operator token
	if c.run.unlocked {
		command = append(command, "--memory-lock", "off")
	}
	if n.server, err = c.run.launch(ctx, server.Config{Name: n.name, Command: command, Env: c.environment(), ReadyTimeout: startTimeout}); err != nil {
		return err
	}
	return n.firstPage(ctx)
}

// joinAndCopy joins a node, and waits until it has a complete replica of every shard.
func (c *cluster) joinAndCopy(ctx context.Context) error {
	n, err := c.join(ctx)
	if err != nil {
		return err
	}
	copied := func(s sysapi.ShardStatus) bool {
		return slices.ContainsFunc(s.Members, func(m sysapi.MemberStatus) bool {
			complete := m.Complete || m.State == "voter"
			return m.Node == n.name && complete
		})
	}
	for {
		text, err := c.nodes[0].get(ctx, sysapi.StatusShow.Path)
		if err != nil {
			return err
		}
		var s status
		if err := json.Unmarshal(text, &s); err != nil {
			return err
		}
		if countShards(s, copied) == len(s.Shards) {
			return nil
		}
		if err := wait.For(ctx, 100*time.Millisecond); err != nil {
			return err
		}
	}
}

// hashedBytes returns how many bytes the nodes have hashed since they started.
func hashedBytes(ctx context.Context, nodes ...*node) (float64, error) {
	return sumMetric(ctx, "cloakroom_hashed_bytes_total", nodes)
}

// peerOperations fills the peer, and returns its operations. It restarts and restores in the same way, by loading its file.
func (r *run) peerOperations(ctx context.Context) ([]operation, error) {
	dir, err := r.tempDir()
	if err != nil {
		return nil, err
	}
	var t *target
	start := func() (err error) {
		t, err = r.startPeer(ctx, false, "--dir", dir, "--repl-diskless-sync-delay", "0")
		return err
	}
	if err := start(); err != nil {
		return nil, err
	}
	load := operation{prepare: func() error { t.servers[0].Kill(); return nil }, run: start}
	return []operation{{run: func() error { _, err := callPeer(ctx, t, "SAVE"); return err }}, load, load, {run: func() error {
		host, port, _ := net.SplitHostPort(t.dial.Addr)
		replica, err := r.startPeer(ctx, false, "--replicaof", host, port)
		for err == nil {
			if keys, _ := callPeer(ctx, replica, "DBSIZE"); keys == int64(r.People) { // it fails while the replica loads
				return nil
			}
			err = wait.For(ctx, 50*time.Millisecond)
		}
		return err
	}}}, r.fill(ctx, r.People, t)
}

func callPeer(ctx context.Context, t *target, command ...string) (any, error) {
	peer, err := valkey.NewClient(valkey.ClientOption{InitAddress: []string{t.dial.Addr}, ForceSingleClient: true, DisableCache: true, DisableRetry: true})
	if err != nil {
		return nil, err
	}
	defer peer.Close()
	return peer.Do(ctx, peer.B().Arbitrary(command...).Blocking()).ToAny()
}

// backupFile is a part of the output of `backup save --json`.
type backupFile struct {
	File     string
	Cluster  string // its fingerprint
	Bytes    int64
	Subjects int
}

// saveBackup replaces the cluster's backup.
func (n *node) saveBackup(ctx context.Context) (file backupFile, err error) {
	dir := n.cluster.path("backups")
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return file, err
	}
	out, err := n.cliAs(ctx, "operator", "backup", "save", dir, "--keep", "1", "--incremental-audit=false", "--json")
	if err == nil {
		err = json.Unmarshal(out, &file)
	}
	return file, err
}
