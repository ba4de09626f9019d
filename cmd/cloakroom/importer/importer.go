// Package importer deposits the rows of a file in batches. It owns the way
// from rows to request bodies, several of them in flight, and the three ways a
// row gets its pseudonym: the server draws it, the file brings it, or it
// belongs to a key and stands in a [Journal].
//
// A row that can't be taken, by the reader's or the server's judgement, is
// reported by line and column name and never by content; the others go in. No
// value leaves this package but in a request.
//
// An [Importer] runs once.
package importer

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"cloakroom"
	"cloakroom/client"
	"cloakroom/cmd/cloakroom/rows"
	"cloakroom/cmd/cloakroom/values"
	"cloakroom/internal/wait"
)

// Server is what an import needs of *client.Client.
type Server interface {
	Resolve(context.Context, []cloakroom.Pseudonym, client.Query) (*client.Resolved, error)
	Check(ctx context.Context, issuer string, candidates []client.Candidate) ([]cloakroom.State, error)
	FilesReceipt(context.Context, cloakroom.Pseudonym) (json.RawMessage, int, error)
	TieSources(ctx context.Context, issuer string, people []client.Candidate) ([]bool, error)
	TieSource(context.Context, cloakroom.Pseudonym, client.Source) (client.Deposited, error)
	DepositBatchJSON(ctx context.Context, idempotencyKey string, body []byte, n int, each func(i int, d client.Deposited)) error
}

// Field is one field of the schema, as far as an import cares.
type Field struct {
	Name     string
	Column   string           // what the file calls it
	MaxBytes int              // of a value; 0: the server decides
	Unique   bool             // the server refuses a value that another person has
	Convert  values.Converter // or nil
}

// Config says what to import and how. Server, File and Fields must be set.
type Config struct {
	Server Server
	File   *rows.File
	Fields []Field
	// Key is the column that names a row, for messages. With Journal it is a
	// key, without it is the pseudonym. "" lets the server draw pseudonyms.
	Key     string
	Journal *Journal
	// Restore deposits the people of the map whom the cluster does not have.
	Restore bool
	// TrustMap skips the comparison of the map with the file and the cluster.
	TrustMap bool
	// Out gets line,pseudonym of every deposited row when Key is "".
	Out io.Writer

	Domain, TTL string // of every row that brings none; "" leaves them out
	Issuer      string // of the sources in the file

	BatchRows  int // 2000, at most cloakroom.MaxBatchSubjects
	BatchBytes int // of a body, 256 KiB; halved when the server says 413
	Parallel   int // batches in flight, 4

	// Strict reads the whole file first and writes nothing if a row is bad;
	// later it stops at the first row that the server refuses.
	Strict bool
	// Reject gets every row that is not taken, one at a time, in no
	// particular order.
	Reject func(rows.Fault)
	// SkipBadValues stores a person without their bad values. LeaveOut gets
	// those, never at the same time as Reject.
	SkipBadValues bool
	LeaveOut      func(rows.Fault)
	// Note gets warnings about the map.
	Note func(text string)

	Rand  io.Reader
	Sleep func(ctx context.Context, d time.Duration) error
}

// Summary is what an import did, in rows.
type Summary struct {
	Read      int64 `json:"read"`
	Deposited int64 `json:"deposited"`
	Skipped   int64 `json:"skipped"` // their key stood in the map already
	Rejected  int64 `json:"rejected"`
	Unknown   int64 `json:"unknown"` // neither acknowledged nor refused when it stopped

	Restored int64 `json:"restored,omitempty"` // deposited under the pseudonym of the map
	Erased   int64 `json:"erased,omitempty"`   // not restored, because they were erased
	LeftOut  int64 `json:"left_out,omitempty"` // values, not rows
	Tied     int64 `json:"tied,omitempty"`
	Untied   int64 `json:"untied,omitempty"` // the server refused their source
}

// ErrRejected means that the import is complete but for rejected rows.
var ErrRejected = errors.New("some rows were rejected")

// ErrStrict means that a bad row stopped a strict import.
var ErrStrict = errors.New("a row was rejected and the import is strict")

// ErrUnmapped means that the map could not be written.
var ErrUnmapped = errors.New("some stored rows are missing from the map")

// Importer is one import.
type Importer struct {
	cfg    Config
	names  [][]byte // `"display_name":` for every field
	hasher hasher
	seen   digestSet // keys of the rows so far
	met    int       // how many of them the map has

	limit  atomic.Int64 // present size of a body
	failed context.CancelCauseFunc

	createOnly atomic.Bool // the node must not replace anybody
	noteOlder  sync.Once

	read, deposited, skipped, rejected, sent atomic.Int64
	restored, erased, leftOut, tied, untied  atomic.Int64
	begun                                    atomic.Bool // something was sent

	rejectMu sync.Mutex // of Config.Reject and Config.LeaveOut
	outMu    sync.Mutex // of Config.Out

	stopMu    sync.Mutex
	stoppedAt int // the first line that was left undone, or 0
}

