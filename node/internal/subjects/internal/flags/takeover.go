package flags

import (
	"context"
	"encoding/binary"
	"fmt"
	"slices"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/internal/dates"
	"cloakroom/node/internal/subjects/internal/store"
)

// The directory records what a person loses while they await erasure. The records are flags of that person,
// so they go when the person is erased.

// OfKind returns a person's flags of these kinds, in a new list.
func (m *Manager) OfKind(p *Person, kinds ...directory.FlagKind) []directory.Flag {
	return slices.DeleteFunc(slices.Clone(m.Of(p)), func(f directory.Flag) bool { return !slices.Contains(kinds, f.Kind) })
}

// WithFormerOwners returns the list with the reverse of each taken source in front. The two are placed and lifted together.
func (m *Manager) WithFormerOwners(list []directory.Flag) (all []directory.Flag) {
	for _, f := range list {
		if f.Kind == directory.TakenSource {
			all = append(all, directory.Flag{Slot: m.Records.HandleSlot(cloakroom.RecordToken(f.First)), Token: f.First, Kind: directory.FormerOwner, First: f.Token})
		}
	}
	return append(all, list...)
}

// CatchUp waits until this node's view has every takeover that was recorded before the call. A login does not wait for other nodes.
func (m *Manager) CatchUp(ctx context.Context) error {
	if _, err := m.propose(ctx, directory.SetFlags{}); err != nil { // it changes nothing, so its outcome is never unknown
		return fmt.Errorf("%w: read the directory: %v", cloakroom.ErrUnavailable, err)
	}
	return nil
}

// ForgetTakeover lifts the records of the sources that a person has lost, and closes those of the values that the successors have taken.
func (m *Manager) ForgetTakeover(ctx context.Context, p *Person, successors []Person) error {
	if change := m.CloseTakeovers(p, successors...); len(successors) > 0 && len(change.Place) > 0 {
		if _, err := m.propose(ctx, change); err != nil {
			return err
		}
	}
	_, err := m.Lift(ctx, m.WithFormerOwners(m.OfKind(p, directory.Successor, directory.TakenSource)))
	return err
}

// RecordTakeover records the sources of a person who is about to lose them, in place of an earlier takeover.
func (m *Manager) RecordTakeover(ctx context.Context, p *Person) error {
	// Read before the sources, so that the list cannot have a successor that a concurrent call has recorded.
	earlier := m.WithFormerOwners(m.OfKind(p, directory.Successor, directory.TakenSource))
	sources, err := m.Store.SourcesOf(ctx, &p.Subject)
	if err != nil || len(sources) == 0 { // a concurrent call has recorded and released them
		return err
	}
	var taken []directory.Flag
	for _, source := range sources {
		f := m.New(p, directory.TakenSource)
		f.First, f.Issuer = directory.ID(source.Handle), binary.BigEndian.Uint64(source.Issuer[:])
		taken = append(taken, f)
	}
	_, err = m.propose(ctx, directory.SetFlags{Lift: earlier[:min(len(earlier), directory.MaxFlagChanges/2)], Place: m.WithFormerOwners(taken)})
	return err
}

// RecordSuccessor records the person whom a source has created as the successor of everybody who has lost that source.
func (m *Manager) RecordSuccessor(ctx context.Context, handle, successor cloakroom.RecordToken) error {
	list := &m.Cluster.Directory().Flags
	if list.Count(directory.FormerOwner) == 0 {
		return nil
	}
	for _, f := range list.Of(m.Records.HandleSlot(handle), handle) {
		if f.Kind == directory.FormerOwner && f.First != directory.ID(successor) {
			if err := m.Record(ctx, cloakroom.RecordToken(f.First), directory.Successor, successor); err != nil {
				return err
			}
		}
	}
	return nil
}

// Record gives the person with that record token a flag that names another, unless they have it.
func (m *Manager) Record(ctx context.Context, person cloakroom.RecordToken, kind directory.FlagKind, other cloakroom.RecordToken) error {
	id, err := m.Records.IDOf(cloakroom.SubjectField, person)
	if err != nil {
		return err
	}
	p := Person{Slot: m.Records.Slot(id), Token: person}
	f := m.New(&p, kind)
	f.First = directory.ID(other)
	if own := m.Of(&p); len(own) > 0 && !slices.Contains(own, f) { // without a flag, the person was erased meanwhile
		list := []directory.Flag{f}
		_, err = m.propose(ctx, directory.SetFlags{Lift: list, Place: list}) // in place of a closed one
	}
	return err
}

// Named returns the people whom a person's flags of a kind name, also erased ones.
func (m *Manager) Named(ctx context.Context, p *Person, kind directory.FlagKind) (people []Person, _ error) {
	for _, f := range m.OfKind(p, kind) {
		other, err := m.ByToken(ctx, cloakroom.RecordToken(f.First))
		if err != nil {
			return nil, err
		}
		if !other.Record.IsZero() {
			people = append(people, other)
		}
	}
	return people, nil
}

// HasLeft reports whether a person is erased, or awaits an erasure that was not scheduled by taking a source back.
func (m *Manager) HasLeft(p *store.Subject) bool {
	flag := m.Store.ScheduledErasure(m.Cluster.Directory(), p.ID)
	return p.Record.Erased || flag != nil && flag.First == directory.ID{}
}

// A ValueHolder flag outlives a cancellation, which names the holder. It is open until it gets a time in Since, which says that it
// has nothing to do with the person's last scheduled erasure.

// CloseTakeovers returns the change that closes the open ValueHolder flags of a person. If holders are given, it closes only
// the flags that name them.
func (m *Manager) CloseTakeovers(p *Person, holders ...Person) (change directory.SetFlags) {
	for _, f := range m.OfKind(p, directory.ValueHolder) {
		named := len(holders) == 0 || slices.ContainsFunc(holders, func(h Person) bool { return directory.ID(h.Token) == f.First })
		if f.Since != 0 || !named || len(change.Lift) == directory.MaxFlagChanges/4 {
			continue
		}
		change.Lift = append(change.Lift, f)
		f.Since = dates.UnixAfter(m.Now(), 0)
		change.Place = append(change.Place, f)
	}
	return change
}

// Takers returns the people who have taken a unique value from p during p's last scheduled erasure, also erased ones. If one of
// them awaits erasure, it adds those who have taken a value from that one. It leaves out whom include refuses, and does not
// look beyond them. With an error, it still returns the people whom it could read.
func (m *Manager) Takers(ctx context.Context, p *Person, include func(*Person) bool) (takers []Person, failed error) {
	seen := map[directory.ID]bool{directory.ID(p.Token): true}
	open := m.OfKind(p, directory.ValueHolder)
	for i := 0; i < len(open); i++ { // open grows as the chain is followed
		f := open[i]
		if f.Since != 0 || seen[f.First] {
			continue
		}
		seen[f.First] = true
		taker, err := m.ByToken(ctx, cloakroom.RecordToken(f.First))
		if err != nil {
			failed = err
			continue
		}
		if taker.Record.IsZero() || !include(&taker) {
			continue
		}
		takers = append(takers, taker)
		if m.Store.AwaitsErasure(taker.ID) {
			open = append(open, m.OfKind(&taker, directory.ValueHolder)...)
		}
	}
	return takers, failed
}
