package audit

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"time"

	"cloakroom"
)

// Span is the time interval [From, To). A zero bound is unlimited.
type Span struct{ From, To time.Time }

// WholeHours widens the span to whole hours, because the log names a person only once an hour for each kind of read.
func (s Span) WholeHours() Span {
	return Span{s.From.UTC().Truncate(time.Hour), s.To.UTC().Add(time.Hour - 1).Truncate(time.Hour)}
}

// Overlaps reports whether any time between a and b lies in the span.
func (s Span) Overlaps(a, b time.Time) bool {
	if b.Before(a) {
		a, b = b, a
	}
	return !b.Before(s.From) && (s.To.IsZero() || a.Before(s.To))
}

// Anchor is a [Head] that a node reported to the directory, and the time of that report. The node's log
// must still contain that entry, or else it was cut short or rewritten.
type Anchor struct {
	Node string
	Head Head
	At   time.Time
	// Required says that the directory knows of no loss of the entry, so no line can excuse its absence.
	Required bool `json:",omitempty"`
}

// Query selects the lines that name one of People. Without People, it selects all lines of Principal
// and Actor that name any person. An empty Principal or Actor matches any. A list of reads includes the calls
// that confirm a value without returning it.
type Query struct {
	Span
	People    []cloakroom.Pseudonym
	Principal string
	Actor     string
	// History also asks for the calls that returned no values (see [Reads.Write]), and for the actor of each line.
	History bool
	// Refused also asks for the actors of Principal whose requests a budget has refused.
	Refused bool
	// Changes, with History, leaves out reads, and lists people even without Principal and Actor.
	Changes bool `json:",omitempty"`
	// Address, if set, selects only the calls from this IP address.
	Address string `json:",omitempty"`
}

// Line is a line that a [Search] found.
type Line struct {
	Time, Since                               time.Time
	Principal, Address, Action, Form, Purpose string
	Request, Actor, Outcome, Effect           string
	Fields, Cleared                           []string
	Times                                     int
	Call                                      bool `json:"-"` // the line comes from [Reads.Write], not from a read
	// People is set unless the query names people. It is valid until the next line.
	People []cloakroom.Pseudonym `json:"-"`
}

// Search searches one log. It verifies the hash chain as it reads, so it
// can report where lines are missing or were changed. Call either Files or Memory, once.
type Search struct {
	Query
	Keys         Keys
	ActorKeys    ActorKeys     // required if History or Refused is set
	Replaced     []Replacement // oldest first
	Now          time.Time     // zero: not known
	Found        func(*Line)
	FoundRefused func(actor string)
	// FoundCall, if set, gets the lines of Principal that are no reads, without their people, until it returns false.
	FoundCall func(*Line) bool
	// Progress, if set, gets the increases of the bytes that a scan of files has read, and of those that it must read.
	Progress func(done, total int64)
	// Yield, if set, runs after each line of a scan.
	Yield func()
	// Index, if set, speeds up a query for People. Found then gets the newest sections of the log first, and may get a
	// line twice. Other queries skip the sections outside the span with it.
	Index *Index
	// Anchors holds the reported entries to look for. The search removes those that it finds, those that lie
	// in files outside the span, and those that are part of Gaps or Lost.
	Anchors []Anchor
	// Expected has the outlines and the accepted losses of the log's name. The search ignores its anchors.
	Expected Expected
	// Gaps says in words why lines may be missing from the result.
	Gaps []string
	// GapEnds has, for some of Gaps, the time after which they lack nothing.
	GapEnds map[string]time.Time
	// GapsBefore has, for those of Gaps that lie before the start of the log, the entry after them. Such a gap lacks
	// nothing if that entry follows one of the Ends of another search, which reports its own gaps.
	GapsBefore map[string]Start
	Ends       []Head
	// FirstCall is when the earliest call began that names one of People. Fresh has those of People who are in a line
	// with [Entry.Fresh] or [Entry.Drawn].
	FirstCall time.Time
	Fresh     []cloakroom.Pseudonym
	// Lost has the losses that restores have recorded in the log.
	Lost []Loss
	// Unnamed is the time of the last change that an older release recorded without naming its people.
	Unnamed time.Time

	list   []logFile // all files, with those that the search skips
	copied bool      // no node writes these files
	logs   []extent  // what the search has seen
	found  []Anchor  // those that logs have
	breaks int       // counts the extents and their holes

	key       monthKey[Cipher]
	actorKey  monthKey[AEAD]
	chain     chain
	repeats   repeats
	last      time.Time     // time of the previous line
	by        []byte        // the "principal" member, encoded as in a line
	address   []byte        // the same for "address"
	tokens    [][]byte      // the quoted audit tokens of People for the current month
	rawTokens []EncryptedID // the same, not quoted
	timedOut  bool
	people    []cloakroom.Pseudonym
	buffer    []byte
	unnamed   int       // reads that an older release recorded without naming people
	older     time.Time // time of the last of those reads
}

