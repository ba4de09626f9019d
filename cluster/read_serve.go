package cluster

import (
	"context"
	"errors"

	"cloakroom"
	"cloakroom/cluster/command"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/internal/groups"
	"cloakroom/cluster/internal/local"
	"cloakroom/cluster/internal/network"
	"cloakroom/cluster/wire"
)

// servedRead is the pooled scratch space for answering another node's read.
type servedRead struct {
	request wire.ReadRequest
	parts   []Part
	asked   []int // for each element of parts, its position in request.Parts
	records command.Records
	reply   wire.ReadReply
}

// maxPooledBytes is the largest record buffer that is returned to the pool.
const maxPooledBytes = 2 * wire.MaxReadBytes

// serveRead answers another node's read from the shards that this node leads or, at lease
// consistency, holds a lease for.
func (rd *reader) serveRead(ctx context.Context, body []byte) ([]byte, error) {
	s, _ := rd.servedReads.Get().(*servedRead)
	if s == nil {
		s = &servedRead{}
	}
	defer rd.putServedRead(s)
	if err := s.request.Decode(body); err != nil {
		return nil, err
	}
	s.init(rd)
	r := rd.reads.get()
	r.init(rd, rd.groups.Shards.Load(), s.request.Level, s.parts, &s.records)
	r.limit = wire.MaxReadBytes
	for i, at := range s.asked {
		p := &s.request.Parts[at]
		r.votes[i] = network.Vote{Replica: p.Replica, Term: p.Term}
	}
	if r.consistency == cloakroom.Lease {
		r.readLeased(r.pending)
	}
	r.readAsLeader(ctx, r.pending)
	r.fail(r.pending, local.ErrNotLeader)
	for i, at := range s.asked {
		s.answer(&s.reply.Parts[at], &s.parts[i], r.shards[i])
	}
	rd.reads.put(r)
	s.reply.Time = s.records.Time
	s.reply.Schema = s.records.Schema
	s.reply.Buf = s.records.Buf
	s.reply.Limit()
	return s.reply.Append(nil), nil
}

// init converts the request into Parts. It answers a part with an unknown group or generation
// immediately.
func (s *servedRead) init(shared *reader) {
	asked := s.request.Parts
	s.parts = s.parts[:0]
	s.asked = s.asked[:0]
	s.records.Reset()
	s.reply.Parts = resize(s.reply.Parts, len(asked))
	tokens := 0
	for i := range asked {
		tokens += len(asked[i].Tokens)
	}
	spans := s.records.Extend(tokens)
	for i := range asked {
		p := &asked[i]
		own := spans[:len(p.Tokens):len(p.Tokens)]
		spans = spans[len(p.Tokens):]
		shard, err := shared.groups.ShardOf(directory.GroupID(p.Group), p.Generation)
		if err != nil {
			s.reply.Parts[i] = wire.ReadAnswer{Code: wire.CodeOf(err)}
			continue
		}
		part := Part{Shard: shard.ShardID, Index: p.Index, Generation: p.Generation, Tokens: p.Tokens, Spans: own}
		s.parts = append(s.parts, part)
		s.asked = append(s.asked, i)
	}
}

// answer fills one part of the reply.
func (s *servedRead) answer(to *wire.ReadAnswer, p *Part, shard *groups.Shard) {
	switch {
	case p.Err == nil:
		*to = wire.ReadAnswer{Code: wire.OK, Spans: p.Spans}
	case errors.Is(p.Err, local.ErrNotLeader):
		*to = wire.ReadAnswer{Code: wire.NotLeader, Hint: shard.LeaderHint()}
	default:
		*to = wire.ReadAnswer{Code: wire.CodeOf(p.Err)}
	}
}

// putServedRead returns s to the pool, unless its buffer is too large.
func (rd *reader) putServedRead(s *servedRead) {
	if cap(s.records.Buf) <= maxPooledBytes {
		rd.servedReads.Put(s)
	}
}
