package replica

import "github.com/hashicorp/raft"

// Steps are the places at which a test can inject a fault; see [Config.Intercept]. Most of them
// work around a known fault of raft, and a test replaces one to show that it is needed.
type Steps struct {
	AwaitOwnEntry func() error // runs before a new leader acts as one
	BeforeStore   func()       // if not nil, runs in raft's main loop before entries are stored

	// SameEntries reports whether the answer to an early request may be used for a request of raft.
	SameEntries func(sent, asked EntryRange) bool

	blockPeer func(raft.ServerAddress) // blocks the target of a failed transfer
	parkStuck func(error)              // parks a leader whose transfer never ends
	parkOnGap func(error)              // parks a follower whose log lacks entries that raft believes it has
	transport raft.Transport           // requests votes without the candidate's ID
}

func (r *Replica) newSteps() Steps {
	steps := Steps{
		AwaitOwnEntry: r.barrier,
		SameEntries:   func(sent, asked EntryRange) bool { return sent == asked },
		blockPeer:     r.streams.blockPeer,
		parkStuck:     r.park,
		parkOnGap:     r.park,
		transport:     r.trans,
	}
	if r.cfg.Intercept != nil {
		r.cfg.Intercept(&steps)
	}
	return steps
}
