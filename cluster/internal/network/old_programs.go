package network

import (
	"sync"

	"cloakroom/cluster/directory"
)

// OldProgram describes a start of a registered node that was refused, because its program lacks the cluster's level.
type OldProgram struct {
	Incarnation string
	Version     string // for people
}

// oldPrograms remembers the starts that this node has refused for their level. A refused program exits, so nobody
// can ask it later.
type oldPrograms struct {
	mu      sync.Mutex
	refused map[string]refusedStart // by node
}

type refusedStart struct {
	OldProgram
	registration directory.NodeInfo // at the time of the refusal
}

// NoteOldProgram records that this node has refused a start of node.
func (mo *Monitor) NoteOldProgram(node string, program OldProgram) {
	info, registered := mo.local.Directory().Node(node)
	if !registered {
		return
	}
	old := &mo.oldPrograms
	old.mu.Lock()
	defer old.mu.Unlock()
	if old.refused == nil {
		old.refused = map[string]refusedStart{}
	}
	old.refused[node] = refusedStart{OldProgram: program, registration: info}
}

// current returns the refused starts by node. It forgets those of nodes that have started, rejoined or left since.
func (old *oldPrograms) current(view *directory.View) map[string]OldProgram {
	old.mu.Lock()
	defer old.mu.Unlock()
	programs := map[string]OldProgram{}
	for node, start := range old.refused {
		if info, _ := view.Node(node); info != start.registration {
			delete(old.refused, node)
			continue
		}
		programs[node] = start.OldProgram
	}
	return programs
}
