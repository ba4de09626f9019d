// Package stream serves the streams of events that tell a client's cache which people have changed.
//
// The replicas of a node report to a [Feed], and [Feed.Poll] fetches the changes of the other shards.
// [Server.Open] subscribes a caller to the feed.
package stream

import (
	"context"
	"log/slog"
	"time"

	"cloakroom"
	"cloakroom/cluster"
	"cloakroom/internal/actions"
	"cloakroom/internal/problem"
	"cloakroom/internal/wait"
	"cloakroom/node/internal/access"
	"cloakroom/node/internal/api"
	"cloakroom/node/internal/events"
	"cloakroom/node/internal/gate"
	"cloakroom/node/internal/policy"
	"cloakroom/node/internal/subjects/internal/opaque"
	"cloakroom/node/record"
	"cloakroom/securemem"
)

const (
	// eventPollInterval is how often a stream looks for changes. A change that was applied on this node is
	// sent within half a second, or a second at most.
	eventPollInterval = 500 * time.Millisecond
	// eventHeartbeat is the longest time between two events of a stream.
	eventHeartbeat = time.Second
	// eventBatch bounds the pseudonyms in one event.
	eventBatch = 256
	// eventAuditTimeout bounds the writing of a stream's last audit entry.
	eventAuditTimeout = 5 * time.Second
)

// Server opens streams of events. It is safe for concurrent use.
type Server struct {
	Cluster *cluster.Cluster
	Records *record.Codec
	Access  *access.Control
	Gate    *gate.Gate
	Opaque  opaque.Codec
	Feed    *Feed
	Pool    *securemem.Pool
	Alone   bool // the node has no cluster port, so its reads are never stale
	Logger  *slog.Logger
	Now     func() time.Time
	Uptime  func() time.Duration
}

// stream is one subscription. Only the goroutine of its connection uses it.
type stream struct {
	server      *Server
	caller      *access.Caller
	entry       gate.Entry
	fingerprint fingerprint
	sub         *events.Subscription
	begun       time.Duration // when the stream began, by the node's clock
	lastSent    time.Duration

	helloSent bool
	gap       bool // a reset is due
	more      bool // the next event can be sent without waiting
	sent      int
	failed    error // why the server ended the stream, if it did

	batch  []events.Change
	marks  []uint64
	cursor []byte // encrypted
}

// Open opens a stream of changes in the domains of the caller's grant.
func (s *Server) Open(ctx context.Context, req *api.Request, cursor []byte) (api.EventStream, error) {
	c := req.Caller
	entry := req.NewEntry(string(actions.Events))
	if err := s.Access.AuthorizeAction(&entry, c, actions.Events); err != nil {
		return nil, err
	}
	e := &stream{
		server: s, caller: c, entry: entry, fingerprint: fingerprintOf(c), begun: s.Uptime(),
		more: true, batch: make([]events.Change, eventBatch),
	}
	marks, err := s.resumeAt(e, cursor)
	if err != nil {
		return nil, s.Access.Refuse(entry, err)
	}
	if err := s.Gate.Intent(ctx, &e.entry); err != nil {
		return nil, err
	}
	resumed := false
	e.sub, resumed = s.Feed.rings.Subscribe(len(c.Rules.View.Shards), marks)
	e.gap = !resumed
	return e, nil
}

// resumeAt returns the log index of each shard from an encrypted cursor. It returns nil if the subscriber
// must start over: the cursor is empty, predates a restore, or was issued under another grant or schema.
func (s *Server) resumeAt(events *stream, encrypted []byte) ([]uint64, error) {
	if len(encrypted) == 0 {
		return nil, nil
	}
	c, err := decryptCursor(s.Opaque, encrypted)
	if err != nil {
		return nil, err
	}
	if c.fingerprint != events.fingerprint || len(c.marks) != len(events.caller.Rules.View.Shards) {
		return nil, nil
	}
	marks := make([]uint64, len(c.marks))
	for i, m := range c.marks {
		if m.generation != s.Cluster.Generation(cloakroom.ShardID(i)) {
			return nil, nil
		}
		marks[i] = m.index
	}
	return marks, nil
}

// Next implements api.EventStream.
func (e *stream) Next(ctx context.Context, reply *api.EventReply) error {
	if !e.helloSent {
		e.helloSent = true
		reply.Hello(e.server.leaseTime())
		return nil
	}
	for {
		if err := e.pause(ctx); err != nil {
			return err
		}
		emitted, err := false, e.recheck()
		if err == nil {
			emitted, err = e.emit(ctx, reply)
		}
		if ctx.Err() == nil {
			e.failed = err
		}
		if emitted || err != nil {
			return err
		}
	}
}

