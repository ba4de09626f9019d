// Package audittrail records which principal has read which person. It writes reads to this node's
// audit log, answers queries from the logs of all nodes, and raises an alarm when a canary (a decoy
// person) is read.
//
// A node calls [New] once it has its keys. It then runs [Trail.WriteCounts], [Trail.RaiseAlarms] and
// [Trail.ReportHeads] in the background, and calls [Trail.StartIndexing] and [Trail.StartCopying]. Requests call
// [Trail.Record] or [Trail.Write] before they answer. [Trail.Readers] and [Trail.List] query all nodes, and each
// node answers in [Trail.Serve].
//
// The package sees pseudonyms, but never a value. A [Trail] is safe for concurrent use.
package audittrail

import (
	"context"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"cloakroom"
	"cloakroom/cluster"
	"cloakroom/internal/problem"
	"cloakroom/internal/sysapi"
	"cloakroom/internal/wait"
	"cloakroom/node/audit"
	"cloakroom/node/record"
	"cloakroom/securemem/keyring"
)

// Config holds the dependencies of a Trail.
type Config struct {
	Cluster *cluster.Cluster
	Records *record.Codec
	Keys    *keyring.Keyring

	Node   string
	Log    *audit.Log
	File   string // the path of the log file; "" if there is none
	Logger *slog.Logger
	Now    func() time.Time
	Reads  *wait.Reads // indexing and long searches yield to them; may be nil

	// Free returns the free bytes of the disk that has a folder.
	Free func(dir string) (uint64, error)

	// OnlyInBackups returns the nodes with audit entries that only the backups have, as far as this node knows.
	OnlyInBackups func() []string

	RequestTime time.Duration // the deadline of a request
	Restarted   bool          // the node has run before, so a log in memory lacks entries
}

const (
	// maxSearches bounds the requests that one node handles at the same time.
	maxSearches = 2
	// maxLongSearches bounds the searches without a time limit. They are counted apart, so that nothing else waits for
	// them. On a machine with two cores, two of them would leave no core for reads.
	maxLongSearches = 1

	maxListJobs   = 4  // lists that a node merges for its callers
	maxSearchJobs = 64 // searches that a node keeps for all nodes
)

// maxSubjects bounds the people in one line, which then has 500 kB. Every batch deposit fits.
const maxSubjects = 20_000

// Trail is one node's part of the audit trail.
type Trail struct {
	cfg      Config
	ctx      context.Context
	searches chan struct{} // semaphore; holds one element for each running request
	watch    watch
	alarms   atomic.Uint64
	closed   atomic.Bool

	longSearches chan struct{} // like searches, for those without a time limit
	listJobs     *jobs[sysapi.Seen]
	searchJobs   *jobs[*response]
	scanned      atomic.Int64 // bytes that searchJobs have read

	collecting chan struct{} // holds an element while this node copies the log of another
	indexing   chan struct{} // holds an element while the index is kept up to date
	lastExport atomic.Value  // the exportPosition of the last piece, which shows whether a copy advances

	copying chan struct{}      // holds an element while the standby copy changes; taken before collecting
	sending chan struct{}      // holds an element while this node's own standby copy is kept up to date
	sendNow chan chan struct{} // starts a step of that copy; the element is closed at its end

	cluster *cluster.Cluster
	records *record.Codec
	keys    audit.Keys
	reads   *audit.Reads
	index   *audit.Index

	actorKeys audit.ActorKeys
	actors    *audit.Actors
	replaced  []audit.Replacement
}

