// Package replica runs one member of a Raft group, on top of hashicorp/raft. It proposes entries, applies
// committed ones to the caller's [Machine], and keeps the log within a byte budget.
//
// [New] starts a replica. The first one of a group sets [Config.Bootstrap] and elects itself. The others
// wait until the leader calls [Replica.AddNonvoter] for them, and [Replica.Promote] once they have
// caught up. To write, the leader calls [Replica.AwaitSpace] and then [Replica.Apply]. [Replica.Lead] and
// [Replica.Changed] report leadership. [Replica.Close] stops the replica.
//
// With a [Store] the log, term, vote and snapshots are on disk, and New continues from them. Without
// one the log is in memory from [Config.MapLog], and a restarted replica needs a new [Identity].
// Entries are opaque here: the caller encrypts them, so the log holds only ciphertext.
//
// If its store or its machine fails, a replica parks itself: it stops serving permanently, while the
// process and its other groups continue. See [Replica.InService] and [Replica.Parked].
//
// A Replica is safe for concurrent use. Only this package and wal import raft. DESIGN.md explains why
// raft's own stores are not used.
package replica

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"cloakroom/cluster/internal/notify"
)

// Machine is the state machine of a replica. The replica never calls two of its methods concurrently.
type Machine interface {
	// Apply applies one entry and must not retain data. An error means that this copy cannot continue,
	// for example because memory ran out halfway. The outcome of the entry itself, including a
	// refusal, belongs in the result.
	Apply(index uint64, data []byte) (any, error)
	// Snapshot returns an immutable view of the current state. It must return quickly.
	Snapshot() (View, error)
	// Restore replaces the state with one that a View wrote.
	Restore(r io.Reader) error
}

// View is an immutable copy of a machine's state, valid until Release. Writing it twice must produce
// the same bytes.
type View interface {
	WriteTo(w io.Writer) (int64, error)
	Release()
}

// Identity names a replica, or more exactly its log. A replica that has lost its log must get a new ID
// and a new address.
type Identity struct {
	ID   string // Raft server ID
	Addr string // virtual address, never reused either
}

// Config configures a [Replica].
type Config struct {
	Group      string // the group's name in log lines: "directory", "shard 3"
	Generation uint32 // starts at 1, and grows whenever the group starts over
	Identity   Identity
	// Bootstrap makes the replica bootstrap a new group with itself as the only voter. Otherwise the
	// replica waits until a leader has added it and sends it the log.
	Bootstrap bool
	// Seed, if not 0, is the index of a state that Machine already holds. Without a store, the replica bootstraps its
	// group from that state. A store must have the same state as its newest snapshot, for example from [WriteSeed].
	Seed    uint64
	Stream  Stream // connects to the other replicas; Close closes it. May be nil with Bootstrap, for a group of one
	Machine Machine

	// SealSnapshot returns a writer that encrypts a snapshot into w; the replica closes it at the end.
	// OpenSnapshot returns a reader that decrypts one. An error from that reader parks the replica.
	// Set both, or neither for no encryption.
	SealSnapshot func(w io.Writer, at SnapshotInfo) (io.WriteCloser, error)
	OpenSnapshot func(r io.Reader, at SnapshotInfo) (io.Reader, error)
	// SnapshotSize returns how many bytes SealSnapshot writes for a payload of the given length. By
	// default the snapshot is encrypted a second time, only to count its bytes.
	SnapshotSize func(payload int64) int64

	MapLog    func(n int) ([]byte, error) // off-heap memory for a log without a store; n is a multiple of 4 KiB
	UnmapLog  func(mem []byte)
	LogBudget int // bytes of log, in memory or on disk, but see GrowLog; default 64 MiB, at least 64 KiB

	// Store keeps log, term, vote and snapshots on disk. If it is nil, nothing survives the process.
	// The replica continues from the store's contents, and Bootstrap has an effect only if the store is
	// empty. SealSnapshot and OpenSnapshot also apply to the snapshots on disk.
	Store Store
	// StateSize returns roughly how many bytes the machine holds. A log on disk may grow in proportion
	// to it. It is called for each entry, concurrently with Machine.Apply. The default is the size of
	// the newest snapshot.
	StateSize func() int64
	// GrowLog lets a log on disk exceed LogBudget, in proportion to StateSize.
	GrowLog bool
	// SnapshotSlots is a semaphore that replicas can share. Its capacity limits how many of them write a
	// snapshot to disk at the same time. nil means no limit.
	SnapshotSlots chan struct{}

	// SyncTime returns how long an fsync now takes on the node of the replica with that ID, or 0 if that is unknown or
	// the disk has failed. It may briefly wait for another node, but not for this one. By default it returns 0.
	SyncTime func(id string) time.Duration

	// Uptime is a monotonic clock. Without it, no write of a follower counts as hung.
	Uptime func() time.Duration

	// Now lets replicas do their periodic work at the same moments. It changes no timeout, and may be nil.
	Now func() time.Time

	Logger *slog.Logger // default: none

	// Intercept may wrap or replace steps of the replica, before raft starts. The tests of other packages
	// inject faults with it. It may be nil.
	Intercept func(*Steps)

	// beforeRaft and wrapLog let this package's tests change the replica and its stores.
	beforeRaft func(*Replica, *raft.Config, raft.LogStore, raft.StableStore) error
	wrapLog    func(raft.LogStore) raft.LogStore
}

