package cluster

import (
	"context"
	"errors"

	"cloakroom"
	"cloakroom/cluster/command"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/wire"
)

// serving is the working memory of answering a read of another node.
type serving struct {
	request wire.ReadRequest
	parts   []Part
	asked   []int // part → position in request.Parts
	records command.Records
	reply   wire.ReadReply
}

// maxKept bounds the memory for records that is kept for the next read.
const maxKept = 2 * wire.MaxReadBytes

// serveRead answers with the records of those groups that this node leads, or
// holds a lease of where that is enough.
func (rd *reader) serveRead(ctx context.Context, body []byte) ([]byte, error) {
	s, _ := rd.servings.Get().(*serving)
	if s == nil {
		s = &serving{}
	}
	defer rd.keepServing(s)
	if err := s.request.Decode(body); err != nil {
		return nil, err
	}
	s.begin(rd)
	r := rd.reads.get()
	r.begin(rd, rd.shards.Load(), s.request.Level, s.parts, &s.records)
	r.limit = wire.MaxReadBytes
	for i, at := range s.asked {
		p := &s.request.Parts[at]
		r.votes[i] = vote{p.Replica, p.Term}
	}
	if r.level == cloakroom.Lease {
		r.leased(r.open)
	}
	r.here(ctx, r.open)
	r.giveUp(r.open, errMoved)
	for i, at := range s.asked {
		s.answer(&s.reply.Parts[at], &s.parts[i], r.shards[i])
	}
	rd.reads.put(r)
	s.reply.Time, s.reply.Schema, s.reply.Buf = s.records.Time, s.records.Schema, s.records.Buf
	s.reply.Limit()
	return s.reply.Append(nil), nil
}

// begin lays the parts of a request out for a read. A group that is not here is answered
// immediately.
func (s *serving) begin(rd *reader) {
	asked := s.request.Parts
	s.parts, s.asked = s.parts[:0], s.asked[:0]
	s.records.Reset()
	s.reply.Parts = grown(s.reply.Parts, len(asked))
	tokens := 0
	for i := range asked {
		tokens += len(asked[i].Tokens)
	}
	spans := s.records.Extend(tokens)
	for i := range asked {
		p := &asked[i]
		mine := spans[:len(p.Tokens):len(p.Tokens)]
		spans = spans[len(p.Tokens):]
		shard, err := rd.shardOf(directory.GroupID(p.Group), p.Generation)
		if err != nil {
			s.reply.Parts[i] = wire.ReadAnswer{Code: wire.CodeOf(err)}
			continue
		}
		s.parts = append(s.parts, Part{Shard: shard.shard, Index: p.Index, Generation: p.Generation, Tokens: p.Tokens, Spans: mine})
		s.asked = append(s.asked, i)
	}
}

// answer fills one part of the reply.
func (s *serving) answer(to *wire.ReadAnswer, p *Part, shard *shard) {
	switch {
	case p.Err == nil:
		*to = wire.ReadAnswer{Code: wire.OK, Spans: p.Spans}
	case errors.Is(p.Err, errMoved):
		*to = wire.ReadAnswer{Code: wire.NotLeader, Hint: shard.leaderHint()}
	default:
		*to = wire.ReadAnswer{Code: wire.CodeOf(p.Err)}
	}
}

// keepServing keeps working memory for the next read.
func (rd *reader) keepServing(s *serving) {
	if cap(s.records.Buf) <= maxKept {
		rd.servings.Put(s)
	}
}
