package replica

import (
	"io"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

const (
	// rpcTimeout is how long a peer may take to respond to any request except a snapshot. Elections do
	// not wait that long, and streams.sweep closes a stalled connection earlier.
	answerTimeout = 5 * time.Second
	// dialTimeout bounds a dial with its handshake.
	dialTimeout = time.Second
	// pooled is how many idle connections to one peer are kept. raft allocates 256 KiB at each end of
	// a connection.
	pooled = 1
	// connWait is how long entries and heartbeats for one peer wait for the pooled connection before
	// they open a second one.
	laneWait = 100 * time.Millisecond
	// snapshotPause is the minimum time between two snapshots sent to one peer. Otherwise a peer that
	// rejects all entries after a snapshot would be sent the whole state in a tight loop.
	restAfter = 50 * time.Millisecond
)

// transport wraps raft's NetworkTransport, which runs over streams.
type transport struct {
	*raft.NetworkTransport
	streams *streams
	votes   func() // if not nil, called before a vote is requested
	notices notices

	mu    sync.Mutex
	lanes map[raft.ServerAddress]chan struct{} // each holds a token while the pooled connection is in use
	rests map[raft.ServerAddress]*time.Timer   // each fires when the peer may be sent its next snapshot
	heard map[raft.ServerID]bool               // peers that responded; see answered
}

func newTransport(streams *streams, logger hclog.Logger) *transport {
	return &transport{streams: streams,
		lanes: make(map[raft.ServerAddress]chan struct{}), rests: make(map[raft.ServerAddress]*time.Timer), heard: make(map[raft.ServerID]bool),
		NetworkTransport: raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
			Stream: streams, MaxPool: pooled, Timeout: answerTimeout, Logger: logger,
			// No pipelining: with one entry in flight there is nothing to overlap, and a pipeline costs
			// two goroutines and a connection.
			MaxRPCsInFlight: 1})}
}

// SetHeartbeatHandler does nothing, so that heartbeats go through raft's main loop like other requests.
// Handling them concurrently breaks log matching (raft issue 695).
func (t *transport) SetHeartbeatHandler(func(raft.RPC)) {}

// AppendEntries retries once if a pooled connection turns out to be dead. raft itself would wait for a
// commit timeout, or a whole election timeout after a lost vote. All of raft's requests are idempotent.
//
// Heartbeats and entries share one connection, since the peer's main loop handles them in sequence
// anyway. But a large batch on a slow link must not delay heartbeats, so each waits at most connWait.
func (t *transport) AppendEntries(id raft.ServerID, at raft.ServerAddress,
	req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	lane := t.lane(at)
	select {
	case lane <- struct{}{}:
		defer func() { <-lane }()
	default:
		timer := time.NewTimer(laneWait)
		defer timer.Stop()
		select {
		case lane <- struct{}{}:
			defer func() { <-lane }()
		case <-timer.C:
		}
	}
	err := t.again(at, func() error { return t.NetworkTransport.AppendEntries(id, at, req, resp) })
	if err == nil {
		t.noteAnswer(id, at, req, resp)
		t.mu.Lock()
		defer t.mu.Unlock()
		t.heard[id] = true
	}
	return err
}

// answered returns the peers that have responded to entries or a heartbeat since the last call.
func (t *transport) answered() map[raft.ServerID]bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	heard := t.heard
	t.heard = make(map[raft.ServerID]bool)
	return heard
}

func (t *transport) lane(at raft.ServerAddress) chan struct{} {
	t.mu.Lock()
	defer t.mu.Unlock()
	lane := t.lanes[at]
	if lane == nil {
		lane = make(chan struct{}, 1)
		t.lanes[at] = lane
	}
	return lane
}

// InstallSnapshot sends a snapshot, no sooner than snapshotPause after the previous one to that peer.
func (t *transport) InstallSnapshot(id raft.ServerID, at raft.ServerAddress,
	req *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse, state io.Reader) error {
	t.mu.Lock()
	rest := t.rests[at]
	delete(t.rests, at)
	t.mu.Unlock()
	if rest != nil {
		select {
		case <-rest.C:
		case <-t.streams.ended:
			return errCutOff
		}
	}
	defer func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		t.rests[at] = time.NewTimer(restAfter)
	}()
	return t.NetworkTransport.InstallSnapshot(id, at, req, resp, state)
}

// RequestVote omits the candidate's ID, so that the voter does not look it up in its configuration.
// A voter that has not yet learned of the candidate's promotion would refuse. If the leader dies just
// after the promotion, the group may need exactly that vote. Raft lets a voter grant its vote to any
// candidate whose log is new enough (Ongaro's thesis, 4.1). RequestVote retries like AppendEntries.
func (t *transport) RequestVote(id raft.ServerID, at raft.ServerAddress,
	req *raft.RequestVoteRequest, resp *raft.RequestVoteResponse) error {
	if t.votes != nil {
		t.votes()
	}
	nameless := *req
	nameless.ID = nil
	return t.again(at, func() error { return t.NetworkTransport.RequestVote(id, at, &nameless, resp) })
}

// RequestPreVote works around the same problem as RequestVote. raft refuses a pre-vote without an ID.
// So after a refusal, it asks again with the voter's own ID, which is in the voter's configuration.
func (t *transport) RequestPreVote(id raft.ServerID, at raft.ServerAddress,
	req *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse) error {
	err := t.again(at, func() error { return t.NetworkTransport.RequestPreVote(id, at, req, resp) })
	if err != nil || resp.Granted || resp.Term > req.Term {
		return err
	}
	renamed := *req
	renamed.ID = []byte(id)
	*resp = raft.RequestPreVoteResponse{}
	return t.again(at, func() error { return t.NetworkTransport.RequestPreVote(id, at, &renamed, resp) })
}

// TimeoutNow retries like AppendEntries.
func (t *transport) TimeoutNow(id raft.ServerID, at raft.ServerAddress,
	req *raft.TimeoutNowRequest, resp *raft.TimeoutNowResponse) error {
	return t.again(at, func() error { return t.NetworkTransport.TimeoutNow(id, at, req, resp) })
}

func (t *transport) again(at raft.ServerAddress, ask func() error) error {
	used := t.streams.dialled(at)
	err := ask()
	if err != nil && used {
		return ask()
	}
	return err
}

// elect makes this replica start an election now instead of after a heartbeat timeout. It sends itself
// TimeoutNow, the message of a leadership transfer. Call it only on a group's only voter.
func (t *transport) elect(self Identity) error {
	at := raft.ServerAddress(self.Addr)
	defer t.streams.cutTo(at)
	return t.NetworkTransport.TimeoutNow(raft.ServerID(self.ID), at, &raft.TimeoutNowRequest{
		RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(self.ID), Addr: []byte(self.Addr)},
	}, new(raft.TimeoutNowResponse))
}
