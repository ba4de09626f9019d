package main

import (
	"fmt"
	"time"

	"github.com/vbauerster/mpb/v8"
	"github.com/vbauerster/mpb/v8/decor"

	"cloakroom/cmd/cloakroom/importer"
	"cloakroom/cmd/cloakroom/rows"
)

// progress shows a progress bar for an import, on a terminal only. stop removes the bar.
func (a *app) progress(imp *importer.Importer, file *rows.File) (stop func()) {
	if !isTerminal(a.err) {
		return func() {}
	}
	_, size := file.Progress()
	began := time.Now()
	rate := func(decor.Statistics) string {
		n := imp.Progress()
		return fmt.Sprintf("%d rows  %.0f/s  ", n, float64(n)/max(time.Since(began).Seconds(), 0.001))
	}
	bars := mpb.New(mpb.WithOutput(rawWriter(a.err)), mpb.WithWidth(40), mpb.WithRefreshRate(200*time.Millisecond))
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

// restartProgress returns a progress bar for the groups that tolerate the loss of a node again.
func (a *app) restartProgress() func(done, of int) { return a.progressBar("groups whole") }

// progressBar returns a function that updates a progress bar, on a terminal only. A call with
// (0, 0) removes the bar, and may be repeated.
func (a *app) progressBar(what string) func(done, of int) {
	if !isTerminal(a.err) {
		return func(int, int) {}
	}
	var bars *mpb.Progress
	var bar *mpb.Bar
	return func(done, of int) {
		if of > 0 && bar == nil {
			bars = mpb.New(mpb.WithOutput(rawWriter(a.err)), mpb.WithWidth(40))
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
