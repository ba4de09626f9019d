package replica

import (
	"errors"
	"io"
	"net"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

const (
	// rpcTimeout is how long a peer may take to respond to any request except a snapshot. Elections do
	// not wait that long, and streams.sweep closes a stalled connection earlier.
	rpcTimeout = 5 * time.Second
	// dialTimeout bounds a dial with its handshake.
	dialTimeout = time.Second
	// pooled is how many idle connections to one peer are kept. raft allocates 256 KiB at each end of
	// a connection. The second is opened only for heartbeats beside a slow request.
	pooled = 2
	// connWait is how long entries and heartbeats for one peer wait for the pooled connection before
	// they open a second one.
	connWait = 100 * time.Millisecond
	// snapshotPause is the minimum time between two snapshots sent to one peer. Otherwise a peer that
	// rejects all entries after a snapshot would be sent the whole state in a tight loop.
	snapshotPause = 50 * time.Millisecond
	// maxPreVotes is how many pre-votes may wait for one peer. A candidate asks twice a second, and each request needs a connection
	// of its own if the peer's disk hangs. The pooled connections may be dead, so one more must get through.
	maxPreVotes = pooled + 1
)

var errPreVotesPending = errors.New("the peer has not answered the earlier pre-votes")

// transport wraps raft's NetworkTransport, which runs over streams.
type transport struct {
	*raft.NetworkTransport
	streams      *streams
	requests     chan raft.RPC           // to raft's main loop; see receiver.go
	afterPreVote func(raft.ServerID)     // if not nil, called before raft learns that this voter has granted a pre-vote
	beforeVote   func()                  // if not nil, called before a vote is requested
	now          func() time.Time        // see Config.Now
	read         func([]*raft.Log) error // adds the data to entries of a log on disk; nil without one
	steps        *Steps
	notices      notices

	mu              sync.Mutex
	connLocks       map[raft.ServerAddress]chan struct{} // each holds a value while the pooled connection is in use
	snapshotTimers  map[raft.ServerAddress]*time.Timer   // each fires when the peer may be sent its next snapshot
	heartbeatTimers map[raft.ServerAddress]*time.Timer   // each fires when the peer may be sent its next heartbeat
	responded       map[raft.ServerID]bool               // peers that responded; see answered
	preVotes        map[raft.ServerID]int                // how many wait for each peer

	failing sync.Map // holds the raft.ServerID of each peer whose last AppendEntries failed, not counting heartbeats
}

func newTransport(streams *streams, logger hclog.Logger) *transport {
	return &transport{
		streams:         streams,
		requests:        make(chan raft.RPC),
		connLocks:       make(map[raft.ServerAddress]chan struct{}),
		snapshotTimers:  make(map[raft.ServerAddress]*time.Timer),
		heartbeatTimers: make(map[raft.ServerAddress]*time.Timer),
		responded:       make(map[raft.ServerID]bool),
		preVotes:        make(map[raft.ServerID]int),
		NetworkTransport: raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
			Stream: streams, MaxPool: pooled, Timeout: rpcTimeout, Logger: logger,
			// No pipelining: with one entry in flight there is nothing to overlap, and a pipeline costs
			// two goroutines and a connection.
			MaxRPCsInFlight: 1}),
	}
}

// Consumer implements raft.Transport.
func (t *transport) Consumer() <-chan raft.RPC { return t.requests }

// SetHeartbeatHandler does nothing, so that heartbeats go through raft's main loop like other requests.
// Handling them concurrently breaks log matching (raft issue 695).
func (t *transport) SetHeartbeatHandler(func(raft.RPC)) {}

// AppendEntries implements raft.Transport. If the entries were sent early, it returns the answer to that request.
func (t *transport) AppendEntries(id raft.ServerID, addr raft.ServerAddress,
	req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	if isHeartbeat(req) {
		t.awaitHeartbeat(addr)
	}
	if early := t.takeEarly(id, req); early != nil {
		<-early.done
		*resp = early.resp
		return early.err
	}
	if t.read != nil {
		if err := t.read(req.Entries); err != nil {
			return err
		}
	}
	return t.send(id, addr, req, resp)
}

// send sends entries or a heartbeat. It retries if a pooled connection turns out to be dead. raft itself would wait
// for a commit timeout, or a whole election timeout after a lost vote. All of raft's requests are idempotent.
//
// Heartbeats and entries share one connection, since the peer's main loop handles them in sequence
// anyway. But a slow link or disk must not delay heartbeats, so each waits at most connWait.
func (t *transport) send(id raft.ServerID, addr raft.ServerAddress,
	req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	connLock := t.connLock(addr)
	select {
	case connLock <- struct{}{}:
		defer func() { <-connLock }()
	default:
		timer := time.NewTimer(connWait)
		defer timer.Stop()
		select {
		case connLock <- struct{}{}:
			defer func() { <-connLock }()
		case <-timer.C:
		}
	}
	err := t.withRetry(addr, func() error { return t.NetworkTransport.AppendEntries(id, addr, req, resp) })
	switch {
	case req.PrevLogEntry == 0: // a heartbeat: its failure does not count, as raft retries it after a shorter backoff
	case err != nil:
		t.failing.Store(id, true)
	default:
		t.failing.Delete(id)
	}
	if err == nil && !isEarlyAnswer(req, resp) {
		t.noteAnswer(id, addr, req, resp)
		t.mu.Lock()
		defer t.mu.Unlock()
		t.responded[id] = true
	}
	return err
}

