package datacmd

import (
	"bufio"
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/vbauerster/mpb/v8"
	"github.com/vbauerster/mpb/v8/decor"

	"cloakroom/cmd/internal/importer"
	"cloakroom/cmd/internal/rows"
	"cloakroom/internal/charset"
	"cloakroom/internal/ui/cli"
	"cloakroom/internal/wholefile"
)

// printImported prints the summary of an import.
func printImported(w io.Writer, s importer.Summary, took time.Duration, update bool) {
	done, verb, skipped := s.Deposited, "deposited", "in the map already"
	if update {
		done, verb, skipped = s.Updated, "updated", "no value"
	}
	rate := float64(done) / max(took.Seconds(), 1e-9)
	fmt.Fprintf(w, "%d rows: %d %s, %d skipped (%s), %d rejected, in %v (%.0f/s)\n",
		s.Read, done, verb, s.Skipped, skipped, s.Rejected, took.Round(time.Millisecond), rate)
	leftOutRows := "rows left out as totals or notices"
	if s.LeftOutRows == 1 {
		leftOutRows = "row left out as a total or a notice"
	}
	for _, more := range []struct {
		count int64
		text  string
	}{
		{s.Restored, "restored under the pseudonyms of the map"},
		{s.Erased, "erased, and so not restored"},
		{s.LeftOutRows, leftOutRows},
		{s.LeftOut, "bad values left out"},
		{s.Linked, "linked to people who were stored already, and who keep their values"},
		{s.Tied, "sources tied"},
		{s.Untied, "sources not tied"},
		{s.Unknown, "rows were in flight when the import stopped; they may or may not be stored"},
	} {
		if more.count > 0 {
			fmt.Fprintf(w, "%d %s.\n", more.count, more.text)
		}
	}
}

// printStopped prints the line at which an import stopped early, and what a second run would do.
func printStopped(w io.Writer, line int, cfg *importer.Config, cause error) {
	later := "The map lists every row that is known to be stored. A second run would store those again."
	switch {
	case cfg.Journal != nil:
		later = "Run the same command again for the rest."
	case cfg.Update != nil:
		later = "To go on, remove the rows above that line, but keep the header: a second run writes every row again."
	case cfg.Key != "" || errors.Is(cause, importer.ErrUnmapped):
		later = "Some later rows may be stored too."
	}
	fmt.Fprintf(w, "The import stopped early, and is complete only above line %d. %s\n", line, later)
}

// shownRejects is how many bad rows are listed on standard error.
const shownRejects = 20

// rejects collects bad rows. It keeps those with the lowest line numbers for standard error, and
// writes all to the file of --rejects, if given.
type rejects struct {
	first []rows.Fault // the lowest lines seen, unordered, at most shownRejects
	count int
	file  *wholefile.File // or nil
	lines *bufio.Writer   // writes to file; remembers its first error
}

func newRejects(path string) (*rejects, error) {
	r := &rejects{}
	if path == "" {
		return r, nil
	}
	if path == "-" {
		path = "/dev/stdout"
	}
	var err error
	if r.file, err = wholefile.Overwrite(path, 0o600); err != nil {
		return nil, fmt.Errorf("--rejects: %w", err)
	}
	if needsMark(path) {
		if _, err = io.WriteString(r.file, charset.Mark); err != nil {
			r.discard()
			return nil, fmt.Errorf("--rejects: %w", err)
		}
	}
	r.lines = bufio.NewWriter(cli.Escape(r.file))
	_, err = r.lines.WriteString("line,column,reason\n")
	return r, err
}

// add records a bad row. The importer never calls it concurrently.
func (r *rejects) add(fault rows.Fault) {
	r.count++
	if r.file != nil {
		quote := func(s string) string { return `"` + strings.ReplaceAll(s, `"`, `""`) + `"` }
		fmt.Fprintf(r.lines, "%d,%s,%s\n", fault.Line, quote(fault.Column), quote(fault.Reason))
	}
	if len(r.first) < shownRejects {
		r.first = append(r.first, fault)
		return
	}
	last := 0
	for i := range r.first {
		if r.first[i].Line > r.first[last].Line {
			last = i
		}
	}
	if fault.Line < r.first[last].Line {
		r.first[last] = fault
	}
}

const leftOut = "left out: "

// addValue records a bad value that was left out of a stored person.
func (r *rejects) addValue(fault rows.Fault) {
	fault.Reason = leftOut + fault.Reason
	r.add(fault)
}

// print lists the first bad rows.
func (r *rejects) print(w io.Writer) {
	slices.SortFunc(r.first, func(a, b rows.Fault) int { return cmp.Compare(a.Line, b.Line) })
	var b bytes.Buffer
	for i := range r.first {
		if !strings.HasPrefix(r.first[i].Reason, leftOut) {
			b.WriteString("rejected ")
		}
		fmt.Fprintln(&b, cli.Printable(r.first[i].Error()))
	}
	if more := r.count - len(r.first); more > 0 {
		fmt.Fprintf(&b, "… and %d more (all of them: --rejects FILE)\n", more)
	}
	w.Write(b.Bytes())
}

// close writes the file, and replaces any earlier file of that name.
func (r *rejects) close() error {
	if r.file == nil {
		return nil
	}
	defer r.file.Discard()
	err := r.lines.Flush()
	if err == nil {
		err = r.file.Commit()
	}
	if err != nil {
		return fmt.Errorf("write rejects: %w", err)
	}
	return nil
}

func (r *rejects) discard() {
	if r.file != nil {
		r.file.Discard()
	}
}

// showProgress shows a progress bar for an import, on a terminal only. stop removes the bar.
func showProgress(env *cli.Env, imp *importer.Importer, file *rows.File) (stop func()) {
	if !cli.IsTerminal(env.Err) {
		return func() {}
	}
	_, size := file.Progress()
	began := time.Now()
	rate := func(decor.Statistics) string {
		n := imp.Progress()
		return fmt.Sprintf("%d rows  %.0f/s  ", n, float64(n)/max(time.Since(began).Seconds(), 0.001))
	}
	bars := mpb.New(mpb.WithOutput(cli.Unescaped(env.Err)), mpb.WithWidth(40), mpb.WithRefreshRate(200*time.Millisecond))
	after := []decor.Decorator{decor.Any(rate)}
	if size > 0 {
		after = append(after, decor.AverageETA(decor.ET_STYLE_GO), decor.Name(" left"))
	}
	bar := bars.AddBar(size, mpb.BarRemoveOnComplete(),
		mpb.PrependDecorators(decor.Percentage()), mpb.AppendDecorators(after...))
	done := make(chan struct{})
	finished := make(chan struct{})
	go func() { // ends when stop closes done
		defer close(finished)
		tick := time.NewTicker(200 * time.Millisecond)
		defer tick.Stop()
		for {
			select {
			case <-tick.C:
				bytes, _ := file.Progress()
				bar.SetCurrent(min(bytes, max(size-1, 0)))
			case <-done:
				bar.Abort(true)
				return
			}
		}
	}()
	return func() {
		close(done)
		<-finished
		bars.Wait()
	}
}
