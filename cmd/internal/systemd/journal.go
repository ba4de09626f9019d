package systemd

import (
	"bytes"
	"fmt"
	"io"
	"os"

	"cloakroom/internal/osfile"
)

// IsJournal reports whether w is connected to the journal. The presence of JOURNAL_STREAM is not
// enough, because a process with redirected output inherits it too (systemd.exec(5)).
func IsJournal(w io.Writer) bool {
	file, ok := w.(*os.File)
	if !ok {
		return false
	}
	info, err := file.Stat()
	if err != nil {
		return false
	}
	inode := osfile.InodeOf(info)
	return os.Getenv("JOURNAL_STREAM") == fmt.Sprintf("%d:%d", inode.Device, inode.Number)
}

// Journal is a writer that prefixes each line with a priority, which the journal strips (sd-daemon(3)).
type Journal struct{ To io.Writer }

// Write writes one line of log/slog, text or JSON. The line must begin with its level.
func (j Journal) Write(line []byte) (int, error) {
	level := bytes.TrimPrefix(bytes.TrimPrefix(line, []byte("level=")), []byte(`{"level":"`))
	priority := "<6>"
	switch {
	case bytes.HasPrefix(level, []byte("ERROR")):
		priority = "<3>"
	case bytes.HasPrefix(level, []byte("WARN")):
		priority = "<4>"
	case bytes.HasPrefix(level, []byte("DEBUG")):
		priority = "<7>"
	}
	n, err := j.To.Write(append([]byte(priority), line...))
	return max(n-len(priority), 0), err
}
