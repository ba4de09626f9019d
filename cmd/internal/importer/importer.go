// Package importer deposits the rows of a file in batches, several at a time.
//
// Open the file with package rows, pass it to [New] in a [Config], and call [Importer.Run] once.
// Only [Importer.Progress] may be called while Run runs.
//
// A row gets its pseudonym in one of three ways. The server generates it, or the file has it, or a
// [Journal] derives it from the row's key. The journal writes the map, a CSV file of keys and
// pseudonyms, so that a second run skips the rows that are already stored.
//
// A row that the reader or the server rejects is reported by line and column name, never by
// content. The other rows are imported. Values leave this package only in requests.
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
	"math/bits"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"cloakroom"
	"cloakroom/client"
	"cloakroom/client/sealed"
	"cloakroom/cmd/internal/rows"
	"cloakroom/internal/problem"
	"cloakroom/internal/values"
	"cloakroom/internal/wait"
)

// Server is the part of *client.Client that an import uses.
type Server interface {
	Resolve(context.Context, []cloakroom.Pseudonym, client.Query) (*client.Resolved, error)
	Check(ctx context.Context, issuer string, candidates []client.Candidate) ([]cloakroom.State, error)
	CheckKnown(ctx context.Context, issuer string, candidates []client.Candidate) ([]cloakroom.State, error)
	LookUp(ctx context.Context, source client.Source, domain string) (client.Deposited, error)
	FillBySourceJSON(ctx context.Context, body []byte) (client.Deposited, error)
	FilesReceipt(context.Context, cloakroom.Pseudonym) (json.RawMessage, int, error)
	TieSources(ctx context.Context, issuer string, people []client.Candidate) ([]bool, error)
	TieSource(context.Context, cloakroom.Pseudonym, client.Source) (client.Deposited, error)
	DepositBatchJSON(ctx context.Context, idempotencyKey string, body []byte, n int, each func(i int, d client.Deposited)) error
}

// Field describes one field of the schema for an import.
type Field struct {
	Name     string
	Column   string           // the field's column in the file
	MaxBytes int              // of a value; 0: the server decides
	Unique   bool             // the server refuses a value that another person has
	Convert  values.Converter // or nil
	Slow     bool             // each value costs the node a key derivation

	// A sealed field's values are encrypted for Readers under Label. Without readers they are rejected.
	Sealed  bool
	Readers []*sealed.PublicKey
	Label   string
}

// Config says what to import and how. Server, File and Fields must be set.
type Config struct {
	Server Server
	// Nodes take turns to receive the batches that have values of slow fields. The default is Server alone.
	Nodes  []Server
	File   *rows.File
	Fields []Field
	// Key is the name of the column that identifies a row, for messages. With a Journal the column holds
	// the user's key, and without one the pseudonym. If Key is "", the server generates pseudonyms.
	Key     string
	Journal *Journal
	// Update, if not nil, gets each row in place of a deposit. It is [client.Client.Change], and needs Key without a Journal.
	Update func(context.Context, cloakroom.Pseudonym, client.Change) (client.Deposited, error)
	// Restore deposits again the people whom the map (see [Journal]) lists, but who are missing from the cluster.
	Restore bool
	// TrustMap skips the comparison of the map with the file and the cluster.
	TrustMap bool
	// Out gets a CSV row with the line number and the pseudonym of every deposited row, when Key is "".
	Out io.Writer

	Domain, TTL string // defaults for rows without their own; may be ""
	Issuer      string // of the sources in the file
	// Context is the name of the column that binds sealed values to each person. If it is "", the pseudonym does.
	Context string

	BatchRows  int // default 2000, at most cloakroom.MaxBatchSubjects
	BatchBytes int // size of a body, default 256 KiB; halved after a 413
	Parallel   int // batches in flight, default 4
	SlowValues int // most values of slow fields in one batch; default and maximum cloakroom.MaxSlowValues

	// Strict checks the whole file first, and writes nothing if a row is bad. It then stops at the
	// first row that the server refuses.
	Strict bool
	// Reject is called for every rejected row, never concurrently, and in no particular order.
	Reject func(rows.Fault)
	// SkipBadValues stores a person without their bad values. LeaveOut is called for each such value,
	// never concurrently with Reject.
	SkipBadValues bool
	LeaveOut      func(rows.Fault)
	// Note gets warnings about the map.
	Note func(text string)
	// KnownMasked, if not nil, reports whether the file is a masked export, whatever its cells show. It is called
	// at most once, when a 0 or false could replace a stored value.
	KnownMasked func() bool
	// Delivered, if not nil, is called after each batch with the rows that are deposited and those that are
	// finished so far. It is never called concurrently with itself or Reject.
	Delivered func(deposited, finished int)

	Rand  io.Reader
	Sleep func(ctx context.Context, d time.Duration) error
}

