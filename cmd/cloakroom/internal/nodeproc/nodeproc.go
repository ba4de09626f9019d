// Package nodeproc prepares a process that runs nodes. It holds what packages daemon and dev both
// need.
package nodeproc

import (
	"fmt"
	"io"
)

// WarnOfFilter prints an error of Memory.CheckFilter as a warning, for commands without a log.
func WarnOfFilter(w io.Writer, filtered error) {
	if filtered != nil {
		fmt.Fprintf(w, "cloakroom: warning: root can read the keys in memory, because %v.\n", filtered)
	}
}
