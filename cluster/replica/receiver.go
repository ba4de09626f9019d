package replica

import (
	"errors"
	"io"
	"time"

	"github.com/hashicorp/raft"
)

const (
	// heartbeatRecheck is how often a heartbeat that waits for raft's main loop checks whether that has begun to write.
	heartbeatRecheck = 20 * time.Millisecond
	// hungAfter is how much longer than its fsyncs a follower's write may take, before its leader hears no more of it.
	hungAfter = 5 * time.Second
)

// errNotTaken answers a request that has waited for raft's main loop for as long as its sender does.
var errNotTaken = errors.New("the replica has not taken the request in time")

// receiveLoop passes all requests but heartbeats on to raft's main loop, until the replica is disconnected.
func (r *Replica) receiveLoop() {
	for {
		select {
		case rpc := <-r.trans.NetworkTransport.Consumer():
			if transfer, ok := rpc.Command.(*raft.TimeoutNowRequest); ok {
				r.allowForDisks(raft.ServerID(transfer.ID))
			}
			if !r.passOn(rpc) {
				r.running.Go(func() { r.awaitMainLoop(rpc) }) // ends after rpcTimeout, or with the streams
			}
		case <-r.streams.ended:
			return
		}
	}
}

// passOn gives a request to raft's main loop if that is idle, and reports whether it did.
func (r *Replica) passOn(rpc raft.RPC) bool {
	select {
	case r.trans.requests <- rpc:
		return true
	default:
		return false
	}
}

// awaitMainLoop gives a request to raft's main loop, or refuses it after rpcTimeout. By then its sender has repeated it on another
// connection. Otherwise a disk that hangs would collect a connection and its buffers for each attempt.
func (r *Replica) awaitMainLoop(rpc raft.RPC) {
	timeout := time.NewTimer(rpcTimeout)
	defer timeout.Stop()
	select {
	case r.trans.requests <- rpc:
	case <-timeout.C:
		if rpc.Reader != nil {
			io.Copy(io.Discard, rpc.Reader) // raft would take the rest of a snapshot for the next request
		}
		rpc.Respond(nil, errNotTaken)
	case <-r.streams.ended:
	}
}

// receiveHeartbeat is like awaitMainLoop, but answers the heartbeat itself while the main loop waits for the disk.
func (r *Replica) receiveHeartbeat(rpc raft.RPC) {
	if r.passOn(rpc) {
		return
	}
	req := rpc.Command.(*raft.AppendEntriesRequest)
	recheck := time.NewTicker(heartbeatRecheck)
	defer recheck.Stop()
	timeout := time.NewTimer(rpcTimeout)
	defer timeout.Stop()
	for !r.mayAnswerEarly(req) {
		select {
		case r.trans.requests <- rpc:
			return
		case <-recheck.C:
		case <-timeout.C:
			rpc.Respond(nil, errNotTaken)
			return
		case <-r.streams.ended:
			return
		}
	}
	header := raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax}
	rpc.Respond(&raft.AppendEntriesResponse{RPCHeader: header, Term: req.Term, Success: false}, nil)
}

// mayAnswerEarly reports whether a heartbeat would change nothing, and waits only for a write that is not hung.
func (r *Replica) mayAnswerEarly(req *raft.AppendEntriesRequest) bool {
	log, onDisk := r.log.(*diskLog)
	node := r.gaps.raft.Load()
	if !onDisk || node == nil {
		return false
	}
	began := log.storingSince.Load()
	if began == nil || r.cfg.Uptime()-*began > hungAfter+syncsPerWrite*r.syncTime(r.cfg.Identity.ID) {
		return false
	}
	_, leader := node.LeaderWithID()
	return node.State() == raft.Follower && node.CurrentTerm() == req.Term && leader == raft.ServerID(req.ID)
}

// isEarlyAnswer reports whether resp comes from receiveHeartbeat. raft itself refuses a heartbeat only in a later term.
func isEarlyAnswer(req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) bool {
	return isHeartbeat(req) && !resp.Success && resp.Term == req.Term
}