// New checks the configuration.
func New(cfg Config) (*Importer, error) {
	cfg.BatchRows = cmp.Or(cfg.BatchRows, 2000)
	// With the usual 8 MiB of lockable memory, a node holds 1 MiB of bodies and rounds each up to a
	// power of two. Only two larger ones would fit, and the node would idle during their fsyncs.
	cfg.BatchBytes = cmp.Or(cfg.BatchBytes, 256<<10)
	cfg.Parallel = cmp.Or(cfg.Parallel, 4)
	if cfg.Rand == nil {
		cfg.Rand = rand.Reader
	}
	if cfg.Sleep == nil {
		cfg.Sleep = wait.For
	}
	if cfg.Reject == nil {
		cfg.Reject = func(rows.Fault) {}
	}
	if cfg.LeaveOut == nil {
		cfg.LeaveOut = func(rows.Fault) {}
	}
	if cfg.Note == nil {
		cfg.Note = func(string) {}
	}
	var faults []error
	if cfg.Restore && cfg.Journal == nil {
		faults = append(faults, errors.New("a restore needs a map"))
	}
	if cfg.Server == nil || cfg.File == nil || len(cfg.Fields) == 0 {
		faults = append(faults, errors.New("server, file and fields must be given"))
	}
	if cfg.BatchRows < 1 || cfg.BatchRows > cloakroom.MaxBatchSubjects {
		faults = append(faults, fmt.Errorf("a batch has 1 to %d rows", cloakroom.MaxBatchSubjects))
	}
	if cfg.Parallel < 1 || cfg.Parallel > 64 {
		faults = append(faults, errors.New("1 to 64 batches can be in flight"))
	}
	if err := errors.Join(faults...); err != nil {
		return nil, fmt.Errorf("configure import: %w", err)
	}
	imp := &Importer{cfg: cfg, hasher: newHasher()}
	imp.limit.Store(int64(cfg.BatchBytes))
	// A pseudonym from the map or from an earlier seed may have a person, who must stay. A new
	// one has none, and saying so spares the node reading old values and listing other fields.
	imp.createOnly.Store(cfg.Journal != nil)
	for _, f := range cfg.Fields {
		imp.names = append(imp.names, append(appendQuoted(nil, []byte(f.Name)), ':'))
	}
	return imp, nil
}

// Progress returns how many rows are dealt with. It may be called while Run runs.
func (imp *Importer) Progress() int64 {
	return imp.deposited.Load() + imp.skipped.Load() + imp.rejected.Load() + imp.erased.Load()
}

// StoppedAt returns the first line that an import has left undone, or 0 if it has
// finished or has sent nothing. Call it after Run.
func (imp *Importer) StoppedAt() int {
	if !imp.begun.Load() {
		return 0
	}
	return imp.stoppedAt
}

// leaveUndone notes that a batch was not finished. If it is empty, the line counts.
func (imp *Importer) leaveUndone(b *batch, line int) {
	for _, it := range slices.Concat(b.items, b.ties) {
		line = min(line, it.line)
	}
	imp.stopMu.Lock()
	defer imp.stopMu.Unlock()
	imp.stoppedAt = min(cmp.Or(imp.stoppedAt, line), line)
}

// Run imports. When ctx ends it sends nothing new and waits for what is in
// flight. The error is ErrRejected or ErrStrict for bad rows, the cause of ctx
// when it ended, or what made it impossible to go on.
//
// The journal, if any, is finished: its seed is removed unless an outcome is
// unknown.
func (imp *Importer) Run(ctx context.Context) (Summary, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	imp.failed = cancel
	err := imp.run(ctx)
	summary := Summary{
		Read: imp.read.Load(), Deposited: imp.deposited.Load(), Skipped: imp.skipped.Load(), Rejected: imp.rejected.Load(),
		Restored: imp.restored.Load(), Erased: imp.erased.Load(), LeftOut: imp.leftOut.Load(), Tied: imp.tied.Load(), Untied: imp.untied.Load(),
	}
	summary.Unknown = imp.sent.Load()
	complete := err == nil
	if err == nil && summary.Rejected > 0 {
		err = ErrRejected
	} else if err == nil && summary.Untied > 0 {
		err = ErrUntied
	}
	if complete && imp.cfg.Journal != nil {
		imp.noteMap(&summary)
	}
	if imp.cfg.Journal != nil {
		unused := !imp.begun.Load() && !imp.cfg.Journal.resumed
		if closed := imp.cfg.Journal.finish(complete || unused); closed != nil {
			err = errors.Join(err, closed)
		}
	}
	return summary, err
}

