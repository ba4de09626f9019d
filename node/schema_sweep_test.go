package node_test

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"cloakroom"
	"cloakroom/node"
)

// The sweep goes on with other shards when one has no leader any more.
func TestShardWithoutAMajorityDoesNotBlockTheSweep(t *testing.T) {
	bubble(t, func(t *testing.T) {
		nodes := mustStartCluster(t, 3)
		const text = "0b8c3a52-6f0e-4f7e-9d8b-3f3a5f6b7c8d"
		id, err := cloakroom.ParsePseudonym([]byte(text))
		if err != nil {
			t.Fatal(err)
		}
		shard := nodes[0].indexOf(nodes[0].call("PUT", "/v1/subjects/"+text, ada).want(t, 201, ""))[0].Shard
		for _, h := range nodes[1:] {
			h.crash()
		}
		ctx, cancel := context.WithTimeout(t.Context(), 15*time.Second)
		defer cancel()
		err = nodes[0].node.ScrubOne(ctx, shard, id)
		if !errors.Is(err, cloakroom.ErrUnavailable) || ctx.Err() != nil {
			t.Errorf("after the time of a whole sweep: %v", err)
		}
	})
}

// Each change of the directory waits for the slowest node, so the batches of a sweep must share one.
func TestASweepChangesTheDirectoryOnceForAllItsBatches(t *testing.T) {
	bubble(t, func(t *testing.T) {
		var c clock
		var u uptime
		h := mustStart(t, withShards(1), func(cfg *node.Config) { cfg.Now, cfg.Uptime = c.now, u.now })
		ids := h.depositAll(slices.Repeat([]string{`{"fields":{"display_name":"Ada Lovelace"},"ttl":"1h"}`}, 1000))
		sweepUntilExpired(t, h, &c, &u, ids[0])
		before := h.node.DirectoryView().Epoch
		u.advance(time.Hour)
		sweep(t, h)
		view := h.node.DirectoryView()
		if left, changes := h.node.Subjects(), view.Epoch-before; left != 0 || changes != 1 {
			t.Errorf("%d subjects are left after %d changes of the directory, want none and one", left, changes)
		}
		for _, id := range ids {
			pseudonym := must[cloakroom.Pseudonym](t)(cloakroom.ParsePseudonym([]byte(id)))
			if !view.MayHaveExpired(h.node.Codec().Slot(pseudonym)) {
				t.Fatal("the slot of a wiped subject is not noted")
			}
		}
	})
}
