// Package audittrail knows who has read whom. It records reads in this node's audit log, answers
// questions from the logs of all nodes, and raises the alarm when somebody reads a canary.
//
// It sees pseudonyms, and never a value. A [Trail] is safe for concurrent use.
package audittrail

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"cloakroom"
	"cloakroom/cluster"
	"cloakroom/internal/problem"
	"cloakroom/internal/wait"
	"cloakroom/node/audit"
	"cloakroom/node/record"
	"cloakroom/securemem/keyring"
)

// Config is what a Trail works with from the moment the node is open.
type Config struct {
	Node   string
	Log    *audit.Log
	File   string // the path of the log; "": it has none
	Logger *slog.Logger
	Now    func() time.Time

	Restarted bool // the node has run before, so a log in memory lacks entries
}

// maxSearches bounds the questions that one node works on at the same time.
const maxSearches = 2

// maxSubjects bounds the people in one line, which then has 500 kB. Every batch fits.
const maxSubjects = 20_000

// Trail is one node's part of the record of reads.
type Trail struct {
	cfg      Config
	ctx      context.Context // ends with the node
	searches chan struct{}   // holds one for each question under way
	watch    watch
	alarms   atomic.Uint64

	attached atomic.Bool // the fields below are set
	cluster  *cluster.Cluster
	records  *record.Room
	keys     audit.Keys
	reads    *audit.Reads

	actorKeys audit.ActorKeys
	actors    *audit.Actors
}

// New makes the trail of a node that has no keys yet. ctx ends with the node.
func New(ctx context.Context, cfg Config) *Trail {
	return &Trail{cfg: cfg, ctx: ctx, searches: make(chan struct{}, maxSearches),
		watch: watch{heard: map[reader]hits{}, barred: map[string]uint64{}}}
}

// Attach gives the trail what exists once the node has its keys.
func (t *Trail) Attach(c *cluster.Cluster, records *record.Room, keys *keyring.Keyring) (err error) {
	t.cluster, t.records = c, records
	t.keys = func(year int, month time.Month) (audit.Cipher, error) { return keys.AuditCipher(year, month) }
	t.actorKeys = func(year int, month time.Month) (audit.AEAD, error) { return keys.ActorCipher(year, month) }
	t.actors = audit.NewActors(t.actorKeys)
	t.reads, err = audit.NewReads(t.cfg.Log, t.keys)
	t.attached.Store(err == nil)
	return err
}

// Record records a read before it is answered. shown are the pseudonyms in the answer, and
// behind are the first pseudonyms of those that are aliases. It refuses a caller whom a canary
// has suspended.
func (t *Trail) Record(e *audit.Entry, shown, behind []cloakroom.Pseudonym) error {
	view := t.cluster.Directory()
	if len(view.Canaries) == 0 {
		return t.reads.Record(e, shown)
	}
	// The watch lets go of a principal after the view shows the suspension, so ask in this order.
	if t.watch.bars(e.Principal) || t.suspended(e.Principal) {
		e.Found, e.Missing, e.Outcome = 0, 0, problem.Outcome(cloakroom.ErrUnauthenticated)
		_, err := t.cfg.Log.WriteBounded(context.Background(), e.Principal, e)
		return cmp.Or(err, cloakroom.ErrUnauthenticated)
	}
	if err := t.reads.Record(e, shown); err != nil {
		return err
	}
	return t.watch.note(view, t.records, e, shown, behind)
}

// Write records a call that is about these people, and shows none of their values.
func (t *Trail) Write(ctx context.Context, e *audit.Entry, people []cloakroom.Pseudonym) error {
	for len(people) > maxSubjects {
		if err := t.reads.Write(ctx, e, people[:maxSubjects]); err != nil {
			return err
		}
		people = people[maxSubjects:]
	}
	return t.reads.Write(ctx, e, people)
}

// EncryptActor returns an actor as an entry holds it.
func (t *Trail) EncryptActor(actor []byte) (audit.Actor, error) {
	return t.actors.Encrypt(actor, t.cfg.Now())
}

func (t *Trail) suspended(principal string) bool {
	p := t.cluster.Directory().PrincipalNamed(principal)
	return p != nil && p.Suspended
}

// WriteCounts writes the counted reads once a minute, until ctx ends.
func (t *Trail) WriteCounts(ctx context.Context) { wait.Every(ctx, time.Minute, t.reads.Flush) }

// Close waits for searches and writes what is left. Call it after the context of New has ended.
// After an error, a search hangs on its disk and still needs the memory of its key.
func (t *Trail) Close() error {
	if !t.attached.Swap(false) {
		return nil
	}
	t.reads.Close()
	t.actors.Close()
	limit := time.After(searchTime)
	for range maxSearches {
		select {
		case t.searches <- struct{}{}:
		case <-limit:
			return fmt.Errorf("end audit query: %w", cloakroom.ErrAuditUnavailable)
		}
	}
	return nil
}