// Summary counts the rows of an import.
type Summary struct {
	Read      int64 `json:"read"`
	Deposited int64 `json:"deposited"`
	Skipped   int64 `json:"skipped"` // their key was already in the map, or they have no value to update
	Rejected  int64 `json:"rejected"`
	Unknown   int64 `json:"unknown"` // neither acknowledged nor refused when it stopped

	Updated  int64 `json:"updated,omitempty"`  // by Config.Update
	Restored int64 `json:"restored,omitempty"` // deposited under the pseudonym of the map
	Erased   int64 `json:"erased,omitempty"`   // not restored, because they were erased
	LeftOut  int64 `json:"left_out,omitempty"` // values, not rows
	Linked   int64 `json:"linked,omitempty"`   // deposited rows whose source led to a stored person
	Tied     int64 `json:"tied,omitempty"`
	Untied   int64 `json:"untied,omitempty"` // the server refused their source

	LeftOutRows int64 `json:"left_out_rows,omitempty"` // totals and notices, which Read does not count
}

// ErrRejected means that the import is complete except for rejected rows.
var ErrRejected = errors.New("some rows were rejected")

// ErrStrict means that a bad row stopped a strict import.
var ErrStrict = errors.New("a row was rejected and the import is strict")

// ErrOthersStored joins ErrRejected or ErrStrict if a second run would store people twice, because the rows have no key.
var ErrOthersStored = errors.New("other rows are stored")

// ErrUnmapped means that the map could not be written.
var ErrUnmapped = errors.New("some stored rows are missing from the map")

// Importer is one import.
type Importer struct {
	cfg         Config
	started     time.Time
	names       [][]byte // `"display_name":` for every field
	hasher      hasher
	seen        digestSet                           // keys of the rows so far
	subjects    digestSet                           // sources of the rows so far
	keysInMap   int                                 // how many of the keys in seen are in the map
	mapped      func() map[cloakroom.Pseudonym]bool // the people of the map, built at the first call
	leftOutRows int                                 // totals and notices so far
	slowFields  uint64                              // a bit for each position in Config.Fields

	fileHasMask func() bool // reads the file at the first call

	limit atomic.Int64 // current size limit of a body, in bytes
	fail  context.CancelCauseFunc

	read, deposited, skipped, rejected, inFlight    atomic.Int64
	restored, erased, leftOut, tied, untied, linked atomic.Int64
	begun                                           atomic.Bool // a batch was sent

	rejectMu sync.Mutex // serializes Config.Reject and Config.LeaveOut
	outMu    sync.Mutex // serializes writes to Config.Out

	stopMu    sync.Mutex
	stoppedAt int   // the first line that was left undone, or 0
	uncertain error // of the first request or item whose outcome was unknown
}

// New validates cfg, fills in its defaults, and returns an Importer.
func New(cfg Config) (*Importer, error) {
	cfg.BatchRows = cmp.Or(cfg.BatchRows, 2000)
	if cfg.Update != nil {
		cfg.BatchRows = 1 // the API has no batch of changes
	}
	// With the usual 8 MiB of lockable memory, a node has 1 MiB for request bodies, and rounds each body up to a power of two. Only
	// two bodies above 256 KiB would fit at once, and the node would idle during their fsyncs.
	cfg.BatchBytes = cmp.Or(cfg.BatchBytes, 256<<10)
	cfg.Parallel = cmp.Or(cfg.Parallel, 4)
	cfg.SlowValues = cmp.Or(cfg.SlowValues, cloakroom.MaxSlowValues)
	if cfg.Nodes == nil {
		cfg.Nodes = []Server{cfg.Server}
	}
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
	imp := &Importer{cfg: cfg, started: time.Now(), hasher: newHasher()}
	imp.mapped = sync.OnceValue(imp.peopleOfMap)
	imp.fileHasMask = sync.OnceValue(imp.findMask)
	imp.limit.Store(int64(cfg.BatchBytes))
	for i, f := range cfg.Fields {
		if f.Slow {
			imp.slowFields |= 1 << i
		}
		imp.names = append(imp.names, append(appendQuoted(nil, []byte(f.Name)), ':'))
	}
	return imp, nil
}