// New returns the trail of an unsealed node. It uses the keys until Close. ctx ends the running searches.
func New(ctx context.Context, cfg Config) (*Trail, error) {
	t := &Trail{
		cfg:        cfg,
		ctx:        ctx,
		cluster:    cfg.Cluster,
		records:    cfg.Records,
		searches:   make(chan struct{}, maxSearches),
		collecting: make(chan struct{}, 1),
		indexing:   make(chan struct{}, 1),
		copying:    make(chan struct{}, 1),
		sending:    make(chan struct{}, 1),
		sendNow:    make(chan chan struct{}),
		watch:      watch{matches: map[reader]canarySet{}, blocked: map[string]uint64{}, found: map[alarm]bool{}},

		longSearches: make(chan struct{}, maxLongSearches),
		listJobs:     newJobs[sysapi.Seen](ctx, maxListJobs),
		searchJobs:   newJobs[*response](ctx, maxSearchJobs),
	}
	t.keys = func(year int, month time.Month) (audit.Cipher, error) { return cfg.Keys.AuditCipher(year, month) }
	t.actorKeys = func(year int, month time.Month) (audit.AEAD, error) { return cfg.Keys.ActorCipher(year, month) }
	for _, r := range cfg.Keys.Replacements() {
		t.replaced = append(t.replaced, audit.Replacement{At: r.At,
			Keys:      func(year int, month time.Month) (audit.Cipher, error) { return r.AuditCipher(year, month) },
			ActorKeys: func(year int, month time.Month) (audit.AEAD, error) { return r.ActorCipher(year, month) }})
	}
	reads, err := audit.NewReads(cfg.Log, t.keys, t.replaced...)
	if err != nil {
		return nil, err
	}
	t.reads = reads
	t.actors = audit.NewActors(t.actorKeys, t.replaced...)
	t.index = t.newIndex()
	return t, nil
}

// Record records a read before it is answered. shown holds the pseudonyms in the answer. For each of
// them that is a secondary pseudonym, primaries holds the person's first pseudonym. Record refuses a caller that
// is suspended for reading a canary.
func (t *Trail) Record(e *audit.Entry, shown, primaries []cloakroom.Pseudonym) error {
	view := t.cluster.Directory()
	if len(view.Canaries) == 0 {
		return t.reads.Record(e, shown)
	}
	// The order matters: the watch unblocks a principal only after the view shows its suspension.
	if t.watch.isBlocked(e.Principal) || t.suspended(e.Principal) {
		e.Found = 0
		e.Missing = 0
		e.Outcome = problem.Outcome(cloakroom.ErrUnauthenticated)
		if _, err := t.cfg.Log.WriteBounded(context.Background(), e.Principal, e); err != nil {
			return err
		}
		return cloakroom.ErrUnauthenticated
	}
	if err := t.reads.Record(e, shown); err != nil {
		return err
	}
	return t.watch.note(view, t.records, e, shown, primaries)
}

// Write records a call that concerns these people but returns none of their values.
func (t *Trail) Write(ctx context.Context, e *audit.Entry, people []cloakroom.Pseudonym) error {
	for len(people) > maxSubjects {
		if err := t.reads.Write(ctx, e, people[:maxSubjects]); err != nil {
			return err
		}
		people = people[maxSubjects:]
	}
	return t.reads.Write(ctx, e, people)
}

// EncryptActor encrypts an actor for [audit.Entry.Actor].
func (t *Trail) EncryptActor(actor []byte) (audit.Actor, error) {
	return t.actors.Encrypt(actor, t.cfg.Now())
}

func (t *Trail) suspended(principal string) bool {
	p := t.cluster.Directory().PrincipalNamed(principal)
	return p != nil && p.Suspended
}

// Bytes returns the memory in which the trail remembers whom it has named.
func (t *Trail) Bytes() int { return t.reads.Bytes() }

// Fit keeps that memory within maxBytes. See [audit.Reads.Fit].
func (t *Trail) Fit(maxBytes int) { t.reads.Fit(maxBytes) }

// WriteCounts writes the counted reads once a minute, until ctx ends.
func (t *Trail) WriteCounts(ctx context.Context) { wait.Every(ctx, time.Minute, t.reads.Flush) }

// Close writes the remaining counts and waits for searches, indexing and copies. Call it after the context of
// New has ended. An error means that one of them hangs on its disk and still uses key memory.
func (t *Trail) Close() error {
	if t.closed.Swap(true) {
		return nil
	}
	t.reads.Close()
	t.actors.Close()
	t.listJobs.wait()
	t.searchJobs.wait()
	limit := time.After(searchTimeout)
	for range cap(t.searches) + cap(t.longSearches) + cap(t.indexing) + cap(t.copying) + cap(t.sending) {
		select {
		case t.searches <- struct{}{}:
		case t.longSearches <- struct{}{}:
		case t.indexing <- struct{}{}:
		case t.copying <- struct{}{}:
		case t.sending <- struct{}{}:
		case <-limit:
			return fmt.Errorf("end audit query: %w", cloakroom.ErrAuditUnavailable)
		}
	}
	return nil
}