// Files searches the files of a log. It skips those that lie over an hour outside the span.
func (s *Search) Files(ctx context.Context, files FileSet) {
	s.begin()
	defer s.end()
	if s.Index != nil {
		files = s.Index.cached(files)
	}
	list, faults := files.listFiles(ctx)
	s.list = list
	s.copied = files.Live == ""
	for _, fault := range faults {
		s.gap("%s", fault)
	}
	if _, err := os.Stat(filepath.Join(files.Dir, NoEntries)); err != nil && len(list) == 0 && files.Live == "" {
		s.gap("the folder for its log has no entries")
	}
	start, end := s.filesInSpan(list)
	for i := range start {
		s.dropAnchorsIn(&list[i], &list[i+1])
	}
	list = list[start:]
	end -= start
	if s.Index == nil || len(s.People) == 0 || s.Refused {
		s.scan(ctx, files, list[:end])
	} else {
		end = s.searchPerson(ctx, files, list, end)
	}
	if s.timedOut {
		s.Anchors = nil
	} else if end < len(list) {
		next := &list[end]
		s.recordEntry(next.first, next.at)
		s.recordLine([]byte(next.firstLine))
		if s.copied {
			s.Ends = append(s.Ends, files.lastHead())
		}
		s.dateFirstEntry(next.secondAt)
		s.dropAnchorsFrom(next)
		for _, skipped := range list[end:] {
			if skipped.loss.Seq > 0 { // it shows that a restore has lost nothing earlier
				s.Lost = append(s.Lost, skipped.loss)
			}
		}
	}
}

// scan reads the files line by line, oldest first.
func (s *Search) scan(ctx context.Context, files FileSet, list []logFile) {
	for _, v := range list {
		s.Progress(0, v.size)
	}
	for _, v := range list {
		f, err := files.reopen(ctx, v.name, v.id())
		if err == nil {
			err = errors.Join(s.scanFile(ctx, f, &v), f.Close())
		}
		if ctx.Err() != nil {
			s.gap("the search ran out of time in %s, at %s: ask for a shorter time", v.name, formatTime(s.last))
			s.timedOut = true
			return
		} else if err != nil {
			s.unreadable(&v, err)
		}
	}
}

type progressReader struct {
	file     io.Reader
	progress func(done, total int64)
}

func (r progressReader) Read(p []byte) (int, error) {
	n, err := r.file.Read(p)
	r.progress(int64(n), 0)
	return n, err
}

func (s *Search) unreadable(v *logFile, err error) {
	s.gap("%s cannot be read to its end: %v", v.name, err)
}

// Memory searches the lines of [Log.Recent].
func (s *Search) Memory(ctx context.Context, lines []byte) {
	s.begin()
	defer s.end()
	if err := s.read(ctx, bytes.NewReader(lines)); err != nil {
		s.gap("the log cannot be read to its end: %v", err)
	}
}