const (
	defaultLogBudget = 64 << 20
	minLogBudget     = 64 << 10
)

// check fills in defaults and reports all invalid settings.
func (c *Config) check() error {
	if c.LogBudget == 0 {
		c.LogBudget = defaultLogBudget
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	if c.Uptime == nil {
		c.Uptime = func() time.Duration { return 0 }
	}
	if c.SyncTime == nil {
		c.SyncTime = func(string) time.Duration { return 0 }
	}
	var faults []error
	fault := func(bad bool, text string) {
		if bad {
			faults = append(faults, errors.New("replica: "+text))
		}
	}
	fault(c.Identity.ID == "" || c.Identity.Addr == "", "Identity is incomplete")
	fault(c.Generation == 0, "Generation is 0")
	fault(c.Machine == nil, "Machine is missing")
	fault(c.MapLog == nil || c.UnmapLog == nil, "MapLog and UnmapLog are needed")
	fault(c.LogBudget < minLogBudget, fmt.Sprintf("LogBudget is under %d bytes", minLogBudget))
	fault(c.Stream == nil && !c.Bootstrap, "Stream is missing: only a founder can be alone")
	fault((c.SealSnapshot == nil) != (c.OpenSnapshot == nil), "SealSnapshot and OpenSnapshot go together")
	return errors.Join(faults...)
}

// Replica is one copy of one group.
type Replica struct {
	cfg        Config
	log        entryLog
	stable     raft.StableStore
	fsm        *fsm
	snaps      *snapshots
	members    *membership
	streams    *streams
	trans      *transport
	raft       *raft.Raft
	raftLog    *logSink
	steps      Steps
	gaps       gapDetector
	proposals  proposals
	bootstraps bool        // Config.Bootstrap is set and the stores were empty
	full       atomic.Bool // the disk is nearly full

	// inFlight holds a value while a request to raft is pending, and permanently once shutdownRaft has
	// taken it. raft never responds to requests that are pending when it shuts down.
	inFlight chan struct{}

	leadTerm atomic.Uint64   // the last term in which this replica led and applied an entry; 0: none
	refused  atomic.Bool     // raft's last response was that a leadership transfer is in progress
	probing  atomic.Bool     // watchTransfer has a probe in flight
	stuck    atomic.Int32    // consecutive probes that raft refused because of a leadership transfer
	changed  notify.Notifier // notified of the events that Changed lists
	snapshot notify.Notifier // notified after every attempt at a snapshot

	forgetting atomic.Bool // see Forget
	forgotten  atomic.Uint64
	forgetTick chan struct{} // capacity 1; tells compactLoop to take a step of Forget
	cutIndex   uint64        // owned by compactLoop: the last index in the files that Forget deletes

	compactions atomic.Uint64
	reloading   sync.Mutex // held while raft's settings are read, changed and written back

	parkOnce  sync.Once
	parked    atomic.Pointer[error]
	haltOnce  sync.Once
	started   chan struct{} // closed when start has returned
	halted    chan struct{} // closed by park and Close; stops compactLoop, leadershipLoop and watchdog
	raftDown  chan struct{} // closed once raft is shut down
	closeDone chan struct{} // closed at the end of Close
	// A second caller of shutdownRaft or Close waits on raftDown or closeDone. With a sync.Once,
	// synctest's clock could not advance during the wait.
	shuttingDown, closing atomic.Bool
	running               sync.WaitGroup // the loops, and goroutines that wait for raft or the disk
}

// New starts a replica. The only voter of a group starts its election immediately. New does not wait
// for the result; [Replica.AwaitLead] does.
func New(cfg Config) (*Replica, error) {
	if err := cfg.check(); err != nil {
		return nil, err
	}
	r := &Replica{
		cfg:        cfg,
		inFlight:   make(chan struct{}, 1),
		forgetTick: make(chan struct{}, 1),
		started:    make(chan struct{}),
		halted:     make(chan struct{}),
		raftDown:   make(chan struct{}),
		closeDone:  make(chan struct{}),
	}
	r.members = &membership{changed: r.changed.Notify}
	if cfg.Store != nil {
		r.log = newDiskLog(r)
	} else {
		r.log = newMemLog(cfg.MapLog, cfg.UnmapLog, cfg.LogBudget)
	}
	r.fsm = &fsm{
		applyMu:    newChanMutex(),
		machine:    cfg.Machine,
		park:       r.park,
		termAt:     r.log.term,
		stateSize:  cfg.StateSize,
		members:    r.members,
		proposals:  &r.proposals,
		persistent: cfg.Store != nil,
	}
	r.snaps = newSnapshots(&r.cfg, r.fsm)
	r.streams = newStreams(cfg.Identity.Addr, cfg.Stream)
	err := r.start()
	close(r.started)
	if err != nil {
		r.abandon()
		return nil, fmt.Errorf("start replica of %s: %w", cfg.Group, err)
	}
	r.watchDisk()
	r.running.Go(r.compactLoop)    // these end when the replica is halted,
	r.running.Go(r.leadershipLoop) // by Close or by park
	r.running.Go(r.watchdog)
	if r.bootstraps || r.alone() {
		r.running.Go(r.elect) // ends with raft's response
	}
	return r, nil
}

// start loads or bootstraps the stores, and starts raft on them.
func (r *Replica) start() (err error) {
	// NewRaft panics on a log it can't read.
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("raft panicked: %v", p)
		}
	}()
	logs, stable, err := r.stores()
	if err != nil {
		return err
	}
	r.stable = stable
	if r.cfg.wrapLog != nil {
		logs = r.cfg.wrapLog(logs)
	}
	guard := &guard{park: r.park}
	guardedLogs := &guardedLog{guard: guard, store: logs, members: r.members, gaps: &r.gaps, proposals: &r.proposals}
	guardedStable := &guardedStable{guard: guard, store: stable}
	logger, raftLog := raftLogger(r.cfg.Logger, r.cfg.Group)
	r.raftLog = raftLog
	r.trans = newTransport(r.streams, logger)
	r.trans.beforeVote = r.extendElectionTimeout
	r.trans.afterPreVote = r.allowForDisks
	r.trans.now = r.cfg.Now
	r.trans.steps = &r.steps
	if log, onDisk := r.log.(*diskLog); onDisk {
		r.fsm.read = log.readForMachine
		r.trans.read = log.readForFollower
	}
	r.trans.NetworkTransport.SetHeartbeatHandler(r.receiveHeartbeat)
	r.running.Go(r.receiveLoop) // ends when the streams are disconnected
	r.steps = r.newSteps()
	guardedLogs.before = r.steps.BeforeStore
	conf := settings(r.cfg.Identity.ID, logger)
	if r.bootstraps {
		founder := configuration([]Member{{Identity: r.cfg.Identity, Voter: true}})
		if err := bootstrap(guardedLogs, guardedStable, founder); err != nil {
			return err
		}
	}
	if err := r.adoptSeed(conf); err != nil {
		return err
	}
	if r.cfg.beforeRaft != nil {
		if err := r.cfg.beforeRaft(r, conf, guardedLogs, guardedStable); err != nil {
			return err
		}
	}
	if r.raft, err = raft.NewRaft(conf, r.fsm, guardedLogs, guardedStable, r.snaps, r.steps.transport); err != nil {
		return err
	}
	observer := raft.NewObserver(nil, false, func(*raft.Observation) bool {
		r.changed.Notify() // runs in raft's own goroutine; Notify does not block
		return false
	})
	r.raft.RegisterObserver(observer)
	r.gaps.raft.Store(r.raft)
	guard.live.Store(true)
	return nil
}

