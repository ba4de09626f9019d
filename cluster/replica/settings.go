package replica

import (
	"context"
	"io"
	"log/slog"
	"math"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

const (
	// electionTimeout is how long a follower waits for its leader before it starts an election, and how
	// long a leader continues without responses from a quorum. A dead leader is replaced once both
	// followers have noticed. In 400 runs that took 0.93 s at the median and 1.8 s at worst;
	// with 500 ms it took 1.05 s and 2 s.
	electionTimeout = 450 * time.Millisecond
	// leaderElectionTimeout replaces electionTimeout on a leader, which waits that long for a leadership transfer.
	leaderElectionTimeout = time.Second
	// diskElectionTimeout is how long a candidate with a store waits for votes once a round has timed out.
	// raft randomizes the wait up to twice this value. An election on disk takes eight fsyncs in sequence.
	diskElectionTimeout = 2 * time.Second
)

// settings returns raft's configuration. DESIGN.md explains the timeouts.
func settings(id string, logger hclog.Logger) *raft.Config {
	return &raft.Config{
		ProtocolVersion:    raft.ProtocolVersionMax,
		LocalID:            raft.ServerID(id),
		HeartbeatTimeout:   electionTimeout,
		ElectionTimeout:    electionTimeout,
		LeaderLeaseTimeout: electionTimeout,
		// This is how late the followers of an idle group learn of a commit without Announce or ProposeNoop,
		// and how soon a failed replication is retried.
		CommitTimeout: 500 * time.Millisecond,
		// Each entry is already a batch, so a few are enough: at most 8 MiB must be sent within
		// rpcTimeout. raft allocates a slice of this length for every commit.
		MaxAppendEntries: 32,
		// Callers form their own batches. A buffered channel could also hold an entry at shutdown,
		// which would never get a response.
		BatchApplyCh:     false,
		ShutdownOnRemove: false,
		// compactLoop triggers snapshots by the log's size in bytes, so raft's own triggers are off.
		// TrailingLogs is set before each snapshot.
		SnapshotThreshold: math.MaxUint64,
		SnapshotInterval:  24 * time.Hour,
		TrailingLogs:      0,
		NoLegacyTelemetry: true,
		Logger:            logger,
	}
}

// raftLogger passes raft's warnings and errors on to slog.
func raftLogger(to *slog.Logger, group string) (hclog.Logger, *logSink) {
	from := hclog.NewInterceptLogger(&hclog.LoggerOptions{
		Name: "raft", Level: hclog.Warn, Output: io.Discard})
	sink := &logSink{to: to.With("group", group), seen: make(map[string]bool)}
	from.RegisterSink(sink)
	return from, sink
}

// logSink passes hclog's records on to slog. raft reports an unreachable peer several times a second
// for every group, so each message is passed on at most once a minute.
type logSink struct {
	to *slog.Logger

	mu    sync.Mutex
	ticks int
	seen  map[string]bool // messages passed on in the current minute
	muted bool            // the replica is shutting down
}

// quietTicks is how many ticks, of one second each, pass before a message may be repeated.
const quietTicks = 60

// routine lists the messages that raft logs as errors although they occur in normal operation: a replica
// catches up, leadership moves, or a peer closes a connection or does not respond. That peer may have
// been stopped on purpose, and its own log says more. These messages are logged at debug level. So are
// raft's warnings, which concern the same events and elections, and need no action.
var routine = map[string]bool{
	"peer has newer term, stopping replication":                 true,
	"failed to get log":                                         true, // on a leader: the entry was compacted, so it sends a snapshot
	"failed to decode incoming command":                         true,
	"failed to flush response":                                  true,
	"failed to heartbeat to":                                    true,
	"failed to appendEntries to":                                true,
	"failed to pipeline appendEntries":                          true,
	"failed to start pipeline replication to":                   true,
	"failed to make requestVote RPC":                            true,
	"failed to send snapshot to":                                true,
	"target does not support pre-vote RPC, treating as granted": true,
}

// tick is called once a second.
func (s *logSink) tick() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.ticks++
	if s.ticks%quietTicks == 0 {
		clear(s.seen)
	}
}

// mute drops all further messages. Errors from here on come from closing our own connections.
func (s *logSink) mute() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.muted = true
}

// Accept implements hclog.SinkAdapter.
func (s *logSink) Accept(_ string, level hclog.Level, msg string, args ...any) {
	if level < hclog.Warn {
		return
	}
	at := slog.LevelDebug
	if level >= hclog.Error && !routine[msg] {
		at = slog.LevelError
	}
	if s.allow(msg) {
		s.to.Log(context.Background(), at, "raft: "+msg, args...)
	}
}

// allow reports whether msg should be passed on, and if so suppresses it for the rest of the minute.
func (s *logSink) allow(msg string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.muted || s.seen[msg] {
		return false
	}
	s.seen[msg] = true
	return true
}
