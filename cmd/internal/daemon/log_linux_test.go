package daemon

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"regexp"
	"syscall"
	"testing"

	"cloakroom/cmd/internal/failure"
	"cloakroom/internal/ui/cli"
	"cloakroom/internal/ui/connect"
)

func TestLogLinesHavePriorityPrefixesOnlyForTheSystemdJournal(t *testing.T) {
	for _, format := range []string{"text", "json"} {
		stream, err := os.Create(filepath.Join(t.TempDir(), "stream"))
		must(t, err)
		defer stream.Close()
		var stat syscall.Stat_t
		must(t, syscall.Stat(stream.Name(), &stat))
		env := &cli.Env{Err: stream}
		t.Setenv("JOURNAL_STREAM", "1:1") // inherited
		OpenLog(env, format, nil).Info("a")
		t.Setenv("JOURNAL_STREAM", fmt.Sprintf("%d:%d", stat.Dev, stat.Ino))
		log := OpenLog(env, format, slog.LevelDebug)
		log.Debug("b")
		log.Info("level=ERROR")
		log.Warn("d")
		failure.Report(env, connect.NewDialer(env), errors.New("two\nlines"))
		text, err := os.ReadFile(stream.Name())
		if !regexp.MustCompile(`^(\{")?time.*\n<7>.*\n<6>.*\n<4>.*\n<3>.*\n$`).Match(text) {
			t.Errorf("%s: %v\n%s", format, err, text)
		}
	}
}
