// Package progressbar shows the progress of a command on a terminal. It is not part of package cli, so that
// cloakroom-node does not link its libraries.
package progressbar

import (
	"io"

	"github.com/vbauerster/mpb/v8"
	"github.com/vbauerster/mpb/v8/decor"

	"cloakroom/internal/ui/cli"
)

// New returns a function that updates a progress bar, on a terminal only. A call with
// (0, 0) removes the bar, and may be repeated.
func New(w io.Writer, what string) func(done, of int) {
	if !cli.IsTerminal(w) {
		return func(int, int) {}
	}
	var bars *mpb.Progress
	var bar *mpb.Bar
	return func(done, of int) {
		if of > 0 && bar == nil {
			bars = mpb.New(mpb.WithOutput(cli.Unescaped(w)), mpb.WithWidth(40))
			bar = bars.AddBar(int64(of), mpb.BarRemoveOnComplete(),
				mpb.PrependDecorators(decor.CountersNoUnit("%d of %d "+what)), mpb.AppendDecorators(decor.Elapsed(decor.ET_STYLE_GO)))
		}
		switch {
		case of > 0:
			bar.SetCurrent(int64(min(done, of-1)))
		case bar != nil:
			bar.Abort(true)
			bars.Wait()
			bar = nil
		}
	}
}
