package daemon

import (
	"context"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"

	"cloakroom/cmd/cloakroom/internal/failure"
	"cloakroom/cmd/cloakroom/nodefile"
)

// notifyHangup returns a channel that receives each SIGHUP until stop is called. An unhandled SIGHUP
// ends the process, so a node keeps the handler for its whole run.
func notifyHangup() (hangup chan os.Signal, stop func()) {
	hangup = make(chan os.Signal, 1)
	signal.Notify(hangup, syscall.SIGHUP)
	return hangup, func() { signal.Stop(hangup) }
}

// startReloader reloads the configuration file on each SIGHUP, and watches the files of api.tls and
// browser.tls, until stop is called.
func (s *server) startReloader(ctx context.Context, hangup <-chan os.Signal) (stop func()) {
	return inBackground(ctx, func(ctx context.Context) {
		ticker := time.NewTicker(certCheckInterval)
		defer ticker.Stop()
		for {
			select {
			case <-hangup:
				s.whileReloading(s.reload)
			case <-ticker.C:
				for _, c := range []*certReloader{s.certs, s.browserCerts} {
					if c != nil {
						c.reloadIfChanged(s.log)
					}
				}
			case <-ctx.Done():
				return
			}
		}
	})
}

// reload applies the settings that can change at run time, and logs the changes that need a restart.
// An invalid file changes nothing.
func (s *server) reload() {
	next, err := nodefile.Read(s.file.Path)
	if err != nil {
		for _, fault := range failure.Faults(err) {
			s.log.Error("configuration fault", "file", s.file.Path, "fault", fault)
		}
		s.log.Error("the new configuration was not applied: correct it and send SIGHUP again", "error", err)
		return
	}
	taken, restart := s.running.Compare(next)
	if s.certs != nil && next.TLSFiles() {
		s.certs.cert, s.certs.key = next.API.Cert, next.API.Key
		if changed, err := s.certs.replace(s.log); err != nil {
			s.log.Error(msgCertificateKept, "error", err)
		} else if changed {
			taken = append(taken, "api.tls")
		}
	}
	setLevel(s.level, next)
	s.node.SetMoved(next.Cluster.Moved)
	l := &next.Limits
	if err := s.node.LimitCallers(l.Connections, l.Requests, l.Streams, l.StreamsEach); err != nil {
		s.log.Error("the new limits were not applied", "error", err)
	}
	s.log.Info("configuration read again", "taken_over", strings.Join(taken, ", "))
	shared := slices.DeleteFunc(slices.Clone(restart), func(key string) bool { return !nodefile.Shared(key) })
	if len(shared) > 0 {
		s.log.Error("cluster-wide configuration keys can't be changed here: the next start would fail; put them back", "keys", strings.Join(shared, ", "))
	}
	restart = slices.DeleteFunc(restart, nodefile.Shared)
	if len(restart) > 0 {
		s.log.Warn("configuration changes that take a restart", "keys", strings.Join(restart, ", "))
	}
	s.running.Log.Level, s.running.API.Cert, s.running.API.Key = next.Log.Level, next.API.Cert, next.API.Key
	s.running.Limits, s.running.Cluster.Moved = next.Limits, next.Cluster.Moved
}
