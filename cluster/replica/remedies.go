package replica

import "github.com/hashicorp/raft"

// workarounds holds the steps that guard against known faults of raft. They are values so that a test
// can replace one and show that it is needed; see [Hazards].
type remedies struct {
	awaitOwnEntry func() error             // runs before a new leader acts as one
	shun          func(raft.ServerAddress) // blocks the target of a failed transfer
	parkStuck     func(error)              // parks a leader whose transfer never ends
	parkTorn      func(error)              // parks a follower whose log lacks entries that raft believes it has
	transport     raft.Transport           // requests votes without the candidate's ID
}

func (r *Replica) allRemedies() remedies {
	return remedies{awaitOwnEntry: r.barrier, shun: r.streams.shun, parkStuck: r.park, parkTorn: r.park, transport: r.trans}
}
