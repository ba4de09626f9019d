package bench

import (
	"context"
	"time"

	"cloakroom/bench/bareraft"
	"cloakroom/bench/replicas"
)

// replicated measures three nodes without HTTP beside bare raft,
// and how long writes stop when a node dies.
func (r *run) replicated(ctx context.Context) error {
	const groups, recordBytes = 16, 75
	nodes, err := replicas.Start(ctx, replicas.Config{Nodes: defaultNodes, Shards: groups, Clients: r.Clients,
		RecordBytes: recordBytes, WarmUp: r.WarmUp, Round: r.Round})
	if err != nil {
		return err
	}
	defer func() { _ = nodes.Close() }() // a failed round has reported any error already
	out := &Replicas{Groups: groups, Clients: r.Clients, EntryBytes: nodes.EntryBytes(), Deaths: r.Repeats}
	if err := r.writeRounds(ctx, nodes, out); err != nil {
		return err
	}
	if err := r.failovers(ctx, nodes, out); err != nil {
		return err
	}
	r.part.Replicas = out
	return nil
}

// writeRounds measures Cloakroom and bare Raft in turns.
func (r *run) writeRounds(ctx context.Context, nodes *replicas.Bench, out *Replicas) error {
	bare, err := bareraft.Start(ctx, bareraft.Config{Nodes: defaultNodes, Groups: out.Groups, Clients: out.Clients,
		EntryBytes: out.EntryBytes, WarmUp: r.WarmUp, Round: r.Round})
	if err != nil {
		return err
	}
	defer func() { _ = bare.Close() }()
	kinds := []struct {
		name  string
		round func(context.Context) (float64, error)
		rates []float64
		into  *Spread
	}{
		{"deposits at the leader", func(ctx context.Context) (float64, error) { return nodes.Round(ctx, replicas.First) }, nil, &out.AtLeader},
		{"deposits at every node", func(ctx context.Context) (float64, error) { return nodes.Round(ctx, replicas.Every) }, nil, &out.AtEveryNode},
		{"bare raft", bare.Round, nil, &out.BareRaft},
	}
	for range r.Rounds {
		for i := range kinds {
			rate, err := kinds[i].round(ctx)
			if err != nil {
				return err
			}
			kinds[i].rates = append(kinds[i].rates, rate)
		}
	}
	for _, turn := range kinds {
		*turn.into = *spreadOf(turn.rates)
		r.logf("%-28s %11.0f /s", turn.name, turn.into.Median)
	}
	return nil
}

// failovers kills nodes repeatedly, and records how long writes stop.
func (r *run) failovers(ctx context.Context, nodes *replicas.Bench, out *Replicas) error {
	var waits, worst, whole []float64
	for range r.Repeats {
		start, slowest := time.Now(), 0.0
		shards, err := nodes.Failover(ctx)
		if err != nil {
			return err
		}
		whole = append(whole, time.Since(start).Seconds())
		for _, took := range shards {
			waits = append(waits, took.Seconds())
			slowest = max(slowest, took.Seconds())
		}
		worst = append(worst, slowest)
	}
	out.ShardsLed = len(waits)
	out.BackAfter, out.WorstOfADeath, out.RejoinedWithin = *spreadOf(waits), *spreadOf(worst), *spreadOf(whole)
	r.logf("%-28s median %.2f s, worst %.2f s over %d shards", "writes back after a death", out.BackAfter.Median, out.BackAfter.Max, len(waits))
	return nil
}
