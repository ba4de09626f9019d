package replica

import "github.com/hashicorp/raft"

// remedies are the steps that guard against known faults of raft. They are values, so that
// a test can replace one and show that it is needed; see [Hazards].
type remedies struct {
	awaitOwnEntry func() error             // before a new leader counts as one
	shun          func(raft.ServerAddress) // the target of a transfer that failed
	parkStuck     func(error)              // a leader whose transfer never ends
	parkTorn      func(error)              // a follower whose log lacks what raft believes is in it
	transport     raft.Transport           // asks for votes without a name
}

func (r *Replica) allRemedies() remedies {
	return remedies{awaitOwnEntry: r.barrier, shun: r.streams.shun, parkStuck: r.park, parkTorn: r.park, transport: r.trans}
}