// noteMap says where the cluster may differ from the file after a complete run.
func (imp *Importer) noteMap(s *Summary) {
	absent := len(imp.cfg.Journal.done) - imp.met
	switch {
	case absent > 0 && imp.cfg.Restore:
		imp.cfg.Note(fmt.Sprintf("%d people of the map are not in the file, so this run could not restore them.", absent))
	case absent > 0:
		imp.cfg.Note(fmt.Sprintf("%d people of the map are not in the file. They stay stored, with their unique values, until you erase them.", absent))
	}
	if s.Skipped > 0 && !imp.cfg.Restore && !imp.cfg.Journal.resumed {
		imp.cfg.Note("Skipped rows keep the values of their first import. If you have changed one since, update that person.")
	}
}

func (imp *Importer) run(ctx context.Context) error {
	if err := imp.checkMap(ctx); err != nil {
		return err
	}
	if imp.cfg.Strict {
		if err := imp.rehearse(ctx); err != nil {
			return err
		}
	}
	source, err := imp.cfg.File.Rows()
	if err != nil {
		return err
	}
	imp.forgetKeys()
	work := make(chan *batch)
	free := make(chan *batch, 2*imp.cfg.Parallel)
	for range imp.cfg.Parallel + 1 {
		free <- &batch{items: make([]item, 0, imp.cfg.BatchRows)}
	}
	var senders sync.WaitGroup
	for range imp.cfg.Parallel {
		senders.Go(func() { // ends when work is closed, below
			s := sender{imp: imp}
			for b := range work {
				if !s.deliver(ctx, b) {
					imp.leaveUndone(b, math.MaxInt)
				}
				free <- b
			}
		})
	}
	err = imp.readAll(ctx, source, free, work)
	close(work)
	senders.Wait()
	if cause := context.Cause(ctx); cause != nil {
		return cause
	}
	return err
}

// rehearse reads the whole file as a strict import does before it writes.
func (imp *Importer) rehearse(ctx context.Context) error {
	source, err := imp.cfg.File.Rows()
	if err != nil {
		return err
	}
	imp.forgetKeys()
	var row rows.Row
	b := &batch{}
	for {
		err := imp.next(source, &row, b)
		if err == io.EOF {
			break
		}
		if err != nil {
			return err
		}
		b.reset()
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
	}
	bad := imp.rejected.Load() > 0
	imp.skipped.Store(0)
	if bad {
		return ErrStrict
	}
	imp.read.Store(0)
	return nil
}

// forgetKeys starts looking for repeated keys from the beginning.
func (imp *Importer) forgetKeys() {
	if imp.cfg.Key != "" {
		imp.seen, imp.met = newDigestSet(imp.cfg.File.Lines()), 0
	}
}

// readAll cuts the rows into batches and hands them to the senders.
func (imp *Importer) readAll(ctx context.Context, source rows.Source, free, work chan *batch) error {
	var row rows.Row
	b := <-free
	for n := 0; ; n++ {
		err := imp.next(source, &row, b)
		full := b.rows() >= imp.cfg.BatchRows || int64(len(b.body)) >= imp.limit.Load()*15/16
		if (full || err != nil) && b.rows() > 0 {
			select {
			case work <- b:
			case <-ctx.Done():
				imp.leaveUndone(b, row.Line)
				return nil
			}
			b = <-free
			b.reset()
		}
		if err == io.EOF {
			return nil
		}
		if err != nil || n%256 == 0 && ctx.Err() != nil {
			imp.leaveUndone(b, max(row.Line, 1))
			return err
		}
	}
}

// next reads one row into the batch. A row that is skipped or rejected leaves
// the batch as it is.
func (imp *Importer) next(source rows.Source, row *rows.Row, b *batch) error {
	err := source.Next(row)
	fault, bad := err.(*rows.Fault)
	if err != nil && !bad {
		return err
	}
	imp.read.Add(1)
	if fault = imp.admit(row, fault, b); fault != nil {
		imp.reject(*fault)
	}
	return nil
}

// reject reports a row that is not taken.
func (imp *Importer) reject(fault rows.Fault) {
	imp.rejected.Add(1)
	imp.tell(imp.cfg.Reject, fault)
}

func (imp *Importer) tell(to func(rows.Fault), fault rows.Fault) {
	imp.rejectMu.Lock()
	defer imp.rejectMu.Unlock()
	to(fault)
}

// field returns the position of a field, or -1.
func (imp *Importer) field(name string) int {
	return slices.IndexFunc(imp.cfg.Fields, func(f Field) bool { return f.Name == name })
}

// column returns what the file calls a field.
func (imp *Importer) column(field string) string {
	i := imp.field(field)
	if i < 0 {
		return ""
	}
	return imp.cfg.Fields[i].Column
}
