package importer

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
	"unicode"

	"cloakroom"
	"cloakroom/client"
	"cloakroom/cmd/internal/rows"
	"cloakroom/internal/drawn"
)

// maxAttempts limits how often a body is sent while single items fail temporarily. The client itself
// retries failures of the whole request.
const maxAttempts = 6

// sender delivers batches, one after the other.
type sender struct {
	imp     *Importer
	node    Server // for batches with slow values
	scratch []byte
	size    int    // bytes of the last body
	out     []byte // rows of the map

	cannotKeep bool // a node of 0.12.0 has refused "keep_omitted", so the sender only creates people
}

// deliver sends a batch until every row is deposited or rejected. After any other error it stops the
// import. Once it has begun sending, it ignores the end of ctx: a request in flight may take effect,
// and the map must record that.
func (s *sender) deliver(ctx context.Context, b *batch) (finished bool) {
	if ctx.Err() != nil {
		return false
	}
	items, err := s.screen(ctx, b)
	if len(items) > 0 {
		s.imp.begun.Store(true)
		s.imp.inFlight.Add(int64(len(items)))
		err = s.send(context.WithoutCancel(ctx), b, items)
	}
	if err == nil {
		err = s.imp.tie(ctx, b.ties)
	}
	if err != nil {
		s.imp.noteOutcome(err)
		s.imp.fail(err)
	}
	return err == nil
}

// send sends the given items of a batch. It splits them if the server wants smaller bodies, and
// leaves out the items that the server refuses.
func (s *sender) send(ctx context.Context, b *batch, items []item) error {
	if len(items) == 0 {
		return nil
	}
	if s.imp.cfg.Update != nil {
		return s.update(ctx, b, &items[0], 1)
	}
	key, err := s.newKey()
	if err != nil {
		return err
	}
	var body []byte
	end := s.bodyEnd()
	body, s.scratch = b.assemble(items, s.scratch, end)
	s.size = len(body)
	err = s.post(s.withDrawn(ctx, items), key, body, b, items)
	if err == nil || slices.ContainsFunc(items, func(entry item) bool { return entry.settled }) {
		return err
	}
	if end == keepClose && isUnknownMember(err) {
		s.cannotKeep = true
		return s.send(ctx, b, items)
	}
	return s.handleRefusal(ctx, b, items, err)
}

// bodyEnd returns the end of a body, which says what happens to a stored person.
func (s *sender) bodyEnd() string {
	switch {
	case s.imp.cfg.Journal != nil || s.cannotKeep:
		// A pseudonym from the map or from an earlier seed may belong to a stored person, who must not be
		// replaced. For a new pseudonym, "if_absent" saves the node from reading old values and from
		// listing the other fields for removal.
		return createOnlyClose
	case s.imp.mayReplace():
		return keepClose
	}
	return bodyClose
}

// isUnknownMember reports whether a node has refused a member of the body itself, and not of an item.
func isUnknownMember(err error) bool {
	p, refused := errors.AsType[*client.Problem](err)
	return refused && strings.HasPrefix(p.Detail, "unknown member")
}

// withDrawn returns the context for sending items. It says since when their people can exist, unless a pseudonym may
// be older than this run: it comes from the file, from the map, or from the seed of an interrupted run.
func (s *sender) withDrawn(ctx context.Context, items []item) context.Context {
	cfg := &s.imp.cfg
	resumed := cfg.Journal != nil && cfg.Journal.resumed
	restores := slices.ContainsFunc(items, func(it item) bool { return it.inMap })
	if s.imp.mayReplace() || resumed || restores {
		return ctx
	}
	return drawn.At(ctx, s.imp.started)
}

// inParallel runs call for 0 to n-1, eight at a time, and stops at the first error. It is for
// requests that have no batch form in the API.
func inParallel(n int, call func(i int) error) error {
	const width = 8
	failed, fail := context.WithCancelCause(context.Background())
	defer fail(nil)
	var callers sync.WaitGroup
	for first := range min(n, width) {
		callers.Go(func() { // ends with its share of the calls
			for i := first; i < n && failed.Err() == nil; i += width {
				if err := call(i); err != nil {
					fail(err)
				}
			}
		})
	}
	callers.Wait()
	return context.Cause(failed)
}

// shrink makes later bodies at most half as large as one that was too large.
func (s *sender) shrink(size int) {
	half := max(int64(size/2), 1)
	for {
		limit := s.imp.limit.Load()
		if limit <= half || s.imp.limit.CompareAndSwap(limit, half) {
			return
		}
	}
}