// stores returns raft's log store and stable store. It loads the log and the snapshot from disk, and
// decides whether the replica bootstraps its group.
func (r *Replica) stores() (raft.LogStore, raft.StableStore, error) {
	logs, onDisk := r.log.(*diskLog)
	if !onDisk {
		r.bootstraps = r.cfg.Bootstrap
		return r.log, newMemStable(), nil
	}
	if reason := r.cfg.Store.Retired(); reason != nil {
		return nil, nil, reason
	}
	if err := logs.load(); err != nil {
		return nil, nil, fmt.Errorf("load log: %w", err)
	}
	if err := r.snaps.load(); err != nil {
		return nil, nil, fmt.Errorf("load snapshot: %w", err)
	}
	last, _ := r.log.LastIndex()
	r.bootstraps = r.cfg.Bootstrap && last == 0 && r.snaps.latest == nil
	return logs, r.cfg.Store, nil
}

// abandon releases the resources of a replica that failed to start.
func (r *Replica) abandon() {
	r.halt()
	r.streams.disconnect()
	if r.trans != nil {
		r.trans.Close()
	}
	r.streams.Close()
	r.running.Wait()
	r.streams.serving.Wait()
	r.snaps.close()
	r.log.close()
}

// alone reports whether the replica is its group's one voter.
func (r *Replica) alone() bool {
	_, members := r.members.latest()
	return len(members) == 1 && members[0] == Member{Identity: r.cfg.Identity, Voter: true}
}

