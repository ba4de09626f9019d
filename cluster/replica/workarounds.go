package replica

import "github.com/hashicorp/raft"

// workarounds holds the steps that guard against known faults of raft. They are values so that a test
// can replace one and show that it is needed; see [Hazards].
type workarounds struct {
	awaitOwnEntry func() error             // runs before a new leader acts as one
	blockPeer     func(raft.ServerAddress) // blocks the target of a failed transfer
	parkStuck     func(error)              // parks a leader whose transfer never ends
	parkOnGap     func(error)              // parks a follower whose log lacks entries that raft believes it has
	transport     raft.Transport           // requests votes without the candidate's ID
}

func (r *Replica) allWorkarounds() workarounds {
	return workarounds{awaitOwnEntry: r.barrier, blockPeer: r.streams.blockPeer, parkStuck: r.park, parkOnGap: r.park, transport: r.trans}
}
