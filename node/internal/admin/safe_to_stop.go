package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/internal/topology"
)

const (
	// maxStopAttempts bounds how often one question is decided again, because others were answered at the same time.
	maxStopAttempts = 5
	// recordStopTimeout is long enough for an election.
	recordStopTimeout = 5 * time.Second
)

// SafeToStop reports whether a node may be stopped, and if not, why. The directory records a yes, and later answers count
// that node as stopped until it has restarted, or for [directory.StopWindow].
func (s *Service) SafeToStop(ctx context.Context, name string) (safe bool, reasons []string, err error) {
	for range maxStopAttempts {
		view := s.cluster.Directory() // before the checks, so that they cannot miss a stop that ends meanwhile
		safe, reasons, err = s.canDoWithout(ctx, name)
		if !safe || !view.Features().PlannedStops() || !s.cluster.Topology().Votes(name) {
			return safe, reasons, err
		}
		if reasons = s.stopConflicts(view, name); len(reasons) > 0 {
			return false, reasons, nil
		}
		if err = s.recordStop(ctx, view, name); !errors.Is(err, cloakroom.ErrConflict) {
			break
		}
		s.cluster.CatchUp()
	}
	if err != nil {
		return false, []string{"the directory cannot record the answer now, so another node might be stopped too: ask again"}, nil
	}
	return true, nil, nil
}

// stopConflicts returns a reason for each planned stop that would cost a group its majority together with that of the named node.
func (s *Service) stopConflicts(view *directory.View, name string) (reasons []string) {
	now := s.cluster.Now()
	stops := otherStops(view, name, now)
	cluster := s.cluster.Topology()
	for _, stop := range stops {
		cluster.Node(stop.Node).Down = true
	}
	blockers := topology.Assess(cluster, name).Blockers
	for _, stop := range stops {
		needsIt := func(b topology.Blocker) bool { return cluster.Groups[b.Group].HasVoteOn(stop.Node) }
		if slices.ContainsFunc(blockers, needsIt) {
			left := time.UnixMilli(stop.At).Add(directory.StopWindow).Sub(now)
			const format = "%s was reported as safe to stop, and a majority needs one of the two: wait until it has restarted, or for %s"
			reasons = append(reasons, fmt.Sprintf(format, stop.Node, left.Round(time.Second)))
		}
	}
	return reasons
}

// recordStop adds a node to the planned stops. It returns [cloakroom.ErrConflict] if they are no longer those of view.
func (s *Service) recordStop(ctx context.Context, view *directory.View, name string) error {
	ctx, cancel := context.WithTimeout(ctx, recordStopTimeout)
	defer cancel()
	now := s.cluster.Now()
	node, _ := s.cluster.Directory().Node(name)
	stop := directory.Stop{Node: name, Incarnation: node.Incarnation, At: now.UnixMilli()}
	set := &directory.SetStops{Old: view.Stops, New: append(otherStops(view, name, now), stop)}
	return s.cluster.Order(ctx, &directory.Command{SetStops: set})
}

// otherStops returns the planned stops of the nodes other than the named one.
func otherStops(view *directory.View, name string, now time.Time) []directory.Stop {
	return slices.DeleteFunc(view.PlannedStops(now), func(stop directory.Stop) bool { return stop.Node == name })
}
