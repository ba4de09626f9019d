package scan

import (
	"context"
	"slices"
	"sync"
	"time"

	"cloakroom"
	"cloakroom/cluster"
	"cloakroom/internal/wait"
	"cloakroom/node/internal/search"
)

const (
	// applyTimeout is how long a forwarded search waits for a replica to apply what is committed.
	applyTimeout = 200 * time.Millisecond
	// forwardPause is the pause before followers are asked again.
	forwardPause = 5 * time.Millisecond
)

// unindexedLeads returns the parts of a linearizable search whose shard this node leads, but has no index of.
func unindexedLeads(parts []*searchPart) (leads []*searchPart) {
	for _, p := range parts {
		if p.position != nil && p.Failed && p.Building {
			leads = append(leads, p)
		}
	}
	return leads
}

// forwardedPart is a part that a leader passes on to its followers.
type forwardedPart struct {
	original  *searchPart
	attempt   searchPart             // the last question and its answer
	followers []cluster.FollowerNode // those that may still answer; the first is asked next
}

// forward lets followers answer parts for which this node has confirmed its position. A part that none of them
// answers stays failed. The values of request must be encrypted.
func (s *Searcher) forward(ctx context.Context, request searchRequest, parts []*searchPart) {
	request.Forwarded = true
	request.Reserved = nil
	request.Level = cloakroom.Lease // for the short timeout, which leaves time to ask another follower
	var open, answered []*forwardedPart
	tries := 0 // enough to ask each follower once
	for _, p := range parts {
		if followers := s.Cluster.Followers(p.Shard, p.position.Generation); len(followers) > 0 {
			s.Cluster.Announce(p.Shard)
			open = append(open, &forwardedPart{original: p, followers: followers})
			tries = max(tries, len(followers))
		}
	}
	if len(open) == 0 {
		return
	}
	began := s.Uptime()
	for try := 0; len(open) > 0 && ctx.Err() == nil; try++ {
		askedAll := try >= tries
		if askedAll && (s.Uptime()-began >= applyTimeout || wait.For(ctx, forwardPause) != nil) {
			break
		}
		s.askFollowers(ctx, request, open, try)
		var left []*forwardedPart
		for _, f := range open {
			if !f.attempt.Failed {
				answered = append(answered, f)
			} else if f.nextFollower() {
				left = append(left, f)
			}
		}
		open = left
	}
	s.acceptAnswers(ctx, answered)
}

// askFollowers asks the first follower of each part, with one call to each node.
func (s *Searcher) askFollowers(ctx context.Context, request searchRequest, parts []*forwardedPart, try int) {
	byNode := map[string][]*searchPart{}
	for _, f := range parts {
		p := f.original
		f.attempt = searchPart{Shard: p.Shard, Index: p.position.Index, Generation: p.position.Generation, Failed: true}
		f.attempt.Last = p.Last
		node := f.followers[0].Node
		byNode[node] = append(byNode[node], &f.attempt)
	}
	var asked sync.WaitGroup
	for node, parts := range byNode {
		asked.Go(func() { s.askNode(ctx, node, request, parts, try) }) // ends with askNode's timeout
	}
	asked.Wait()
	// A sorted search puts the rows of all shards into any of its parts, even a failed one. They are only candidates.
	for _, f := range parts {
		f.original.Rows = append(f.original.Rows, f.attempt.Rows...)
	}
}

// nextFollower moves on after a failed attempt, and reports whether a follower is left. Only one that was behind is
// asked again.
func (f *forwardedPart) nextFollower() bool {
	asked := f.followers[0]
	f.followers = f.followers[1:]
	wasBehind := !f.attempt.Building && f.attempt.silent == ""
	if wasBehind {
		f.followers = append(f.followers, asked)
	}
	return len(f.followers) > 0
}

// acceptAnswers copies the followers' answers into the original parts, once this node has all that they may have shown.
func (s *Searcher) acceptAnswers(ctx context.Context, answered []*forwardedPart) {
	slices.SortFunc(answered, func(a, b *forwardedPart) int { return int(a.original.Shard) - int(b.original.Shard) })
	checks := make([]cluster.Part, len(answered))
	for i, f := range answered {
		checks[i].Shard = f.original.Shard
	}
	ctx, cancel := context.WithTimeout(ctx, findTimeout)
	defer cancel()
	s.Cluster.AwaitCommitted(ctx, checks)
	for i, f := range answered {
		f.original.Building = false // another try needs no new index
		if checks[i].Err == nil {
			f.original.Page = f.attempt.Page
			f.original.Failed = false
		}
	}
}

// answerForwarded fills in the parts of a leader's request for which this node has an index, and applies the leader's
// position in time.
func (s *Searcher) answerForwarded(ctx context.Context, request *searchRequest, query *search.Query) error {
	applying, cancel := context.WithTimeout(ctx, applyTimeout)
	defer cancel()
	var local []*searchPart
	var replicas []cluster.LocalReplica
	for _, p := range request.Parts {
		replica, there := s.Cluster.LocalReplica(p.Shard)
		if !there || !query.Ready(p.Shard) {
			p.Building = true
		} else if replica.AwaitPosition(applying, p.Generation, p.Index) == nil {
			local = append(local, p)
			replicas = append(replicas, replica)
		}
	}
	if err := s.searchLocal(ctx, request, query, local); err != nil {
		return err
	}
	for i, p := range local {
		searched, _ := s.Cluster.LocalReplica(p.Shard)
		p.Applied = searched == replicas[i] // one that was restarted meanwhile may be behind
		p.Failed = p.Failed || !p.Applied
	}
	return nil
}
