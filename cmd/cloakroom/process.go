package main

import (
	"fmt"
	"io"
)

// warnOfFilter prints an error of Memory.CheckFilter as a warning, for commands without a log.
func warnOfFilter(w io.Writer, filtered error) {
	if filtered != nil {
		fmt.Fprintf(w, "cloakroom: warning: root can read the keys in memory, because %v.\n", filtered)
	}
}
