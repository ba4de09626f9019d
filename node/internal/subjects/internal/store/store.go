// Package store reads and changes records in the shards. It follows secondary pseudonyms and sources to their subjects,
// and confirms erasures.
//
// It decrypts pseudonyms but no value, and it neither authorizes nor audits a request. [Store.Find] looks up a
// pseudonym, [Store.Follow] a source, and a [Batch] holds all records of many subjects for background work.
package store

import (
	"cmp"
	"context"
	"log/slog"
	"slices"
	"sync"

	"cloakroom"
	"cloakroom/cluster"
	"cloakroom/cluster/command"
	"cloakroom/node/internal/access"
	"cloakroom/node/record"
)

// Store reads and changes records in the shards. Every field is required. It is safe for concurrent use.
type Store struct {
	Cluster *cluster.Cluster
	Records *record.Codec
	Access  *access.Control
	Logger  *slog.Logger
}

// IndexOf returns the entry of a shard, the zero index if there is none.
func IndexOf(at []cloakroom.Index, shard cloakroom.ShardID) cloakroom.Index {
	for i := range at {
		if at[i].Shard == shard {
			return at[i]
		}
	}
	return cloakroom.Index{}
}

// Position is the place of a record: its shard and its record token.
type Position struct {
	Shard cloakroom.ShardID
	Token cloakroom.RecordToken
}

// ReadOptions says how up to date a read must be.
type ReadOptions struct {
	Level cloakroom.Consistency
	Waits []cloakroom.Index
}

// Linearizable sees every acknowledged write.
var Linearizable = ReadOptions{Level: cloakroom.Linearizable}

// ReadSlot reads tokens from the shard that owns a slot.
func (s *Store) ReadSlot(ctx context.Context, how ReadOptions, slot cloakroom.Slot, tokens ...cloakroom.RecordToken) (*command.Records, error) {
	shard := s.Cluster.Directory().ShardOf(slot)
	records := new(command.Records)
	return records, s.Cluster.Read(ctx, shard, how.Level, IndexOf(how.Waits, shard), tokens, records)
}

// ProposeOne proposes one command to the shard that owns a slot.
func (s *Store) ProposeOne(ctx context.Context, slot cloakroom.Slot, c command.Command) (command.Result, cloakroom.Index, error) {
	results, at, err := s.Cluster.Propose(ctx, s.Cluster.Directory().ShardOf(slot), []command.Command{c})
	if err != nil {
		return command.Result{}, at, err
	}
	return results[0], at, nil
}

// ReadPositions reads the records at positions that are sorted by shard, from all shards at the
// same time. It also returns the shards that did not answer.
func (s *Store) ReadPositions(ctx context.Context, how ReadOptions, positions []Position) (records command.Records, failed []cloakroom.ShardID) {
	tokens := make([]cloakroom.RecordToken, len(positions))
	spans := records.Extend(len(positions))
	var parts []cluster.Part
	for from, to := 0, 0; from < len(positions); from = to {
		shard := positions[from].Shard
		for ; to < len(positions) && positions[to].Shard == shard; to++ {
			tokens[to] = positions[to].Token
		}
		wait := IndexOf(how.Waits, shard)
		parts = append(parts, cluster.Part{Shard: shard, Index: wait.Index, Generation: wait.Generation, Tokens: tokens[from:to], Spans: spans[from:to]})
	}
	s.Cluster.ReadParts(ctx, how.Level, parts, &records)
	for i := range parts {
		if parts[i].Err != nil {
			failed = append(failed, parts[i].Shard)
		}
	}
	return records, failed
}

var errShardUnavailable = cloakroom.Because(cloakroom.ErrUnavailable, "a shard does not answer")

// ReadScattered is [Store.ReadPositions] for positions in any order. It fails if any shard fails.
func (s *Store) ReadScattered(ctx context.Context, how ReadOptions, positions []Position) (command.Records, error) {
	order, sorted := make([]int, len(positions)), make([]Position, len(positions))
	for i := range order {
		order[i] = i
	}
	slices.SortFunc(order, func(a, b int) int { return cmp.Compare(positions[a].Shard, positions[b].Shard) })
	for k, i := range order {
		sorted[k] = positions[i]
	}
	records, failed := s.ReadPositions(ctx, how, sorted)
	if len(failed) > 0 {
		return records, errShardUnavailable
	}
	for k, span := range slices.Clone(records.Spans) {
		records.Spans[order[k]] = span
	}
	return records, nil
}

// ProposeToShards proposes n commands, to all their shards at the same time. done gets each result.
func (s *Store) ProposeToShards(ctx context.Context, n int, item func(i int) (cloakroom.ShardID, command.Command), done func(i int, r command.Result, err error)) {
	numbers, commands := map[cloakroom.ShardID][]int{}, map[cloakroom.ShardID][]command.Command{}
	for i := range n {
		shard, c := item(i)
		numbers[shard], commands[shard] = append(numbers[shard], i), append(commands[shard], c)
	}
	propose := func(shard cloakroom.ShardID) {
		results, _, err := s.Cluster.Propose(ctx, shard, commands[shard])
		if err != nil {
			results = make([]command.Result, len(numbers[shard]))
		}
		for k, i := range numbers[shard] {
			done(i, results[k], err)
		}
	}
	var proposals sync.WaitGroup
	for shard := range numbers {
		if len(numbers) == 1 {
			propose(shard) // a goroutine would cost a lone caller 25 µs
		} else {
			proposals.Go(func() { propose(shard) }) // ends with the shard's answer or ctx
		}
	}
	proposals.Wait()
}
