package directory

import (
	"slices"
	"time"

	"cloakroom"
)

// StopWindow is how long a node that was reported as safe to stop counts as stopped, unless it restarts earlier.
const StopWindow = time.Minute

// Stop records that a node was reported as safe to stop. It needs level 11.
type Stop struct {
	Node        string `json:"node"`
	Incarnation string `json:"life"`
	At          int64  `json:"at_ms"` // the proposer's clock, unix milliseconds
}

// SetStops replaces [View.Stops], if that is still Old. So of two nodes that answer at the same time, one must decide again.
type SetStops struct {
	Old []Stop `json:"old,omitempty"`
	New []Stop `json:"new,omitempty"`
}

func setStops(next *View, cmd *SetStops) Result {
	malformed := func(s Stop) bool { return !cloakroom.ValidName(s.Node) || !validIncarnation(s.Incarnation) }
	switch {
	case len(cmd.New) > MaxNodes || slices.ContainsFunc(cmd.New, malformed):
		return invalid("malformed list of stops")
	case slices.Equal(next.Stops, cmd.New):
		return already()
	case !slices.Equal(next.Stops, cmd.Old):
		return conflict("another node was reported as safe to stop meanwhile")
	}
	next.Stops = cmd.New
	return Result{}
}

// PlannedStops returns the stops that may still happen. It ignores one from far in the future, which a wrong clock has dated.
func (v *View) PlannedStops(now time.Time) (planned []Stop) {
	for _, s := range v.Stops {
		node, _ := v.Node(s.Node)
		if node.Incarnation == s.Incarnation && now.Sub(time.UnixMilli(s.At)).Abs() < StopWindow {
			planned = append(planned, s)
		}
	}
	return planned
}
