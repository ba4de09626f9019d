package subjects

import (
	"context"
	"errors"
	"time"

	"cloakroom"
	"cloakroom/node/internal/api"
)

const (
	// confirmTimeout is how long one request may wait for leaders, in all, before it reports people as missing.
	confirmTimeout = 100 * time.Millisecond
	// rereadTime is the part of confirmTimeout that a silent leader cannot use up. It is for reading the people whom other
	// leaders have found.
	rereadTime = 20 * time.Millisecond
)

// doubt is an id whose subject record a read under a lease has not found, or may not show.
type doubt struct {
	read *read
	at   int // position among the ids of read
}

// confirmMissing asks the leaders about the ids that would be missing, because a replica may lag. b has the subject records
// of r's ids. The records of those who exist replace the ones in b and r.secondaryTargets, and an id that could not be confirmed
// becomes unreachable there.
func (s *Service) confirmMissing(ctx context.Context, r, b *read, req *api.Request) error {
	if req.Level == cloakroom.Linearizable || r.scope.candidates {
		return nil
	}
	r.doubts = b.appendDoubts(r.doubts[:0])
	r.doubts = r.secondaryTargets.appendDoubts(r.doubts)
	if len(r.doubts) == 0 {
		return nil
	}
	if err := s.resolveDoubts(ctx, r, req); err != nil {
		return err
	}
	for _, d := range r.doubts {
		subject, there := d.read.subject(d.at, d.read.columns-1)
		if there && subject.Secondary {
			return s.confirmTargets(ctx, r, b, req)
		}
	}
	return nil
}

// confirmTargets reads the targets of secondary pseudonyms again, after a leader has shown a further one.
func (s *Service) confirmTargets(ctx context.Context, r, b *read, req *api.Request) error {
	if err := s.readSecondaryTargets(ctx, r, b, req); err != nil {
		return err
	}
	r.doubts = r.secondaryTargets.appendDoubts(r.doubts[:0])
	return s.resolveDoubts(ctx, r, req)
}

// appendDoubts appends the ids of r that would be missing. It treats them all alike, so that a hidden person looks like nobody.
// Only a tombstone that the caller may see needs no leader, because an erasure is final.
func (r *read) appendDoubts(doubts []doubt) []doubt {
	for i := range r.ids {
		if r.states[i] == unreachable || r.erased(i) {
			continue
		}
		if _, there := r.subject(i, r.columns-1); !there {
			doubts = append(doubts, doubt{r, i})
		}
	}
	return doubts
}

// resolveDoubts reads the subject records of r.doubts from the leaders, in reads that all requests share. It then reads all
// records of those whom the caller may see, and leaves only them in r.doubts.
func (s *Service) resolveDoubts(ctx context.Context, r *read, req *api.Request) error {
	began := s.uptime()
	defer func() { r.confirmTime += s.uptime() - began }()
	ctx, cancel := context.WithTimeout(ctx, confirmTimeout-r.confirmTime)
	defer cancel()
	sharedCtx, cancelShared := context.WithTimeout(ctx, confirmTimeout-rereadTime-r.confirmTime)
	defer cancelShared()

	c := r.confirmation
	if err := s.readDoubts(sharedCtx, r, req, true); err != nil {
		return err
	}
	found := r.doubts[:0]
	for k, d := range r.doubts {
		if _, there := d.read.visibleSubject(c.record(k, 0)); there {
			found = append(found, d)
		}
	}
	r.doubts = found
	if err := s.readDoubts(ctx, r, req, false); err != nil {
		return err
	}
	for k, d := range r.doubts {
		first := int(d.read.at[d.at]) * c.columns
		for column := range c.columns {
			d.read.records.Spans[first+column] = d.read.records.Add(c.record(k, column))
		}
	}
	c.records.Reset() // the size of the answer must count these records once
	return nil
}

// readDoubts reads the ids of r.doubts linearizably into r.confirmation, and marks those that fail as unreachable in their own
// reads. A shared read gets only the subject records.
func (s *Service) readDoubts(ctx context.Context, r *read, req *api.Request, shared bool) error {
	if len(r.doubts) == 0 {
		return nil
	}
	c := r.confirmation
	c.inheritFrom(r)
	c.shared = shared
	if shared {
		c.fields = nil
		c.columns = 1
		c.records.Limit = 0
	}
	c.ids = emptyIDs(c.ids, len(r.doubts))
	for _, d := range r.doubts {
		c.ids = append(c.ids, d.read.ids[d.at])
	}
	if err := s.computeTokens(c); err != nil {
		return err
	}
	err := s.readShards(ctx, c, cloakroom.Linearizable, req.Purpose)
	if errors.Is(err, errCut) {
		return err
	}
	if err != nil {
		clear(c.records.Spans) // restrictions were not applied to them
	}
	for k, d := range r.doubts {
		if err != nil || c.states[k] == unreachable {
			d.read.states[d.at] = unreachable
		}
	}
	return nil
}