// begin derives the search's working state from its exported fields. Call end afterwards, which closes the ciphers.
func (s *Search) begin() {
	// People and actors are encrypted under different keys. A line needs those that were in use when it was written.
	s.key.keys = s.Keys
	replaceKeys(&s.key, s.Replaced)
	s.actorKey.keys = s.ActorKeys
	replaceActorKeys(&s.actorKey, s.Replaced)

	// The query's principal and address are encoded as in a line, so other lines are skipped without parsing.
	s.by = appendMember(nil, `,"principal":`, s.Principal)
	s.address = appendMember(nil, `,"address":`, s.Address)

	s.chain = newChain(Head{})       // no line is checked yet
	s.buffer = make([]byte, 128<<10) // for the scanner of each file
	s.GapEnds = map[string]time.Time{}
	s.GapsBefore = map[string]Start{}
	if s.Progress == nil {
		s.Progress = func(int64, int64) {}
	}
}

func (s *Search) end() {
	s.key.close()
	s.actorKey.close()
	s.reportGaps()
	if s.unnamed > 0 {
		s.gap("%d reads up to %s were recorded by an older program, which names nobody", s.unnamed, formatTime(s.older))
	}
}

// gap adds a text to s.Gaps, once. After maxFaults texts, it only notes that there are more.
func (s *Search) gap(format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	if slices.Contains(s.Gaps, text) {
		return
	}
	switch {
	case len(s.Gaps) < maxFaults:
		s.Gaps = append(s.Gaps, text)
	case len(s.Gaps) == maxFaults:
		s.Gaps = append(s.Gaps, moreGaps)
	}
}

func (s *Search) dropAnchors(which func(Anchor) bool) {
	s.Anchors = slices.DeleteFunc(s.Anchors, which)
}

func (s *Search) read(ctx context.Context, file io.Reader) error {
	text, _, err := Decompress(file)
	if err != nil {
		return err
	}
	lines := bufio.NewScanner(text)
	lines.Buffer(s.buffer, maxLine)
	for ctx.Err() == nil && lines.Scan() {
		s.line(lines.Bytes())
		if s.Yield != nil {
			s.Yield()
		}
	}
	return errors.Join(lines.Err(), ctx.Err())
}

// line links and matches the next line of the log.
func (s *Search) line(line []byte) {
	if s.repeats.skip(&s.chain, line) {
		return
	}
	covered, head, whole := splitLine(line)
	if !whole { // a torn line: its request was never answered, or else the next entry's number shows the gap
		return
	}
	loss, lost := parseLoss(covered, head)
	if lost && head.Seq <= s.chain.head.Seq { // somebody has put the lost entries back
		return
	}
	s.link(covered, head)
	if lost {
		s.recordLoss(loss)
	}
	s.matchEntry(covered, head.Seq)
}

// matchEntry matches an entry whose time is in s.last.
func (s *Search) matchEntry(covered []byte, seq uint64) {
	if err := s.match(covered); err != nil {
		s.gap("entry %d cannot be read: %v", seq, err)
	}
}

func (s *Search) isAnchor(head Head) bool {
	for i := range s.Anchors {
		if s.Anchors[i].Head.Seq == head.Seq && s.Anchors[i].Head == head {
			return true
		}
	}
	return false
}

// link verifies a line's hash against the previous line, and makes it the head of the hash chain.
func (s *Search) link(covered []byte, head Head) {
	if head.Seq == 1 {
		s.chain.head = Head{}
	}
	at := timeOf(covered)
	wrongHash := head.Seq == s.chain.head.Seq+1 && s.chain.next(covered) != head
	switch {
	case !wrongHash:
		s.recordEntry(head, at)
	case head.Seq > 1 && s.chainHasEnded(at):
		s.beginLog(head, at)
	default:
		s.gap("entry %d, or the one before it, was changed", head.Seq)
		s.recordEntry(head, at)
	}
	s.recordLine(covered)
	if s.log().atHead {
		s.recordHead(head)
	}
}

// timeOf returns the time of a line, or the zero time.
func timeOf(line []byte) (at time.Time) {
	text, _, _ := bytes.Cut(bytes.TrimPrefix(line, []byte(lineStart)), []byte(`"`))
	_ = at.UnmarshalText(text) // a damaged line fails its hash
	return at
}

func later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}

func formatTime(t time.Time) string { return t.UTC().Format(time.RFC3339) }
