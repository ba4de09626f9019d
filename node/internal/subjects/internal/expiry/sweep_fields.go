package expiry

import (
	"context"
	"io"
	"math"
	"sync"

	"cloakroom"
	"cloakroom/cluster/command"
	"cloakroom/node/internal/access"
	"cloakroom/node/internal/subjects/internal/store"
)

// The scrub wipes fields that expired before their subject. A shard cannot list them, because it does not parse
// the record headers that hold their expiries. So the shard's leader walks through all subjects, a few at each
// sweep. A full pass takes about an hour.

const (
	scrubRounds = 360  // sweeps in one pass through a shard
	scrubMin    = 256  // fewest subjects that one sweep of a shard examines
	scrubMax    = 4096 // most subjects; a larger shard needs longer for a pass
)

// scrub holds the position of the pass through each shard.
type scrub struct {
	mu    sync.Mutex
	after [cloakroom.MaxShards]cloakroom.RecordToken
}

// lastVisited returns the subject after which the pass through a shard goes on. It is zero at the start of a pass.
func (s *scrub) lastVisited(shard cloakroom.ShardID) cloakroom.RecordToken {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.after[shard]
}

func (s *scrub) setLastVisited(shard cloakroom.ShardID, after cloakroom.RecordToken) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.after[shard] = after
}

// scrubShard scrubs the next subjects of a shard, if this node leads it.
func (s *Sweeper) scrubShard(ctx context.Context, shard cloakroom.ShardID, before uint32) error {
	subjects := 0
	if all := s.Cluster.Status().Shards; int(shard) < len(all) {
		subjects = all[shard].Subjects
	}
	for left := min(max(subjects/scrubRounds, scrubMin), scrubMax); left > 0; left -= store.BatchSize {
		if !s.Cluster.Leads(shard) {
			return nil
		}
		tokens, err := s.Cluster.Living(shard, s.scrub.lastVisited(shard), min(left, store.BatchSize))
		if err != nil {
			return err
		}
		if len(tokens) == 0 { // the pass is complete
			s.scrub.setLastVisited(shard, cloakroom.RecordToken{})
			return nil
		}
		if err := s.Scrub(ctx, shard, before, tokens); err != nil {
			return err
		}
		s.scrub.setLastVisited(shard, tokens[len(tokens)-1])
	}
	return nil
}

// Scrub wipes those fields of subjects whose expiry is at most before. A concurrent write wins, because each
// command expects the version that was read before the fields. Scrub also removes leftover reservations and
// dead forwards among the record tokens.
func (s *Sweeper) Scrub(ctx context.Context, shard cloakroom.ShardID, before uint32, subjects []cloakroom.RecordToken) error {
	ctx, cancel := context.WithTimeout(ctx, store.BatchTimeout)
	defer cancel()
	k := store.Batch{Rules: s.Access.Rules()}
	if err := s.Access.CheckView(k.Rules, 0); err != nil && k.Rules.HasCuts(math.MaxUint32) {
		return err // the stale view may show a shorter retention that was since reverted
	}
	if err := k.Read(ctx, s.Store, shard, cloakroom.Linearizable, subjects); err != nil {
		return err
	}
	var w wipeBatch
	for i := range subjects {
		if err := s.scrubOne(&w, &k, i, before); err != nil {
			return err
		}
	}
	if err := s.wipe(ctx, shard, &w); err != nil {
		return err
	}
	for i, token := range subjects {
		if r, there := command.DecodeReservation(token, k.Records.At(k.Row(i))); there {
			// The write that reserved this unique value has probably died, so free the value. A live write retries.
			if _, _, err := s.Cluster.Propose(ctx, shard, []command.Command{r.Command(command.Unforward)}); err != nil {
				return err
			}
		} else if command.IsForward(k.Records.At(k.Row(i))) && s.Store.RemoveDeadForward(ctx, token) != nil {
			break // another shard is down; that must not stop the walk through this one
		}
	}
	return nil
}

// scrubOne adds the command that subject i needs, if any.
func (s *Sweeper) scrubOne(w *wipeBatch, batch *store.Batch, i int, before uint32) error {
	head, there := batch.Subject(i)
	if !there {
		return nil
	}
	c := batch.Command(command.Expire, i, &head)
	if end := batch.EarlyExpiry(i, &head); end != 0 { // bring the subject's expiry forward; the sweep wipes it later
		c.Kind, c.Expiry = command.Touch, end
		w.add(c, nil)
		return nil
	}
	var fields []*access.Field
	for v := range batch.Values(i) {
		if v.EndedBy(before) {
			c.Fields, fields = append(c.Fields, command.Field{Token: v.Token}), append(fields, v.Field)
		}
	}
	if len(fields) == 0 || batch.Held(i, &head) {
		return nil
	}
	c.Value = command.NewVersion // or a conditional read would not notice the change
	if _, err := io.ReadFull(s.Random, c.Version[:]); err != nil {
		return err
	}
	c.SortFields()
	w.add(c, fields)
	return nil
}