// elect starts the election of a group's only voter, without waiting for a timeout.
func (r *Replica) elect() {
	if err := r.trans.elect(r.cfg.Identity); err != nil && r.stopped() == nil {
		r.cfg.Logger.Warn("the first replica of a group waits for an election timeout before it leads", "group", r.cfg.Group, "error", err)
	}
}

// Close stops the replica, waits for all its goroutines, and frees the log's memory. An entry in flight
// gets one second to commit; after that its proposer gets an unknown outcome.
func (r *Replica) Close() error {
	if r.closing.Swap(true) {
		<-r.closeDone
		return nil
	}
	defer close(r.closeDone)
	r.stop()
	r.snaps.close()
	r.log.close()
	return nil
}

// stop stops raft and all goroutines, but leaves log and state intact.
func (r *Replica) stop() {
	r.halt()
	r.changed.Notify()
	r.snapshot.Notify()
	r.shutdownRaft()
	r.running.Wait()
	r.streams.serving.Wait()
}

// shutdownRaft shuts raft down once no request is pending, and waits until it has stopped. It closes the
// connections first, because raft waits for its goroutines and one of them may be reading a snapshot.
func (r *Replica) shutdownRaft() {
	if r.shuttingDown.Swap(true) {
		<-r.raftDown
		return
	}
	defer close(r.raftDown)
	r.drainRequests()
	r.raftLog.mute()
	r.streams.disconnect()
	defer r.trans.notices.close()
	if err := r.raft.Shutdown().Error(); err != nil {
		r.cfg.Logger.Warn("raft did not stop cleanly", "group", r.cfg.Group, "error", err)
	}
}
