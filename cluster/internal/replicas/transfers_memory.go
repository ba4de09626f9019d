package replicas

import (
	"context"
	"crypto/sha256"
	"encoding/json"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/internal/local"
	"cloakroom/cluster/internal/network"
)

// A node whose disk has failed gets no new views, and its groups may have no leader. The replicas still have
// their state in memory, and that may be the last copy.

// memoryRequest and memoryReply belong to the question named "memory", which asks for the state of a replica, even a parked one.
type (
	memoryRequest struct {
		Group    directory.GroupID
		Transfer uint64 // if not 0, the node takes a snapshot for the transfer with this ID
	}
	memoryReply struct {
		Applied, Last uint64 // log indexes
		Epoch         uint64 // of the node's view
		Digest        directory.Digest
	}
)

func (m *Transfers) serveMemory(_ context.Context, req memoryRequest) (reply memoryReply, err error) {
	g, view := m.groups.Group(req.Group), m.local.Directory()
	if g == nil {
		return reply, cloakroom.ErrStarting
	}
	member := g.Member()
	if member == nil {
		return reply, cloakroom.ErrUnavailable
	}
	if req.Transfer == 0 {
		p := member.Replica.Progress()
		return memoryReply{Applied: p.Applied, Last: p.Last, Epoch: view.Epoch, Digest: backupDigest(view)}, nil
	}
	t, err := m.snapshotOf(member, func() bool { return g.Member() == member })
	if err != nil {
		return reply, err
	}
	if err = m.keep(req.Transfer, t); err != nil {
		t.close()
	}
	return reply, err
}

// backupDigest hashes the parts of a view that decide who may take a backup, and which keys and shares decrypt it.
func backupDigest(v *directory.View) directory.Digest {
	parts := []any{v.Principals, v.KeyringHash, v.Recovery, v.Lineage, v.Restore, v.Settings.Level, v.Settings.SinglePerson}
	for i := range v.Shards {
		parts = append(parts, v.Shards[i].Generation)
	}
	text, _ := json.Marshal(parts) // cannot fail: the directory's snapshots encode the same values
	return sha256.Sum256(text)
}

var (
	errViewOutdated = cloakroom.Because(cloakroom.ErrUnavailable, "this node has missed changes since its disk failed: take the backup at another node")
	errNoFreshCopy  = cloakroom.Because(cloakroom.ErrUnavailable, "this node's disk has failed, and the other nodes may have newer data on theirs: start them, and take the backup again")
)

// openFromMemory opens s at the voter with the highest applied index. A majority must answer, so that one of their
// logs shows how far the group got. The snapshot can lack the last writes only if their leader has stopped since.
func (m *Transfers) openFromMemory(ctx context.Context, s *Snapshot) (*Snapshot, error) {
	view, req := m.local.Directory(), memoryRequest{Group: directory.GroupID(s.req.Group)}
	info, _ := view.Group(req.Group)
	var applied, last uint64
	answers := 0
	for _, r := range info.Replicas {
		soon, cancel := context.WithTimeout(ctx, local.ProbeTimeout)
		reply, err := m.memory.Ask(soon, r.Node, req)
		cancel()
		if reply.Epoch > view.Epoch && reply.Digest != backupDigest(view) {
			return nil, errViewOutdated
		}
		if err != nil || r.State != directory.Voter {
			continue
		}
		answers, last = answers+1, max(last, reply.Last)
		if reply.Applied >= applied {
			applied, s.node = reply.Applied, r.Node
		}
	}
	if answers <= view.Voters(req.Group)/2 || applied+network.MaxLag < last {
		return nil, errNoFreshCopy
	}
	req.Transfer = s.req.Transfer
	if _, err := m.memory.Ask(ctx, s.node, req); err != nil {
		return nil, err
	}
	if err := s.fetch(ctx); err != nil {
		return nil, err
	}
	s.Size = s.reply.Size
	return s, nil
}
