package directory

import (
	"maps"

	"cloakroom"
)

// Position is how far the log of a replica has come on its disk. A log that is behind it
// at a later start was put back from a copy.
type Position struct {
	Term  uint64 `json:"term"`
	Index uint64 `json:"index"` // of a committed entry
}

// NotePositions keeps the positions of a node's replicas. Positions only grow. It
// publishes no view and counts in no epoch.
type NotePositions struct {
	Node      string              `json:"node"`
	Life      string              `json:"life"`
	Positions map[string]Position `json:"positions"` // by Raft server ID
}

// Position returns what was noted of a replica, zero if nothing was. It may be called
// from anywhere.
func (m *Machine) Position(replica string) Position { return m.allPositions()[replica] }

func (m *Machine) allPositions() map[string]Position {
	if all := m.positions.Load(); all != nil {
		return *all
	}
	return nil
}

// notePositions passes over replicas that are not the node's, and forgets those that
// have left their groups.
func (m *Machine) notePositions(v *View, cmd *NotePositions) Result {
	if len(cmd.Positions) == 0 || len(cmd.Positions) > cloakroom.MaxShards {
		return invalid("positions: want at least one, and one for each shard at most")
	}
	if node, there := v.Node(cmd.Node); !there || !node.Seated() || node.Life != cmd.Life {
		return conflict("positions: they are not of the node's present life")
	}
	before, next := m.allPositions(), make(map[string]Position)
	for i := range v.Shards {
		for _, r := range v.Shards[i].Replicas {
			at := before[r.ID]
			if told := cmd.Positions[r.ID]; r.Node == cmd.Node {
				at = Position{Term: max(at.Term, told.Term), Index: max(at.Index, told.Index)}
			}
			if at != (Position{}) {
				next[r.ID] = at
			}
		}
	}
	if maps.Equal(before, next) {
		return already()
	}
	m.positions.Store(&next)
	return Result{}
}
