package replica

import (
	"time"

	"github.com/hashicorp/raft"
)

const (
	// heartbeatRecheck is how often a heartbeat that waits for raft's main loop checks whether that has begun to write.
	heartbeatRecheck = 20 * time.Millisecond
	// hungAfter is how much longer than its fsyncs a follower's write may take, before its leader hears no more of it.
	hungAfter = 5 * time.Second
)

// receiveLoop passes all requests but heartbeats on to raft's main loop, until the replica is disconnected.
func (r *Replica) receiveLoop() {
	for {
		select {
		case rpc := <-r.trans.NetworkTransport.Consumer():
			if transfer, ok := rpc.Command.(*raft.TimeoutNowRequest); ok {
				r.allowForDisks(raft.ServerID(transfer.ID))
			}
			select {
			case r.trans.requests <- rpc:
			case <-r.streams.ended:
				return
			}
		case <-r.streams.ended:
			return
		}
	}
}

// receiveHeartbeat passes a heartbeat on to raft's main loop, or answers it while that loop waits for the disk.
func (r *Replica) receiveHeartbeat(rpc raft.RPC) {
	select {
	case r.trans.requests <- rpc:
		return
	default:
	}
	req := rpc.Command.(*raft.AppendEntriesRequest)
	recheck := time.NewTicker(heartbeatRecheck)
	defer recheck.Stop()
	for !r.mayAnswerEarly(req) {
		select {
		case r.trans.requests <- rpc:
			return
		case <-recheck.C:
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
	if began == nil || r.cfg.Uptime()-*began > hungAfter+syncsPerWrite*r.cfg.SyncTime(r.cfg.Identity.ID) {
		return false
	}
	_, leader := node.LeaderWithID()
	return node.State() == raft.Follower && node.CurrentTerm() == req.Term && leader == raft.ServerID(req.ID)
}

// isEarlyAnswer reports whether resp comes from receiveHeartbeat. raft itself refuses a heartbeat only in a later term.
func isEarlyAnswer(req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) bool {
	return isHeartbeat(req) && !resp.Success && resp.Term == req.Term
}
