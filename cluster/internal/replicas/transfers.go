package replicas

import (
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"math"
	"slices"
	"sync"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/internal/confirm"
	"cloakroom/cluster/internal/groups"
	"cloakroom/cluster/internal/local"
	"cloakroom/cluster/internal/network"
	"cloakroom/cluster/wire"
)

const (
	maxTransfers = 8 // transfers that wait for their next call on one node
	// idleTicks is how long a transfer waits for its next call. Meanwhile its snapshot keeps erased records in memory.
	idleTicks = 150
	// leaderTimeout limits the search for a leader, and one call for a later piece.
	leaderTimeout = 4 * local.StepTimeout
)

// Transfers sends and receives the snapshots for backups on one node.
type Transfers struct {
	local  *local.Node
	groups *groups.Table
	net    *network.Network
	memory *network.Question[memoryRequest, memoryReply]

	mu      sync.Mutex
	waiting map[uint64]*transfer // a call removes its transfer while it reads; nil after Close
}

// transfer is a snapshot that this node is sending.
type transfer struct {
	stream       io.ReadCloser
	unpin        func()
	size, offset int64
	usedAt       int64 // the tick of the last call for it
}

func (t *transfer) close() {
	t.stream.Close() // cannot lose data: it only releases the snapshot
	t.unpin()
}

// Serve answers another node's request for a piece.
func (m *Transfers) Serve(ctx context.Context, body []byte) ([]byte, error) {
	var req wire.BackupRequest
	if err := req.Decode(body); err != nil {
		return nil, err
	}
	reply, err := m.piece(ctx, &req, nil)
	reply.Code = wire.CodeOf(err)
	return reply.Append(nil), nil
}

// piece reads the requested piece. Any other offset than the next one ends the transfer. The piece is in buf, if it fits.
func (m *Transfers) piece(ctx context.Context, req *wire.BackupRequest, buf []byte) (reply wire.BackupReply, err error) {
	t := m.take(req.Transfer)
	if t != nil && t.offset != req.Offset {
		t.close()
		t = nil
	}
	switch {
	case t == nil && req.Offset != 0:
		return reply, cloakroom.ErrUnavailable
	case t == nil:
		if t, err = m.begin(ctx, directory.GroupID(req.Group)); err != nil {
			return reply, err
		}
	}
	size := int(min(t.size-t.offset, wire.MaxBackupPiece))
	data := slices.Grow(buf[:0], size)[:size]
	_, err = io.ReadFull(t.stream, data)
	t.offset += int64(len(data))
	if err == nil && t.offset < t.size {
		err = m.keep(req.Transfer, t)
	}
	if err != nil || t.offset == t.size {
		t.close()
	}
	if err != nil {
		return reply, err
	}
	return wire.BackupReply{Size: t.size, Epoch: m.local.Directory().Epoch, Data: data}, nil
}

// begin takes a snapshot that has every acknowledged write: this node leads the group, and a majority
// confirms that no newer leader has been elected.
func (m *Transfers) begin(ctx context.Context, id directory.GroupID) (*transfer, error) {
	g := m.groups.Group(id)
	if g == nil {
		return nil, local.ErrNotLeader
	}
	member, term := g.Lead()
	confirmed := []bool{false}
	if member != nil {
		m.net.Monitor.Confirm(ctx, []confirm.Want{{Group: uint32(id), Term: term}}, confirmed)
	}
	return m.snapshotOf(member, func() bool { return confirmed[0] && g.StillLeads(member, term) })
}

// snapshotOf takes a snapshot of a local replica if valid returns true. It calls valid with Table.MembersMu held.
func (m *Transfers) snapshotOf(member *groups.Member, valid func() bool) (*transfer, error) {
	t := &transfer{unpin: func() {}}
	m.groups.MembersMu.RLock()
	usable := valid()
	if usable {
		if state, ok := member.Machine.(interface{ Pin() func() }); ok {
			t.unpin = state.Pin() // the replica may stop while the snapshot is read
		}
	}
	m.groups.MembersMu.RUnlock()
	if !usable {
		return nil, local.ErrNotLeader
	}
	var err error
	if t.stream, t.size, err = member.Replica.OpenSnapshot(); err != nil {
		t.unpin()
		return nil, fmt.Errorf("%w: %w", local.ErrNotLeader, err)
	}
	return t, nil
}

func (m *Transfers) take(id uint64) *transfer {
	m.mu.Lock()
	defer m.mu.Unlock()
	t := m.waiting[id]
	delete(m.waiting, id)
	return t
}

func (m *Transfers) keep(id uint64, t *transfer) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	switch {
	case m.waiting == nil:
		return local.ErrClosing
	case len(m.waiting) >= maxTransfers || m.waiting[id] != nil:
		return cloakroom.ErrOverloaded
	}
	t.usedAt, m.waiting[id] = m.local.Ticks(), t
	return nil
}

