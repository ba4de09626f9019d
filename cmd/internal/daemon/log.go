package daemon

import (
	"log/slog"

	"cloakroom/cmd/internal/systemd"
	"cloakroom/internal/nodefile"
	"cloakroom/internal/ui/cli"
)

// OpenLog returns the node's logger, which writes to standard error.
func OpenLog(env *cli.Env, format string, level slog.Leveler) *slog.Logger {
	w, options := env.Err, &slog.HandlerOptions{Level: level}
	if systemd.IsJournal(w) {
		w, options.ReplaceAttr, env.OnlyLog = systemd.Journal{To: w}, withoutTime, true
	}
	log := slog.New(slog.NewTextHandler(w, options))
	if format == "json" {
		log, env.OnlyLog = slog.New(slog.NewJSONHandler(w, options)), true
	}
	env.Log.Store(log)
	return log
}

// withoutTime drops the time of a line, which the journal keeps itself.
func withoutTime(groups []string, attr slog.Attr) slog.Attr {
	if len(groups) == 0 && attr.Key == slog.TimeKey {
		return slog.Attr{}
	}
	return attr
}

func setLogLevel(level *slog.LevelVar, f *nodefile.File) {
	if level.UnmarshalText([]byte(f.Log.Level)) != nil {
		panic("daemon: a log level that slog does not know") // nodefile has validated the level
	}
}