// answered returns the peers whose main loop has responded to entries or a heartbeat since the last call.
func (t *transport) answered() map[raft.ServerID]bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	responded := t.responded
	t.responded = make(map[raft.ServerID]bool)
	return responded
}

func (t *transport) connLock(addr raft.ServerAddress) chan struct{} {
	t.mu.Lock()
	defer t.mu.Unlock()
	connLock := t.connLocks[addr]
	if connLock == nil {
		connLock = make(chan struct{}, 1)
		t.connLocks[addr] = connLock
	}
	return connLock
}

// InstallSnapshot sends a snapshot, no sooner than snapshotPause after the previous one to that peer.
func (t *transport) InstallSnapshot(id raft.ServerID, addr raft.ServerAddress,
	req *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse, state io.Reader) error {
	t.mu.Lock()
	pause := t.snapshotTimers[addr]
	delete(t.snapshotTimers, addr)
	t.mu.Unlock()
	if pause != nil {
		select {
		case <-pause.C:
		case <-t.streams.ended:
			return errDisconnected
		}
	}
	defer func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		t.snapshotTimers[addr] = time.NewTimer(snapshotPause)
	}()
	return t.NetworkTransport.InstallSnapshot(id, addr, req, resp, state)
}

// RequestVote omits the candidate's ID, so that the voter does not look it up in its configuration.
// A voter that has not yet learned of the candidate's promotion would refuse. If the leader dies just
// after the promotion, the group may need exactly that vote. Raft lets a voter grant its vote to any
// candidate whose log is new enough (Ongaro's thesis, 4.1). RequestVote retries like AppendEntries.
func (t *transport) RequestVote(id raft.ServerID, addr raft.ServerAddress,
	req *raft.RequestVoteRequest, resp *raft.RequestVoteResponse) error {
	if t.beforeVote != nil {
		t.beforeVote()
	}
	nameless := *req
	nameless.ID = nil
	return t.withRetry(addr, func() error { return t.NetworkTransport.RequestVote(id, addr, &nameless, resp) })
}

// RequestPreVote works around the same problem as RequestVote. raft refuses a pre-vote without an ID.
// So after a refusal, it asks again with the voter's own ID, which is in the voter's configuration.
func (t *transport) RequestPreVote(id raft.ServerID, addr raft.ServerAddress,
	req *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse) error {
	pending := t.countPreVotes(id, +1)
	defer t.countPreVotes(id, -1)
	if pending > maxPreVotes {
		return errPreVotesPending
	}
	err := t.withRetry(addr, func() error { return t.NetworkTransport.RequestPreVote(id, addr, req, resp) })
	if err == nil && !resp.Granted && resp.Term <= req.Term {
		renamed := *req
		renamed.ID = []byte(id)
		*resp = raft.RequestPreVoteResponse{}
		err = t.withRetry(addr, func() error { return t.NetworkTransport.RequestPreVote(id, addr, &renamed, resp) })
	}
	if err == nil && resp.Granted && t.afterPreVote != nil {
		t.afterPreVote(id)
	}
	return err
}

// countPreVotes adds to the number of pre-votes that wait for a peer, and returns the new number.
func (t *transport) countPreVotes(id raft.ServerID, add int) int {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.preVotes[id] += add
	return t.preVotes[id]
}

// TimeoutNow retries like AppendEntries.
func (t *transport) TimeoutNow(id raft.ServerID, addr raft.ServerAddress,
	req *raft.TimeoutNowRequest, resp *raft.TimeoutNowResponse) error {
	return t.withRetry(addr, func() error { return t.NetworkTransport.TimeoutNow(id, addr, req, resp) })
}

// withRetry repeats a request once for each pooled connection, which the peer or streams.sweep may have closed.
func (t *transport) withRetry(addr raft.ServerAddress, ask func() error) error {
	for range pooled {
		wasOpen := t.streams.dialled(addr)
		err := ask()
		wasPooled := wasOpen || errors.Is(err, net.ErrClosed)
		if err == nil || !wasPooled {
			return err
		}
	}
	return ask()
}

// elect makes this replica start an election now instead of after a heartbeat timeout. It sends itself
// TimeoutNow, the message of a leadership transfer. Call it only on a group's only voter.
func (t *transport) elect(self Identity) error {
	at := raft.ServerAddress(self.Addr)
	defer t.streams.disconnectFrom(at)
	return t.NetworkTransport.TimeoutNow(raft.ServerID(self.ID), at, &raft.TimeoutNowRequest{
		RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(self.ID), Addr: []byte(self.Addr)},
	}, new(raft.TimeoutNowResponse))
}
