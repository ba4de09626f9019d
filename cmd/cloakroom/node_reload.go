package main

import (
	"context"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"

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
func (h *daemon) startReloader(ctx context.Context, hangup <-chan os.Signal) (stop func()) {
	return inBackground(ctx, func(ctx context.Context) {
		ticker := time.NewTicker(certCheckInterval)
		defer ticker.Stop()
		for {
			select {
			case <-hangup:
				h.whileReloading(h.reload)
			case <-ticker.C:
				for _, c := range []*certReloader{h.certs, h.browserCerts} {
					if c != nil {
						c.reloadIfChanged(h.log)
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
func (h *daemon) reload() {
	next, err := nodefile.Read(h.file.Path)
	if err != nil {
		for _, fault := range faultsOf(err) {
			h.log.Error("configuration fault", "file", h.file.Path, "fault", fault)
		}
		h.log.Error("the new configuration was not applied: correct it and send SIGHUP again", "error", err)
		return
	}
	taken, restart := h.running.Compare(next)
	if h.certs != nil && next.TLSFiles() {
		h.certs.cert, h.certs.key = next.API.Cert, next.API.Key
		if changed, err := h.certs.replace(h.log); err != nil {
			h.log.Error(msgCertificateKept, "error", err)
		} else if changed {
			taken = append(taken, "api.tls")
		}
	}
	setLevel(h.level, next)
	h.node.SetMoved(next.Cluster.Moved)
	l := &next.Limits
	if err := h.node.LimitCallers(l.Connections, l.Requests, l.Streams, l.StreamsEach); err != nil {
		h.log.Error("the new limits were not applied", "error", err)
	}
	h.log.Info("configuration read again", "taken_over", strings.Join(taken, ", "))
	shared := slices.DeleteFunc(slices.Clone(restart), func(key string) bool { return !nodefile.Shared(key) })
	if len(shared) > 0 {
		h.log.Error("cluster-wide configuration keys can't be changed here: the next start would fail; put them back", "keys", strings.Join(shared, ", "))
	}
	restart = slices.DeleteFunc(restart, nodefile.Shared)
	if len(restart) > 0 {
		h.log.Warn("configuration changes that take a restart", "keys", strings.Join(restart, ", "))
	}
	h.running.Log.Level, h.running.API.Cert, h.running.API.Key = next.Log.Level, next.API.Cert, next.API.Key
	h.running.Limits, h.running.Cluster.Moved = next.Limits, next.Cluster.Moved
}
