package bench

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"cloakroom/bench/internal/server"
	"cloakroom/client"
	"cloakroom/internal/sysapi"
	"cloakroom/internal/wait"
)

// readReplicasSetting lets every node keep every shard.
const readReplicasSetting = "cluster.read_replicas"

// growthPeople returns how many people the scenario "growth" stores: 100,000 in a full run.
func (r *run) growthPeople() int { return r.People / clientShare }

// growthCallers returns the number of concurrent requests, which is the same for every size of cluster.
func (r *run) growthCallers() int { return defaultNodes * r.Connections }

// growth measures what a request costs a whole cluster as it grows, beside the peer's cluster.
func (r *run) growth(ctx context.Context) error {
	g, err := r.startGrowing(ctx)
	if err != nil {
		return err
	}
	hasSetting, err := g.hasSetting(ctx, readReplicasSetting)
	if err != nil {
		return err
	}
	if !hasSetting {
		r.logf("this build has no read replicas")
	}
	for _, nodes := range r.Nodes {
		for len(g.nodes) < nodes {
			if _, err := g.join(ctx); err != nil {
				return err
			}
		}
		if err := g.measure(ctx, false); err != nil {
			return err
		}
		if hasSetting && nodes > defaultNodes { // three nodes have every shard anyway
			if err := g.measureWithReadReplicas(ctx); err != nil {
				return err
			}
		}
	}
	r.stopServers()
	if r.Peer == "" {
		return nil
	}
	return r.peerGrowth(ctx)
}

// growingCluster is the cluster of the scenario "growth".
type growingCluster struct {
	*cluster
	searcher   string // bearer token
	principals int    // principals that have been created for pages of new people
	unused     int    // the first person who has never been stored
	drawn      int    // random requests so far, so that no run repeats another
}

// startGrowing starts one node whose people have unique addresses.
func (r *run) startGrowing(ctx context.Context) (*growingCluster, error) {
	n, err := r.startWithUniqueAddresses(ctx, r.growthPeople())
	if err != nil {
		return nil, err
	}
	g := &growingCluster{cluster: n.cluster, unused: r.growthPeople()}
	g.searcher, err = g.createPrincipal(ctx, "searcher", "--action", "search", "--purpose", "display", "--field", "email", "--budget", maxBudget)
	return g, err
}

func (c *cluster) hasSetting(ctx context.Context, name string) (bool, error) {
	out, err := c.nodes[0].cliAs(ctx, "operator", "settings", "show", "--json")
	if err != nil {
		return false, err
	}
	var list struct{ Settings []client.Setting }
	if err := json.Unmarshal(out, &list); err != nil {
		return false, err
	}
	return slices.ContainsFunc(list.Settings, func(s client.Setting) bool { return s.Name == name }), nil
}

// measureWithReadReplicas turns the setting on for one measurement.
func (g *growingCluster) measureWithReadReplicas(ctx context.Context) error {
	if err := g.setReadReplicas(ctx, true); err != nil {
		return err
	}
	if err := g.measure(ctx, true); err != nil {
		return err
	}
	return g.setReadReplicas(ctx, false)
}

func (c *cluster) setReadReplicas(ctx context.Context, on bool) error {
	_, err := c.nodes[0].cliAs(ctx, "operator", "settings", "set", readReplicasSetting, strconv.FormatBool(on))
	return err
}

// measure adds the column of the cluster as it is now.
func (g *growingCluster) measure(ctx context.Context, readReplicas bool) error {
	m := &meter{run: g.run, server: ours, column: GrowthColumn{Nodes: len(g.nodes), ReadReplicas: readReplicas}}
	m.servers = g.nodes[0].target(ours).servers
	m.calls = func() (float64, error) { return sumMetric(ctx, "cloakroom_cluster_calls_total", g.nodes) }
	if err := g.awaitLayout(ctx, readReplicas); err != nil {
		return err
	}
	if err := g.showEverybody(ctx, &m.answers); err != nil {
		return err
	}
	if err := m.measureIdle(ctx); err != nil {
		return err
	}
	if err := g.measureSpace(ctx, m); err != nil {
		return err
	}
	if err := g.measureRequests(ctx, m); err != nil {
		return err
	}
	m.addAnswers()
	return nil
}

// awaitLayout waits until the cluster is healthy, and checkLayout passes.
func (c *cluster) awaitLayout(ctx context.Context, readReplicas bool) error {
	if _, err := c.nodes[0].cliAs(ctx, "operator", "health", "--wait", "--nodes", strconv.Itoa(len(c.nodes))); err != nil {
		return err
	}
	for end := time.Now().Add(placementTimeout); ; {
		if err := c.checkLayout(ctx, readReplicas); err == nil || time.Now().After(end) {
			return err
		}
		if err := wait.For(ctx, 250*time.Millisecond); err != nil {
			return err
		}
	}
}

func (c *cluster) shards(ctx context.Context) ([]sysapi.ShardStatus, error) {
	out, err := c.nodes[0].cliAs(ctx, "operator", "shards", "list", "--json")
	if err != nil {
		return nil, err
	}
	var list struct{ Shards []sysapi.ShardStatus }
	err = json.Unmarshal(out, &list)
	return list.Shards, err
}

// stableShards returns the shards if no replica or leader moves during a round.
func (c *cluster) stableShards(ctx context.Context) ([]sysapi.ShardStatus, error) {
	before, err := c.shards(ctx)
	if err != nil {
		return nil, err
	}
	if err := wait.For(ctx, c.run.Round); err != nil {
		return nil, err
	}
	after, err := c.shards(ctx)
	if err != nil {
		return nil, err
	}
	stayed := func(a, b sysapi.ShardStatus) bool {
		return len(b.Members) == defaultNodes && a.Leader == b.Leader && slices.Equal(a.Members, b.Members)
	}
	if !slices.EqualFunc(before, after, stayed) {
		return nil, errors.New("replicas or leaders keep moving")
	}
	return after, nil
}

// checkLayout returns nil if nothing moves, all read replicas are ready or all are gone, and every node has built its index.
func (c *cluster) checkLayout(ctx context.Context, readReplicas bool) error {
	shards, err := c.stableShards(ctx)
	if err != nil {
		return err
	}
	want := 0
	if readReplicas {
		want = len(c.nodes) - defaultNodes
	}
	notReady := func(r sysapi.ReadReplicaStatus) bool { return !r.Ready }
	for _, shard := range shards {
		if len(shard.ReadReplicas) != want || slices.ContainsFunc(shard.ReadReplicas, notReady) {
			return fmt.Errorf("a shard has the read replicas %+v, want %d that are ready", shard.ReadReplicas, want)
		}
	}
	for _, n := range c.nodes {
		s, err := n.status(ctx)
		if err != nil {
			return err
		}
		if slices.ContainsFunc(s.Search, func(f sysapi.FieldIndex) bool { return f.State != "ready" }) {
			return fmt.Errorf("%s has the indexes %+v", n.name, s.Search)
		}
	}
	return nil
}

// measureSpace adds the memory and the disk space of a node.
func (c *cluster) measureSpace(ctx context.Context, m *meter) error {
	var records, disk []float64
	for _, n := range c.nodes {
		s, err := n.status(ctx)
		if err != nil {
			return err
		}
		used, err := server.DiskUse(n.folder(), "audit", ".audit")
		if err != nil {
			return err
		}
		records = append(records, mib(s.Arena.Used))
		disk = append(disk, mib(used))
	}
	m.add(nodeTable, "MiB of records and index", records...)
	m.add(nodeTable, "MiB on disk, without the audit log", disk...)
	return m.measureResident()
}
