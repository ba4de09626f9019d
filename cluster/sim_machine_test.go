package cluster

import (
	"bytes"
	"errors"
	"io"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"cloakroom"
	"cloakroom/cluster/command"
)

// simCanary is part of every deposited record. It must never appear unencrypted on the network or in a log.
const simCanary = "canary: Wilhelmina Featherstonehaugh"

// simMachine is a shard's state machine, with hooks to observe it and to inject faults.
type simMachine struct {
	stateMachine
	incarnation *simIncarnation
	shard       cloakroom.ShardID
	fail        atomic.Bool  // the next entry fails for lack of memory
	slow        atomic.Int64 // how long an entry takes, nanoseconds
	held        simUntil     // entries wait
	dazed       simUntil     // reads block after they have copied their records
}

// simUntil blocks its callers until a given moment.
type simUntil struct{ at atomic.Pointer[time.Time] }

// stay blocks callers for d from now on; 0 releases them.
func (u *simUntil) stay(d time.Duration) {
	end := time.Now().Add(d)
	u.at.Store(&end)
}

// wait returns once the moment has passed, even if it is postponed meanwhile.
func (u *simUntil) wait() {
	for end := u.at.Load(); end != nil && time.Now().Before(*end); end = u.at.Load() {
		<-time.After(min(time.Until(*end), 50*time.Millisecond))
	}
}

// Apply implements [Machine].
func (m *simMachine) Apply(index uint64, batch []byte, results []command.Result) ([]command.Result, error) {
	if d := m.slow.Load(); d > 0 {
		<-time.After(time.Duration(d))
	}
	m.held.wait()
	if m.fail.Load() {
		return results, errors.New("no memory left")
	}
	m.incarnation.world.truth.once(m.shard, index, batch)
	results, err := m.stateMachine.Apply(index, batch, results)
	if err != nil {
		return results, err
	}
	m.note()
	if w := m.incarnation.world; w.owners != nil {
		w.owners.note(w.truth, m.shard, index, batch, results)
	}
	return results, nil
}

// Read implements [Machine].
func (m *simMachine) Read(tokens []cloakroom.RecordToken, spans []command.Span, dst *command.Records) {
	m.stateMachine.Read(tokens, spans, dst)
	m.dazed.wait()
}

// Restore implements [Machine].
func (m *simMachine) Restore(r io.Reader) error {
	err := m.stateMachine.Restore(r)
	if err == nil {
		m.note()
	}
	return err
}

// note compares this replica's state hash with those of the other replicas.
func (m *simMachine) note() {
	stats := m.Stats()
	m.incarnation.world.truth.applied(m.incarnation, m.shard, stats.Applied, stats.Hash)
}

// simSealed masks what is written to it, as a stand-in for the encryption of snapshots.
type simSealed struct{ w io.Writer }

func (s simSealed) Write(p []byte) (int, error) {
	masked := make([]byte, len(p))
	for i, b := range p {
		masked[i] = b ^ 0xa5
	}
	return s.w.Write(masked)
}

func (s simSealed) Close() error { return nil }

// simOpened removes the mask of simSealed.
type simOpened struct{ r io.Reader }

func (s simOpened) Read(p []byte) (int, error) {
	n, err := s.r.Read(p)
	for i := range p[:n] {
		p[i] ^= 0xa5
	}
	return n, err
}

// simLogs allocates log memory, and searches it for simCanary when it is freed.
type simLogs struct {
	truth *simInvariants
	mu    sync.Mutex
	out   map[*byte][]byte
}

func (l *simLogs) take(n int) ([]byte, error) {
	mem := make([]byte, n)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.out[&mem[0]] = mem
	return mem, nil
}

func (l *simLogs) give(mem []byte) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.out, &mem[0])
	l.look(mem)
}

// lookAll searches all log memory that is still allocated.
func (l *simLogs) lookAll() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, mem := range l.out {
		l.look(mem)
	}
}

func (l *simLogs) look(mem []byte) {
	if bytes.Contains(mem, []byte(simCanary)) {
		l.truth.violated("a log holds plaintext")
	}
}

// simLog keeps the newest log lines of all nodes, with the bubble's time.
type simLog struct {
	truth *simInvariants
	mu    sync.Mutex
	lines [][]byte
}

const simLogLines = 400

func newSimLog(truth *simInvariants) *simLog { return &simLog{truth: truth} }

// logger returns the logger of a node's incarnation.
func (l *simLog) logger(node string) *slog.Logger {
	return slog.New(slog.NewTextHandler(l, &slog.HandlerOptions{ReplaceAttr: func(_ []string, a slog.Attr) slog.Attr {
		if a.Key == slog.TimeKey && a.Value.Kind() == slog.KindTime {
			a.Value = slog.StringValue(a.Value.Time().Format("04:05.000"))
		}
		return a
	}})).With("at", node)
}

// Write implements [io.Writer].
func (l *simLog) Write(line []byte) (int, error) {
	if bytes.Contains(line, []byte(simCanary)) {
		l.truth.violated("a log line holds plaintext")
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.lines) == simLogLines {
		l.lines = l.lines[1:]
	}
	l.lines = append(l.lines, bytes.Clone(line))
	return len(line), nil
}

func (l *simLog) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return string(bytes.Join(l.lines, nil))
}
