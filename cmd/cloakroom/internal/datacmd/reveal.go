package datacmd

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"cloakroom"
	"cloakroom/client"
	"cloakroom/internal/problem"
	"cloakroom/internal/ui/cli"
	"cloakroom/internal/ui/connect"
)

const (
	revealFor    = 30 * time.Second // how long reveal caches a name, and how long it waits to retry after a failure
	revealPeople = 200_000          // how many names it keeps
	revealRunes  = 200              // how much of a name it shows
)

func revealCommand(env *cli.Env, dialer *connect.Dialer) *cobra.Command {
	r := &revealer{now: time.Now}
	var q client.Query
	c := &cobra.Command{
		Use:   "reveal [FILE]",
		Short: "Show a log with names in place of markers",
		Long: `Reveal copies FILE or standard input, and shows a name in place of each marker:

  journalctl -f -u shop | cloakroom reveal --purpose support

A marker is recognised wherever no letter or digit follows it, so also in user=MARKER,
in /users/MARKER and in an e-mail alias. A person who is erased, restricted or unknown
gets a label such as "Person 0b5c". Every read is audited and counts against your
budget. A name is kept for 30 seconds, so an erasure shows within that time.

With --pseudonyms it also looks up every UUID, and leaves the unknown ones as they
are. A request id then costs as much budget as a person.

The output has no control character except newline and tab: others appear as in
\u001b, and CRLF becomes a newline. A name stays on its line, is cut after 200
characters, and has a backslash before each quote and backslash.

If the budget is used up or the cluster is unreachable, reveal prints a warning and
continues. It leaves the markers that it cannot resolve unchanged, and exits with 3 at
the end. After any other refusal it stops, names the last line, and exits with 1.`,
		Args: cobra.MaximumNArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			in, err := env.Open(strings.Join(args, ""), "the log")
			if err != nil {
				return err
			}
			defer in.Close()
			if !c.Flags().Changed("timeout") {
				dialer.Timeout = 10 * time.Second // short, because the output stalls during each request
			}
			nodes, err := dialer.APIForEachNode(func(cfg *client.Config) { cfg.PartialBudget = true })
			if err != nil {
				return err
			}
			defer closeAll(nodes)
			q.Fields = []string{r.field}
			reader := newResolver(nodes, nil, q.Fields)
			r.resolve = func(ids []cloakroom.Pseudonym) (*client.Resolved, error) {
				return reader.resolveAll(c.Context(), ids, q, io.Discard)
			}
			r.out, r.warnings = cli.Escape(env.Out), env.Err
			return r.copy(in)
		},
	}
	c.Flags().StringVar(&r.field, "field", "display_name", "field to show")
	c.Flags().StringVar(&q.Purpose, "purpose", "", "what the values are for")
	c.Flags().BoolVar(&r.pseudonyms, "pseudonyms", false, "also replace pseudonyms, not only markers")
	return c
}

// revealer copies a log and replaces its markers. It resolves the ids of each read in one request, and never waits for more input.
type revealer struct {
	field         string
	pseudonyms    bool
	resolve       func([]cloakroom.Pseudonym) (*client.Resolved, error)
	now           func() time.Time
	out, warnings io.Writer // out escapes control characters

	names       map[cloakroom.Pseudonym]shownName
	markers     map[[cloakroom.MarkerLen]byte]cloakroom.Pseudonym // parsing each one again would take a third of the time
	namesExpire time.Time
	pausedUntil time.Time
	failure     error // why the last ids could not be read
	warnedAt    time.Time
	unread      int // how many ids were left as they are
	lines       int
	inLine      bool // the output does not end with a newline
	mentions    []mention
	buffer      []byte
}

// shownName is what a person's id becomes. The zero value leaves the id as it is.
type shownName struct {
	text    string
	isLabel bool
}

// mention is a marker or a pseudonym in a text.
type mention struct {
	start, end int
	id         cloakroom.Pseudonym
}

// copy copies in to the output, and ends the last line. Ctrl-C ends the input.
func (r *revealer) copy(in io.Reader) error {
	text := make([]byte, 0, 64<<10)
	var err error
	for err == nil {
		var n int
		n, err = in.Read(text[len(text):cap(text)])
		text = text[:len(text)+n]
		done, failed := r.write(text, err != nil)
		if failed != nil {
			err = failed
		}
		text = text[:copy(text, text[done:])]
	}
	whole := r.lines
	if r.inLine {
		if _, err := io.WriteString(r.out, "\n"); err != nil {
			return err
		}
	}
	switch {
	case err != io.EOF && !errors.Is(err, cli.ErrInterrupted) && !errors.Is(err, context.Canceled):
		return &cli.PartialError{Err: fmt.Errorf("the output stops after %d whole lines: %w", whole, err)}
	case r.unread > 0:
		err = fmt.Errorf("no line was left out, but some ids (%d) were not replaced: %w", r.unread, r.failure)
		return &cli.PartialError{Err: cli.WithCode(cli.ExitNotNow, err)}
	}
	return nil
}