// Progress returns the number of finished rows. It may be called while Run runs.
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

// markUnfinished lowers stoppedAt to the first line of an unfinished batch, or to line if that is less.
func (imp *Importer) markUnfinished(b *batch, line int) {
	for _, it := range slices.Concat(b.items, b.ties) {
		line = min(line, it.line)
	}
	imp.stopMu.Lock()
	defer imp.stopMu.Unlock()
	imp.stoppedAt = min(cmp.Or(imp.stoppedAt, line), line)
}

// noteOutcome remembers an unknown outcome, because another error may be the one that stops the import.
func (imp *Importer) noteOutcome(err error) {
	if unanswered, ok := errors.AsType[*client.UnreachableError](err); ok && !unanswered.NothingSent() {
		err = fmt.Errorf("%w: %w", cloakroom.ErrOutcomeUnknown, err)
	}
	if !errors.Is(err, cloakroom.ErrOutcomeUnknown) {
		return
	}
	imp.stopMu.Lock()
	defer imp.stopMu.Unlock()
	if imp.uncertain == nil {
		imp.uncertain = err
	}
}

// Run imports the file. When ctx ends it sends nothing new, and waits for the batches in flight.
// It returns ErrRejected, ErrDoubts or ErrStrict for bad rows, ErrUntied for refused sources, the cause of
// ctx if that ended, or the error that stopped the import. Without Config.Key an import is not safe to repeat, so
// there a temporary error also has the unknown outcome of any row.
//
// Run closes the journal, if any. It removes the seed if the import is complete, or if the seed is
// new and nothing was sent.
func (imp *Importer) Run(ctx context.Context) (Summary, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	imp.fail = cancel
	err := imp.run(ctx)
	summary := Summary{
		Read: imp.read.Load(), Deposited: imp.deposited.Load(), Skipped: imp.skipped.Load(), Rejected: imp.rejected.Load(),
		Restored: imp.restored.Load(), Erased: imp.erased.Load(), LeftOut: imp.leftOut.Load(), Tied: imp.tied.Load(), Untied: imp.untied.Load(),
	}
	summary.LeftOutRows = int64(imp.leftOutRows)
	summary.Unknown, summary.Linked = imp.inFlight.Load(), imp.linked.Load()
	if imp.cfg.Update != nil {
		summary.Updated, summary.Deposited = summary.Deposited, 0
	}
	repeatDuplicates := imp.cfg.Key == "" && summary.Unknown > 0
	if repeatDuplicates && imp.uncertain != nil && problem.Temporary(err) {
		err = fmt.Errorf("%w; for some rows: %w", err, imp.uncertain)
	}
	complete := err == nil
	if err == nil && summary.Rejected > 0 {
		err = ErrRejected
	} else if err == nil && summary.Untied > 0 {
		err = ErrUntied
	}
	if imp.cfg.Key == "" && summary.Deposited > 0 && (errors.Is(err, ErrRejected) || errors.Is(err, ErrStrict)) {
		err = fmt.Errorf("%w; %w", err, ErrOthersStored)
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

// noteMap warns of possible differences between the cluster and the file after a complete run.
func (imp *Importer) noteMap(s *Summary) {
	absent := len(imp.cfg.Journal.done) - imp.keysInMap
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
	if imp.cfg.Journal != nil && slices.ContainsFunc(imp.cfg.Fields, func(f Field) bool { return len(f.Readers) > 0 }) {
		if err := imp.cfg.Journal.pinContext(imp.cfg.Context); err != nil {
			return err
		}
	}
	if imp.cfg.Strict {
		if err := imp.checkAllRows(ctx); err != nil {
			return err
		}
	} else if imp.cfg.Key == "" {
		if err := imp.checkDoubts(ctx); err != nil {
			return err
		}
	}
	source, err := imp.cfg.File.Rows()
	if err != nil {
		return err
	}
	imp.resetKeys()
	work := make(chan *batch)
	free := make(chan *batch, 2*imp.cfg.Parallel)
	for range imp.cfg.Parallel + 1 {
		free <- &batch{items: make([]item, 0, imp.cfg.BatchRows)}
	}
	var senders sync.WaitGroup
	for i := range imp.cfg.Parallel {
		senders.Go(func() { // ends when work is closed, below
			s := sender{imp: imp, node: imp.cfg.Nodes[i%len(imp.cfg.Nodes)]}
			for b := range work {
				if !s.deliver(ctx, b) {
					imp.markUnfinished(b, math.MaxInt)
				} else if imp.cfg.Delivered != nil {
					imp.rejectMu.Lock()
					imp.cfg.Delivered(int(imp.deposited.Load()), int(imp.Progress()))
					imp.rejectMu.Unlock()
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

// checkAllRows reads the whole file without sending a value, and returns ErrStrict if a row is bad.
func (imp *Importer) checkAllRows(ctx context.Context) error {
	source, err := imp.cfg.File.Rows()
	if err != nil {
		return err
	}
	imp.resetKeys()
	var row rows.Row
	b := &batch{}
	for ended := false; !ended; {
		err := imp.next(source, &row, b)
		ended = err == io.EOF
		if err != nil && !ended {
			return err
		}
		if ended || b.rows() >= imp.cfg.BatchRows || len(b.body) >= imp.cfg.BatchBytes {
			if _, err := imp.rejectMasked(ctx, b.items); err != nil {
				return err
			}
			b.reset()
		}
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

// resetKeys empties the sets that detect repeated keys and sources.
func (imp *Importer) resetKeys() {
	imp.subjects = digestSet{}
	if imp.cfg.Key != "" {
		imp.seen, imp.keysInMap = newDigestSet(imp.cfg.File.Lines()), 0
	}
}

// readAll cuts the rows into batches and hands them to the senders.
func (imp *Importer) readAll(ctx context.Context, source rows.Reader, free, work chan *batch) error {
	var row rows.Row
	b := <-free
	for n := 0; ; n++ {
		err := imp.next(source, &row, b)
		full := b.rows() >= imp.cfg.BatchRows || int64(len(b.body)) >= imp.limit.Load()*15/16 ||
			b.slow > 0 && b.slow+bits.OnesCount64(imp.slowFields) > imp.cfg.SlowValues // the next row may not fit
		if (full || err != nil) && b.rows() > 0 {
			select {
			case work <- b:
			case <-ctx.Done():
				imp.markUnfinished(b, row.Line)
				return nil
			}
			b = <-free
			b.reset()
		}
		if err == io.EOF {
			return nil
		}
		if err != nil || n%256 == 0 && ctx.Err() != nil {
			imp.markUnfinished(b, max(row.Line, 1))
			return err
		}
	}
}

// next reads one row into the batch. A row that is skipped or rejected leaves
// the batch as it is.
func (imp *Importer) next(source rows.Reader, row *rows.Row, b *batch) error {
	err := source.Next(row)
	imp.leftOutRows = rows.LeftOut(source)
	fault, bad := err.(*rows.Fault)
	if err != nil && !bad {
		return err
	}
	imp.read.Add(1)
	if fault = imp.addRow(row, fault, b); fault != nil {
		imp.reject(*fault)
	}
	return nil
}

// reject counts and reports a rejected row.
func (imp *Importer) reject(fault rows.Fault) {
	imp.rejected.Add(1)
	imp.reportFault(imp.cfg.Reject, fault)
}

func (imp *Importer) reportFault(to func(rows.Fault), fault rows.Fault) {
	imp.rejectMu.Lock()
	defer imp.rejectMu.Unlock()
	to(fault)
}

// field returns the position of a field, or -1.
func (imp *Importer) field(name string) int {
	return slices.IndexFunc(imp.cfg.Fields, func(f Field) bool { return f.Name == name })
}

// column returns the file's column for a field, or "" for an unknown field.
func (imp *Importer) column(field string) string {
	i := imp.field(field)
	if i < 0 {
		return ""
	}
	return imp.cfg.Fields[i].Column
}