// pause waits for one poll interval, unless an event is already due.
func (e *stream) pause(ctx context.Context) error {
	if e.more || e.gap {
		return ctx.Err()
	}
	return wait.For(ctx, eventPollInterval)
}

// recheck returns an error if the caller was revoked or has lost the right to events. If the grant or the
// schema has changed, it schedules a reset.
func (e *stream) recheck() error {
	if rules := e.server.Access.Rules(); rules != e.caller.Rules {
		c, known := e.caller.Under(rules)
		if !known {
			return cloakroom.ErrUnauthenticated
		}
		e.caller = c
		if now := fingerprintOf(c); now != e.fingerprint {
			e.fingerprint, e.gap = now, true
			e.sub.Skip()
		}
	}
	_, err := e.caller.Authorize(&e.entry, &policy.Request{Action: actions.Events}, e.server.Now().Unix())
	if err == nil {
		err = e.server.Access.CheckView(e.caller.Rules, 0)
	}
	return err
}

// emit writes the next event to reply. It returns false if no event is due.
func (e *stream) emit(ctx context.Context, reply *api.EventReply) (emitted bool, err error) {
	now := e.server.Uptime()
	// Take the time up to which the feed is complete before reading the changes. In the other order, an
	// erasure between the two steps would count as delivered.
	at, complete := e.server.Feed.rings.Complete(len(e.caller.Rules.View.Shards), now)
	at -= e.begun
	complete = complete && at >= 0
	n, ok := 0, true
	if !e.gap {
		n, e.more, ok = e.sub.Read(e.batch, e.caller.Grant.Domains.Has)
	}
	switch {
	case e.gap || !ok:
		e.gap, e.more = false, true
		reply.Reset(e.encryptedCursor())
		now = 0 // so that a heartbeat follows the reset immediately
	case n > 0:
		if e.more || !complete {
			at = -1
		}
		err = e.write(ctx, reply, e.batch[:n], at)
	case now-e.lastSent < eventHeartbeat && e.lastSent > 0:
		return false, nil
	case complete:
		reply.Alive(at)
	default:
		reply.Quiet()
	}
	e.lastSent = now
	return true, err
}

// write writes an event with the changed pseudonyms. They appear in guarded memory only.
func (e *stream) write(ctx context.Context, reply *api.EventReply, changes []events.Change, at time.Duration) (err error) {
	ctx, cancel := context.WithTimeout(ctx, eventPoolTimeout)
	defer cancel()
	if err := reply.Begin(ctx, e.server.Pool, e.encryptedCursor(), len(changes)); err != nil {
		return err
	}
	e.sent += len(changes)
	securemem.Do(func() { err = e.server.writeChanges(reply, changes) })
	reply.End(at)
	return err
}

// eventPoolTimeout is how long a stream waits for guarded memory.
const eventPoolTimeout = 10 * time.Second

// writeChanges writes the pseudonyms of changes to reply: first the erased ones, then the changed ones.
func (s *Server) writeChanges(reply *api.EventReply, changes []events.Change) error {
	for i := range changes {
		if changes[i].Kind == events.Changed {
			continue
		}
		id, err := s.Records.IDOf(cloakroom.SubjectField, changes[i].Token)
		if err != nil {
			return err
		}
		reply.Erased(id)
	}
	for i := range changes {
		if changes[i].Kind != events.Changed {
			continue
		}
		id, err := s.Records.IDOf(cloakroom.SubjectField, changes[i].Token)
		if err != nil {
			return err
		}
		reply.Changed(id)
	}
	return nil
}

// encryptedCursor returns the encrypted cursor of the stream's current position.
func (e *stream) encryptedCursor() []byte {
	e.marks = e.sub.Marks(e.marks[:0])
	c := cursor{fingerprint: e.fingerprint, marks: make([]mark, len(e.marks))}
	for i, index := range e.marks {
		c.marks[i] = mark{e.server.Cluster.Generation(cloakroom.ShardID(i)), index}
	}
	e.cursor = encryptCursor(e.server.Opaque, e.cursor[:0], &c)
	return e.cursor
}

// Close implements api.EventStream. It audits how many changes were sent, and why the stream ended.
func (e *stream) Close() {
	e.sub.Close()
	ctx, cancel := context.WithTimeout(context.Background(), eventAuditTimeout)
	defer cancel()
	e.entry.Found = e.sent
	if err := e.server.Gate.Write(ctx, &e.entry, problem.Outcome(e.failed)); err != nil {
		e.server.Logger.Warn("the end of a stream could not be recorded", "error", err)
	}
}

// leaseTime returns how stale a resolve can be on any node. It is 0 for a node without a cluster port.
func (s *Server) leaseTime() time.Duration {
	if s.Alone {
		return 0
	}
	return time.Duration(s.Cluster.Directory().Settings.LeaseMillis) * time.Millisecond
}
