package importer

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/bits"
	"sync"

	"cloakroom"
	"cloakroom/client"
	"cloakroom/cmd/internal/rows"
)

// ErrLost means that the map has people whom the cluster does not know.
var ErrLost = errors.New("the cluster does not know people of the map")

// sampleSize is how many people of the map are looked up in the cluster. Even with 64 shards, the
// sample includes a given shard in 98 of 100 imports.
const sampleSize = 256

// checkMap compares a map from an earlier run with the file and the cluster.
func (imp *Importer) checkMap(ctx context.Context) error {
	j := imp.cfg.Journal
	switch {
	case imp.cfg.Restore && len(j.done) == 0:
		return errors.New("the map has no people to restore: check --out")
	case j == nil || len(j.done) == 0 || imp.cfg.TrustMap:
		return nil
	}
	shared := newDigestSet(len(j.done))
	var fresh unmatchedKeys
	var sample []cloakroom.Pseudonym
	err := imp.cfg.File.Preview(func(row *rows.Row) bool {
		switch d, id, done := j.find(row); {
		case len(row.Key) == 0:
		case !done:
			fresh.add(row.Key, j.hasher)
		case !shared.add(d):
		case len(sample) < sampleSize:
			sample = append(sample, id)
		case d[0]%uint64(shared.count) < sampleSize: // reservoir sampling, with the digest as the random number
			sample[d[0]%uint64(shared.count)] = id
		}
		return ctx.Err() == nil
	})
	if err == nil {
		err = context.Cause(ctx)
	}
	if err == nil && shared.count < len(j.done) && fresh.values.count > 0 {
		err = j.compareUnmatched(&shared, &fresh)
	}
	if err != nil || imp.cfg.Restore || len(sample) == 0 {
		return err
	}
	return imp.checkSample(ctx, sample)
}

// compareUnmatched returns ErrResaved if the keys that only the map has resemble the file's new keys.
func (j *Journal) compareUnmatched(shared *digestSet, fresh *unmatchedKeys) error {
	var old unmatchedKeys
	_, err := j.each(func(key []byte, _ cloakroom.Pseudonym, line int) error {
		if !shared.has(j.hasher.sum(key)) && fresh.values.has(old.add(key, j.hasher)) {
			return fmt.Errorf("%w: line %d of the map has a key of the file in another spelling, such as 17 for 00017", ErrResaved, line)
		}
		return nil
	})
	if err == nil && (old.mayHaveBecome(fresh) || fresh.mayHaveBecome(&old)) {
		return fmt.Errorf("%w: keys have become dates, rounded numbers or results of formulas", ErrResaved)
	}
	return err
}

// lookUp resolves ids to learn which people the cluster has. It reads only masked values, and
// a slow field only if all fields are slow.
func (imp *Importer) lookUp(ctx context.Context, ids []cloakroom.Pseudonym) (*client.Resolved, error) {
	q := client.Query{Form: "masked", Level: cloakroom.Linearizable}
	for _, f := range imp.cfg.Fields { // the grant may cover any one of them
		if !f.Slow {
			q.Fields = append(q.Fields, f.Name)
		}
	}
	if q.Fields == nil {
		q.Fields = []string{imp.cfg.Fields[0].Name}
	}
	return imp.cfg.Server.Resolve(ctx, ids, q)
}

func (imp *Importer) checkSample(ctx context.Context, sample []cloakroom.Pseudonym) error {
	if bits.OnesCount64(imp.slowFields) == len(imp.cfg.Fields) {
		sample = sample[:min(len(sample), imp.cfg.SlowValues)]
	}
	got, err := imp.lookUp(ctx, sample)
	if errors.Is(err, cloakroom.ErrDenied) || errors.Is(err, cloakroom.ErrPurpose) {
		imp.cfg.Note("Not checked: whether the cluster still has the people of the map. That needs the action resolve.")
		return nil
	}
	if err == nil {
		err = imp.confirmLost(ctx, got)
	}
	if err == nil {
		err = imp.dropKnown(ctx, got)
	}
	if err != nil {
		return fmt.Errorf("check the map: %w", err)
	}
	// A missing person without a receipt was never erased, and so is lost. If the grant does not allow
	// asking for receipts, the run stops only when more than half of the sample is missing.
	lost, unclear := len(got.Unavailable), 0
	for i, id := range got.Missing {
		_, _, err := imp.cfg.Server.FilesReceipt(ctx, id)
		if p := (*client.Problem)(nil); errors.As(err, &p) && p.Name() == "not-found" {
			lost++
		} else if err != nil {
			unclear = len(got.Missing) - i
			break
		}
	}
	if lost > 0 || unclear > len(sample)/2 {
		return fmt.Errorf("%w: %d of the %d that were asked for", ErrLost, lost+unclear, len(sample))
	}
	if unclear > 0 {
		imp.cfg.Note(fmt.Sprintf("The cluster does not know %d of %d people of the map that were asked for. If they are lost and not expired, use --restore.", unclear, len(sample)))
	}
	return nil
}

// confirmLost resolves each unavailable id alone, and keeps only the ids that a shard may have lost.
// A batch answer does not tell them from the ids of a shard that is down. Alone, an id of a shard
// that is down gives an error.
func (imp *Importer) confirmLost(ctx context.Context, got *client.Resolved) error {
	var mu sync.Mutex
	ids := got.Unavailable
	got.Unavailable = nil
	return inParallel(len(ids), func(i int) error {
		one, err := imp.lookUp(ctx, ids[i:i+1])
		if err != nil {
			return err
		}
		mu.Lock()
		defer mu.Unlock()
		maps.Copy(got.Subjects, one.Subjects)
		got.Missing, got.Unavailable = append(got.Missing, one.Missing...), append(got.Unavailable, one.Unavailable...)
		return nil
	})
}