// write prints text with names in place of ids, and returns the bytes consumed. The rest may be an id that
// continues in the next read.
func (r *revealer) write(text []byte, last bool) (done int, _ error) {
	if now := r.now(); !now.Before(r.namesExpire) || len(r.names) >= revealPeople || len(r.markers) >= revealPeople {
		r.names, r.markers = map[cloakroom.Pseudonym]shownName{}, map[[cloakroom.MarkerLen]byte]cloakroom.Pseudonym{}
		r.namesExpire = now.Add(revealFor)
	}
	done = r.findMentions(text, last)
	if err := r.lookUp(); err != nil {
		return 0, err
	}
	out, from := r.buffer[:0], 0
	for _, m := range r.mentions {
		name := r.names[m.id]
		if name.text == "" {
			r.unread++
		} else if !name.isLabel || m.end-m.start == cloakroom.MarkerLen { // an unknown UUID may be a request's id
			out, from = append(append(out, text[from:m.start]...), name.text...), m.end
		}
	}
	out = append(out, text[from:done]...)
	r.buffer = out
	if len(out) == 0 {
		return done, nil
	}
	if bytes.IndexByte(out, '\r') >= 0 {
		out = bytes.ReplaceAll(out, []byte("\r\n"), []byte("\n"))
	}
	r.lines, r.inLine = r.lines+bytes.Count(out, []byte("\n")), out[len(out)-1] != '\n'
	_, err := r.out.Write(out)
	return done, err
}

// findMentions lists the ids in text[:done]. Unless last is set, done excludes a tail that may be an incomplete id or CRLF.
func (r *revealer) findMentions(text []byte, last bool) (done int) {
	r.mentions, done = r.mentions[:0], len(text)
	for !last && done > max(len(text)-cloakroom.PseudonymTextLen, 0) && (isAlphanumeric(text[done-1]) || text[done-1] == '-') {
		done--
	}
	if !last && bytes.HasSuffix(text, []byte("\r")) {
		done--
	}
	for i := 0; i < done; i++ {
		if !r.pseudonyms { // only markers are wanted, and they begin with "ck": jump to the byte before the next k
			next := bytes.IndexAny(text[i+1:], "kK")
			if next < 0 {
				break
			}
			i += next
		}
		end, err := 0, cloakroom.ErrMalformedID
		var id cloakroom.Pseudonym
		if (text[i] == 'c' || text[i] == 'C') && endsWord(text, i+cloakroom.MarkerLen, last) && (text[i+1] == 'k' || text[i+1] == 'K') {
			end = i + cloakroom.MarkerLen
			id, err = r.parseMarker([cloakroom.MarkerLen]byte(text[i:end]))
		} else if r.pseudonyms && i+8 < len(text) && text[i+8] == '-' && endsWord(text, i+cloakroom.PseudonymTextLen, last) {
			end = i + cloakroom.PseudonymTextLen
			id, err = cloakroom.ParsePseudonym(text[i:end])
		}
		if err == nil {
			r.mentions = append(r.mentions, mention{i, end, id})
			i, done = end-1, max(done, end)
		}
	}
	return done
}

func (r *revealer) parseMarker(text [cloakroom.MarkerLen]byte) (id cloakroom.Pseudonym, err error) {
	id, known := r.markers[text]
	if known {
		return id, nil
	}
	id, err = cloakroom.ParseMarker(string(bytes.ToLower(text[:])))
	if err == nil {
		r.markers[text] = id
	}
	return id, err
}

// endsWord reports whether text is known to have no letter or digit at end.
func endsWord(text []byte, end int, last bool) bool {
	return end < len(text) && !isAlphanumeric(text[end]) || end == len(text) && last
}

func isAlphanumeric(b byte) bool { return b|0x20-'a' < 26 || b-'0' < 10 }

// lookUp resolves the names of the mentioned people. It returns only permanent errors.
func (r *revealer) lookUp() error {
	if r.now().Before(r.pausedUntil) {
		return nil
	}
	var ids []cloakroom.Pseudonym
	for _, m := range r.mentions {
		if _, asked := r.names[m.id]; !asked {
			r.names[m.id], ids = shownName{}, append(ids, m.id)
		}
	}
	if len(ids) == 0 {
		return nil
	}
	got, err := r.resolve(ids)
	if err != nil {
		away := errors.As(err, new(*client.UnreachableError)) || errors.Is(err, context.DeadlineExceeded)
		if errors.Is(err, context.Canceled) || !away && !problem.Temporary(err) {
			return err
		}
		r.pausedUntil = r.now().Add(revealFor)
		r.warn(err)
		return nil
	}
	for _, id := range got.Missing {
		r.names[id] = nameToShow(id, "")
	}
	for id, fields := range got.Subjects {
		r.names[id] = nameToShow(id, fields[r.field].Text())
	}
	if len(got.Unavailable) > 0 {
		r.warn(cloakroom.ErrUnavailable)
	} else if len(got.Subjects)+len(got.Missing) < len(ids) {
		r.warn(cloakroom.ErrBudgetExceeded)
	}
	return nil
}

// warn notes why ids stay as they are, and prints the reason once a minute.
func (r *revealer) warn(err error) {
	r.failure = err
	if r.now().Sub(r.warnedAt) >= time.Minute {
		r.warnedAt = r.now()
		fmt.Fprintf(r.warnings, "cloakroom: from line %d on, some ids are not replaced: %s\n", r.lines+1, cli.Printable(cli.ErrorText(err)))
	}
}

var quoteEscaper = strings.NewReplacer(`"`, `\"`, `\`, `\\`)

// nameToShow returns value on one line, shortened and with quotes escaped. For an empty value it returns a label, "Person 1a2b".
func nameToShow(id cloakroom.Pseudonym, value string) shownName {
	name := []rune(strings.Join(strings.Fields(value), " "))
	if len(name) == 0 {
		return shownName{"Person " + id.String()[:4], true}
	}
	if len(name) > revealRunes {
		name = append(name[:revealRunes], '…')
	}
	return shownName{text: quoteEscaper.Replace(string(name))}
}
