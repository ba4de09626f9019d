package replicas

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"cloakroom"
	"cloakroom/internal/wait"
)

// Failover kills the node that leads the most shards. For each of those shards, it returns the
// time until a deposit was acknowledged again. It then restarts the node as a new incarnation,
// and waits until the cluster tolerates the next loss.
func (b *Bench) Failover(ctx context.Context) ([]time.Duration, error) {
	at, led, err := b.busiest(ctx)
	if err != nil {
		return nil, err
	}
	dead := b.nodes[at]
	b.nodes = slices.Delete(b.nodes, at, at+1)
	survivor := b.nodes[0]
	waits, faults := make([]time.Duration, len(led)), make([]error, len(led))
	start := time.Now()
	var all sync.WaitGroup
	all.Go(func() { _ = dead.cluster.Kill() })
	for i, shard := range led {
		all.Go(func() {
			faults[i] = b.depositUntil(ctx, survivor, shard)
			waits[i] = time.Since(start)
		})
	}
	all.Wait()
	dead.cluster = nil
	faults = append(faults, dead.close())
	if err := errors.Join(faults...); err != nil {
		return nil, err
	}
	if err := b.startNode(ctx, dead.name); err != nil {
		return nil, err
	}
	return waits, b.awaitTolerance(ctx)
}

// busiest waits until every shard has a leader. It returns the node that leads the most shards,
// and those shards.
func (b *Bench) busiest(ctx context.Context) (at int, led []cloakroom.ShardID, err error) {
	if !wait.Until(ctx, settleTimeout, func() bool {
		all := 0
		at, led = 0, nil
		for i, n := range b.nodes {
			var mine []cloakroom.ShardID
			for shard := range cloakroom.ShardID(b.cfg.Shards) {
				if n.cluster.Leads(shard) {
					mine = append(mine, shard)
				}
			}
			all += len(mine)
			if len(mine) > len(led) {
				at, led = i, mine
			}
		}
		return all == b.cfg.Shards
	}) {
		return 0, nil, errors.Join(errors.New("replicas: some shards have no leader"), ctx.Err())
	}
	return at, led, nil
}

// depositUntil retries a deposit until it is acknowledged.
func (b *Bench) depositUntil(ctx context.Context, n *node, shard cloakroom.ShardID) error {
	c := b.newDeposit()
	for {
		err := n.deposit(ctx, shard, c)
		if err == nil {
			return nil
		}
		if !errors.Is(err, cloakroom.ErrOutcomeUnknown) || ctx.Err() != nil {
			return fmt.Errorf("replicas: deposit after a death: %w", err)
		}
	}
}