// post sends one body. While single items fail temporarily, it sends the same body again with the same
// idempotency key. The server then replays the finished items, whichever side chose their pseudonyms.
func (s *sender) post(ctx context.Context, key string, body []byte, b *batch, items []item) error {
	server := s.imp.cfg.Server
	if b.slow > 0 {
		server = s.node
	}
	for attempt := 1; ; attempt++ {
		var later, fatal error
		s.out = s.out[:0]
		done := 0
		err := server.DepositBatchJSON(ctx, key, body, len(items), func(i int, d client.Deposited) {
			it := &items[i]
			switch {
			case it.settled:
				return
			case d.Err == nil || !it.inMap && s.isOwnWrite(d.Err):
				it.settled = true
				done++
				s.recordDeposit(b, it, d.ID)
			case it.inMap && errors.Is(d.Err, cloakroom.ErrErased):
				it.settled = true
				s.imp.erased.Add(1)
				s.imp.inFlight.Add(-1)
			case it.inMap && exists(d.Err):
				it.settled = true
				s.imp.skipped.Add(1)
				s.imp.inFlight.Add(-1)
				b.tieLater(it)
			case transient(d.Err):
				s.imp.noteOutcome(d.Err)
				later = d.Err
			default:
				it.settled = true
				if err := s.refuseItem(it, d.Err); err != nil {
					fatal = err
				}
			}
		})
		if b.slow > 0 && errors.Is(err, cloakroom.ErrOverloaded) { // other callers fill the node's queue
			later = err
			err = nil
		}
		s.imp.deposited.Add(int64(done))
		s.imp.inFlight.Add(-int64(done))
		if err := errors.Join(err, fatal, s.writeOut()); err != nil || later == nil {
			return err
		}
		if attempt == maxAttempts {
			return fmt.Errorf("deposit batch: %w", later)
		}
		if err := s.imp.cfg.Sleep(ctx, 100*time.Millisecond<<attempt); err != nil {
			if cause := context.Cause(ctx); cause != nil {
				return cause
			}
			return err
		}
	}
}

// isOwnWrite reports whether err is a conflict with an earlier attempt of this import. No other
// caller can know a pseudonym that comes from the journal's seed.
func (s *sender) isOwnWrite(err error) bool {
	return s.imp.cfg.Journal != nil && (errors.Is(err, cloakroom.ErrConflict) || exists(err))
}

// exists reports whether an item was refused because a person is stored under its pseudonym.
func exists(err error) bool {
	return errors.Is(err, cloakroom.ErrVersion) || errors.Is(err, cloakroom.ErrHeld)
}

// transient reports whether an item may be tried again.
func transient(err error) bool {
	var p *client.Problem
	return errors.As(err, &p) &&
		(p.Status == http.StatusServiceUnavailable || p.Status == http.StatusGatewayTimeout || p.Status == http.StatusTooManyRequests)
}

// reasonOf returns the title of a server's problem, which has no request id, or else err's text.
func reasonOf(err error) string {
	var p *client.Problem
	if errors.As(err, &p) && p.Title != "" {
		return p.Title
	}
	return err.Error()
}

// printable reduces a text from the server to one printable line of at most 200 bytes.
func printable(text string) string {
	text = strings.Map(func(r rune) rune {
		if !unicode.IsPrint(r) {
			return ' '
		}
		return r
	}, text)
	return strings.ToValidUTF8(text[:min(len(text), 200)], "")
}

// recordDeposit records a deposited row, and appends its line for the map to s.out.
func (s *sender) recordDeposit(b *batch, entry *item, id cloakroom.Pseudonym) {
	entry.id = id
	b.tieLater(entry)
	for _, fault := range entry.leftOut {
		s.imp.leftOut.Add(1)
		s.imp.reportFault(s.imp.cfg.LeaveOut, fault)
	}
	switch {
	case entry.inMap:
		s.imp.restored.Add(1)
		return
	case s.imp.cfg.Journal != nil:
		s.out = rows.AppendCell(s.out, b.keys[entry.keyFrom:entry.key])
	case s.imp.cfg.Key == "" && s.imp.cfg.Out != nil:
		s.out = strconv.AppendInt(s.out, int64(entry.line), 10)
	default:
		return
	}
	s.out = append(s.out, ',')
	s.out = id.AppendText(s.out)
	s.out = append(s.out, '\n')
}

// writeOut writes s.out to the journal, or else to Config.Out.
func (s *sender) writeOut() error {
	if len(s.out) == 0 {
		return nil
	}
	var w io.Writer = s.imp.cfg.Journal
	if s.imp.cfg.Journal == nil {
		w = s.imp.cfg.Out
		s.imp.outMu.Lock()
		defer s.imp.outMu.Unlock()
	}
	if _, err := w.Write(s.out); err != nil {
		return fmt.Errorf("%w: %w", ErrUnmapped, err)
	}
	return nil
}

func (s *sender) newKey() (string, error) {
	var id cloakroom.Pseudonym
	if _, err := io.ReadFull(s.imp.cfg.Rand, id[:]); err != nil {
		return "", fmt.Errorf("draw idempotency key: %w", err)
	}
	id.SetRandomForm()
	return id.String(), nil
}