// Expire ends the transfers whose readers have stalled. Call it at every tick.
func (m *Transfers) Expire() { m.end(m.local.Ticks()-idleTicks, false) }

// Close ends all transfers, and refuses new ones.
func (m *Transfers) Close() { m.end(math.MaxInt64, true) }

func (m *Transfers) end(usedBefore int64, final bool) {
	var ended []*transfer
	m.mu.Lock()
	for id, t := range m.waiting {
		if t.usedAt < usedBefore {
			ended = append(ended, t)
			delete(m.waiting, id)
		}
	}
	if final {
		m.waiting = nil
	}
	m.mu.Unlock()
	for _, t := range ended {
		t.close()
	}
}

// Snapshot reads the encrypted snapshot of a group from its leader. It is not safe for concurrent use.
type Snapshot struct {
	Size int64

	manager *Transfers
	ctx     context.Context
	node    string // the node that sends it
	req     wire.BackupRequest
	reply   wire.BackupReply // Data is the unread rest of the last piece
	buf     []byte           // reused for the pieces of a local replica
}

// Open takes a snapshot of a group with every write that was acknowledged before. When it returns, this node's view is at least
// as new as the leader's was. The caller must close the snapshot. If this node's disk has failed, the snapshot may lack the last
// writes; see openFromMemory.
func (m *Transfers) Open(ctx context.Context, id directory.GroupID) (*Snapshot, error) {
	g := m.groups.Group(id)
	if g == nil {
		return nil, cloakroom.ErrStarting
	}
	var random [8]byte
	if _, err := io.ReadFull(m.local.Config.Rand, random[:]); err != nil {
		return nil, err
	}
	s := &Snapshot{manager: m, ctx: ctx, req: wire.BackupRequest{Group: uint32(id), Transfer: binary.BigEndian.Uint64(random[:])}}
	ctx, cancel := context.WithTimeout(ctx, leaderTimeout)
	defer cancel()
	if m.groups.DiskFault() != nil {
		return m.openFromMemory(ctx, s)
	}
	if err := m.net.Router.SendToLeader(ctx, g, firstPiece{s}); err != nil {
		return nil, err
	}
	s.Size = s.reply.Size
	if err := m.local.AwaitEpoch(ctx, s.reply.Epoch); err != nil {
		s.Close()
		return nil, err
	}
	return s, nil
}

// firstPiece implements network.LeaderRequest.
type firstPiece struct{ *Snapshot }

func (f firstPiece) RunLocal(ctx context.Context) error {
	f.node = f.manager.local.Name
	return f.fetch(ctx)
}

func (f firstPiece) RunRemote(ctx context.Context, node string) (hint string, err error) {
	ctx, cancel := context.WithTimeout(ctx, local.StepTimeout)
	defer cancel()
	f.node = node
	if err := f.fetch(ctx); err != nil {
		return "", fmt.Errorf("%w: %w", local.ErrNotLeader, err) // the call changes nothing, so another node may be asked
	}
	return "", nil
}

// fetch gets the next piece.
func (s *Snapshot) fetch(ctx context.Context) (err error) {
	if s.node == s.manager.local.Name {
		s.reply, err = s.manager.piece(ctx, &s.req, s.buf)
		s.buf = s.reply.Data
	} else if err = s.manager.net.Invoke(ctx, s.node, wire.Backup, s.req.Append(nil), &s.reply); err == nil {
		err = s.reply.Code.Err()
	}
	if err != nil {
		s.reply.Data = nil
	}
	s.req.Offset += int64(len(s.reply.Data))
	return err
}

// Read implements io.Reader.
func (s *Snapshot) Read(p []byte) (int, error) {
	if len(s.reply.Data) == 0 {
		if s.req.Offset >= s.Size {
			return 0, io.EOF
		}
		ctx, cancel := context.WithTimeout(s.ctx, leaderTimeout)
		defer cancel()
		if err := s.fetch(ctx); err != nil {
			return 0, fmt.Errorf("%s has stopped sending: %w", s.node, err)
		}
	}
	n := copy(p, s.reply.Data)
	s.reply.Data = s.reply.Data[n:]
	return n, nil
}

// Close ends an unfinished transfer. If the leader cannot be told, the transfer expires there.
func (s *Snapshot) Close() {
	if s.req.Offset < s.Size {
		ctx, cancel := context.WithTimeout(s.manager.local.Ctx, local.ProbeTimeout)
		defer cancel()
		s.req.Offset = math.MaxInt64
		s.fetch(ctx) // the invalid offset makes the sender end the transfer, so an error is expected
	}
}
