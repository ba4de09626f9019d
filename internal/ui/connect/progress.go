package connect

import (
	"fmt"
	"io"
	"time"

	"cloakroom/client"
	"cloakroom/internal/ui/cli"
)

// progressLineEvery is the least time between two lines about the progress of a request.
const progressLineEvery = 5 * time.Second

// PrintProgress returns a function for [client.Config.Progress] that writes lines to w.
func PrintProgress(w io.Writer) func(client.Progress) {
	var printed time.Time
	var last client.Progress
	again := ""
	return func(p client.Progress) {
		if p.Field == "" && last.Field != "" {
			return // between two checks
		}
		if p.Field != last.Field {
			again = ""
		} else if p.Percent < last.Percent {
			again = " again"
		}
		last = p
		if time.Since(printed) < progressLineEvery {
			return
		}
		printed = time.Now()
		if p.Field == "" {
			fmt.Fprintln(w, "No answer yet: the node is checking stored values, or waiting for a leader…")
			return
		}
		fmt.Fprintf(w, "Checking %s for duplicates%s: %d %%\n", cli.Printable(p.Field), again, p.Percent)
	}
}
