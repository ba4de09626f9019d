package write

import (
	"context"
	"slices"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/node/internal/access"
	"cloakroom/node/internal/subjects/internal/scan"
	"cloakroom/node/internal/unique"
)

// Check implements [unique.Store]. If one call to each leader cannot tell, it reads only the reservations.
func (x *reserver) Check(ctx context.Context, candidates []*unique.Candidate) (found [][]unique.Reservation, free bool, err error) {
	view := x.w.rules.View
	if len(view.Nodes) > 1 && len(candidates) <= scan.MaxChecked {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, uniqueTimeout) // a failed check leaves less time for the read
		defer cancel()
		if found, free = x.checkAtOnce(ctx, candidates); found != nil {
			return found, free && !x.hasLoss(), nil
		}
	}
	found, err = x.Reservations(ctx, candidates)
	return found, false, err
}

// checkAtOnce runs a [scan.Check] for each field of the candidates, all at the same time. It returns nil if one fails.
func (x *reserver) checkAtOnce(ctx context.Context, candidates []*unique.Candidate) (found [][]unique.Reservation, free bool) {
	checks := map[*access.Field]*scan.Check{}
	for _, f := range x.w.rules.Unique {
		var tokens []cloakroom.RecordToken
		var values [][]byte
		for _, c := range candidates {
			if v := x.candidates[c.Token].value; v.field == f {
				tokens = append(tokens, c.Token)
				values = append(values, v.value)
			}
		}
		if len(tokens) == 0 {
			continue
		}
		check, err := x.w.Searcher.StartCheck(f.SearchField(false), tokens, values)
		if err != nil {
			return nil, false
		}
		checks[f] = check
	}

	free = true
	for _, c := range candidates {
		result := checks[x.candidates[c.Token].value.field].Wait(ctx)
		if result == nil {
			return nil, false
		}
		found = append(found, reservationsOf(c.Token, result))
		free = free && result.Free
	}
	return found, free
}

// reservationsOf returns the reservations of one value, in all shards.
func reservationsOf(token cloakroom.RecordToken, result *scan.CheckResult) (found []unique.Reservation) {
	for shard, list := range result.Reservations {
		for _, r := range list {
			one := unique.Reservation{Shard: cloakroom.ShardID(shard), Reservation: r}
			if r.Token == token && !slices.Contains(found, one) { // two writers of a check may have asked for it
				found = append(found, one)
			}
		}
	}
	return found
}

// hasLoss reports whether a shard has lost people, who may have any value.
func (x *reserver) hasLoss() bool {
	return slices.ContainsFunc(x.w.Cluster.Directory().Shards, func(s directory.ShardInfo) bool { return s.Loss != nil })
}
