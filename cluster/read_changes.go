package cluster

import (
	"context"
	"fmt"
	"sync"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/internal/local"
	"cloakroom/cluster/state"
	"cloakroom/cluster/wire"
)

// Watcher receives the changes that a shard's entries make; see [StateConfig].
type Watcher = state.Watcher

// Change is one change that a [Watcher] receives.
type Change = state.Change

// ChangesPart asks another node for one shard's changes after a log index.
type ChangesPart struct {
	Shard cloakroom.ShardID
	After uint64

	// The remaining fields are the answer. Complete means that the answering replica was
	// [Cluster.Fresh]: every write that Fresh guarantees lies within Reach, or follows if More is set.
	Changes             []LoggedChange // whole entries, in log order
	Reach               uint64         // the last index that the answer covers
	Gap, Complete, More bool           // Gap: changes up to Reach are missing, and Changes is empty
	Err                 error
}

// changesBudget is the target number of changes in one reply. The last entry may exceed it.
const changesBudget = wire.MaxChanges / 2

// Changes fetches the changes of shards from other nodes. Parts must be in ascending order of
// their shards, with each shard at most once. Changes makes one attempt. try is the number of the
// caller's consecutive failures, and selects the replicas to ask.
func (c *Cluster) Changes(ctx context.Context, parts []ChangesPart, try int) {
	if c.local.Alone() {
		for i := range parts {
			parts[i].Err = fmt.Errorf("changes of shard %d: nobody to ask: %w",
				parts[i].Shard, cloakroom.ErrUnavailable)
		}
		return
	}
	byNode := make(map[string][]*ChangesPart)
	for i := range parts {
		p := &parts[i]
		s, err := c.groups.Shard(p.Shard)
		if err != nil {
			p.Err = err
			continue
		}
		node := c.net.Router.GuessLeader(s.Group, "", try)
		p.Err = fmt.Errorf("changes of shard %d: %w", p.Shard, cloakroom.ErrUnavailable)
		if node != "" {
			byNode[node] = append(byNode[node], p)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, local.AttemptTimeout)
	defer cancel()
	var others sync.WaitGroup
	for node, asked := range byNode {
		others.Go(func() { c.askChanges(ctx, node, asked) }) // ends with ctx, at the latest
	}
	others.Wait()
}

// askChanges asks one node for some parts and fills in the answers.
func (c *Cluster) askChanges(ctx context.Context, node string, asked []*ChangesPart) {
	var request wire.ChangesRequest
	for _, p := range asked {
		s, err := c.groups.Shard(p.Shard)
		if err != nil {
			p.Err = err
			return
		}
		part := wire.ChangesPart{Group: uint32(s.ID), Generation: s.Generation.Load(), After: p.After}
		request.Parts = append(request.Parts, part)
	}
	var reply wire.ChangesReply
	err := c.net.Invoke(ctx, node, wire.Changes, request.Append(nil), &reply)
	if err == nil && len(reply.Parts) != len(asked) {
		err = fmt.Errorf("%s answered %d parts of %d: %w", node, len(reply.Parts), len(asked), cloakroom.ErrUnavailable)
	}
	for i, p := range asked {
		if err != nil {
			p.Err = err
			continue
		}
		a := &reply.Parts[i]
		p.Changes = a.Changes
		p.Reach = a.Reach
		p.Gap = a.Gap
		p.Complete = a.Complete
		p.More = a.More
		p.Err = a.Code.Err()
		if p.Err != nil {
			p.Err = fmt.Errorf("changes of shard %d: %w", p.Shard, p.Err)
		}
	}
}

// serveChanges returns the changes of this node's replicas to another node.
func (c *Cluster) serveChanges(body []byte) ([]byte, error) {
	var request wire.ChangesRequest
	if err := request.Decode(body); err != nil {
		return nil, err
	}
	reply := wire.ChangesReply{Parts: make([]wire.ChangesAnswer, len(request.Parts))}
	budget := changesBudget
	capacity := wire.MaxChanges
	for i, p := range request.Parts {
		a := &reply.Parts[i]
		s, err := c.groups.ShardOf(directory.GroupID(p.Group), p.Generation)
		if err == nil && c.local.Config.Changes == nil {
			err = cloakroom.ErrUnavailable
		}
		a.Code = wire.CodeOf(err)
		if err != nil {
			continue
		}
		// Fresh is called first, so the changes that are read next are at least that recent.
		a.Complete = c.Fresh(s.ShardID)
		if budget <= 0 {
			a.Reach = p.After
			a.More = true
			continue
		}
		a.Changes, a.Reach, a.Gap, a.More = c.local.Config.Changes(s.ShardID, p.After, budget)
		if len(a.Changes) > capacity { // the entry is too large for a reply
			a.Changes = nil
			a.Gap = true
		}
		budget -= len(a.Changes)
		capacity -= len(a.Changes)
	}
	return reply.Append(nil), nil
}

// Fresh reports whether the local replica of a shard may answer reads. It has then applied every
// erasure that was settled before the call, and every write that was acknowledged more than a
// lease length before the call. State that is read after the call is at least that recent.
func (c *Cluster) Fresh(id cloakroom.ShardID) bool {
	if c.local.Alone() {
		return c.Leads(id)
	}
	s, err := c.groups.Shard(id)
	if err != nil {
		return false
	}
	c.groups.MembersMu.RLock()
	defer c.groups.MembersMu.RUnlock()
	m := s.Member()
	if m == nil {
		return false
	}
	until := m.Lease.Until()
	return c.local.Config.Uptime() < until && m.Replica.InService()
}
