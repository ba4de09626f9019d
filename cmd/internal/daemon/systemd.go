package daemon

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"cloakroom"
	"cloakroom/cmd/internal/backupload"
	"cloakroom/cmd/internal/failure"
	"cloakroom/cmd/internal/systemd"
	"cloakroom/internal/nodeexit"
	"cloakroom/internal/ui/cli"
	"cloakroom/internal/ui/connect"
	"cloakroom/internal/wait"
	"cloakroom/node"
)

// joinReadyDelay is how long a node that has not joined yet delays READY=1. If the
// cluster refuses its join token in that time, `systemctl start` fails.
const joinReadyDelay = 10 * time.Second

// startNotifier waits up to joinReadyDelay for the node to join, and updates the fingerprint file.
// It then reports the node's state to systemd until stop is called.
func (s *server) startNotifier(ctx context.Context, fingerprints *fingerprintFile) (stop func()) {
	return InBackground(ctx, func(ctx context.Context) {
		wait.Until(ctx, joinReadyDelay, func() bool { return s.node.Stage() > node.Joining })
		fingerprints.update()
		s.notifyLoop(ctx, s.state)
	})
}

// InBackground runs job in a goroutine. stop cancels the job and waits for it.
func InBackground(ctx context.Context, job func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() { job(ctx) }) // ends with stop
	return func() {
		cancel()
		running.Wait()
	}
}

// notifyLoop sends READY=1 to systemd, and then each change of the node's state. A waiting node counts
// as started and feeds the watchdog, because a restart would lose the shares that it has received.
func (s *server) notifyLoop(ctx context.Context, describe func() string) {
	if !systemd.Listens() {
		return
	}
	interval, watchdog := 250*time.Millisecond, systemd.Watchdog()
	if watchdog > 0 {
		interval = min(interval, watchdog/4)
	}
	var told string
	var fed time.Time
	var failing bool
	for ctx.Err() == nil {
		var news []string
		if told == "" {
			s.started.Store(true)
			news = append(news, "READY=1")
		}
		state := describe()
		if state != told {
			news = append(news, systemd.Status(state))
		}
		if watchdog > 0 && time.Since(fed) >= watchdog/4 {
			news, fed = append(news, "WATCHDOG=1"), time.Now()
		}
		if len(news) > 0 {
			err := systemd.Notify(news...)
			if err == nil {
				told = state
			} else if !failing {
				s.log.Warn("the supervisor could not be told", "error", err)
			}
			failing = err != nil
		}
		_ = wait.For(ctx, interval) // the loop's condition checks ctx
	}
}

// state returns one line with the node's state and what an operator can do about it.
func (s *server) state() string {
	switch s.node.Stage() {
	case node.Joining:
		return "Joining: no node at the token's addresses has let it in yet. The log says why"
	case node.Sealed:
		return "Sealed: waits for the keys from another node. If all nodes have stopped, custodians run: cloakroom unseal"
	case node.Pending:
		if s.node.NeedsUnseal() {
			return "Sealed: too few nodes run to admit it. At this node, custodians run: cloakroom unseal"
		}
		return fmt.Sprintf("Waits for admission. At another node, a custodian runs: cloakroom nodes admit %s %s", s.node.Name(), s.node.Fingerprint())
	case node.Removed:
		return "Removed from the cluster: needs a new join token"
	case node.Ready:
		if s.node.CheckReady() != nil {
			return "Not serving: check that most nodes run and reach each other. For details, run: cloakroom status"
		}
		return "Serving at " + s.apiURL()
	}
	return "Starting: loads its data, and waits until most nodes run"
}

// whileReloading tells systemd when a reload begins and ends.
func (s *server) whileReloading(reload func() bool) bool {
	if s.started.Load() {
		s.notify(systemd.Reloading()...)
		defer s.notify("READY=1")
	}
	return reload()
}

// noteReload writes the result of a reload for the unit's ExecReload=, because sd_notify cannot make a reload fail.
func (s *server) noteReload(applied bool) {
	if systemd.Listens() {
		_ = os.WriteFile(filepath.Join(connect.RuntimeFolders()[0], "reloaded"), fmt.Appendln(nil, applied), 0o600) // other units may have no such folder
	}
}

func (s *server) notify(assignments ...string) {
	if err := systemd.Notify(assignments...); err != nil {
		s.log.Warn("the supervisor could not be told", "error", err)
	}
}

// isPermanent reports whether another start would fail in the same way.
func isPermanent(err error) bool {
	var start *nodeexit.Error
	if errors.As(err, &start) {
		return start.Removed || isPermanent(start.Err)
	}
	permanent := []error{errNoJoinToken, cloakroom.ErrJoinToken, node.ErrNotJoined, node.ErrDamaged, node.ErrDamagedFile, fs.ErrPermission}
	if errors.As(err, new(*backupload.NewerError)) {
		return true
	}
	return slices.ContainsFunc(permanent, func(cause error) bool { return errors.Is(err, cause) })
}

// NotifyFailure tells systemd why the node exits, and returns the error. If a restart cannot help and
// the unit sets CLOAKROOM_EXIT_78=1, the exit code becomes cli.ExitPermanent, so that systemd can stop
// restarting. Other callers rely on codes 1 and 2 for the same failures.
func NotifyFailure(dialer *connect.Dialer, err error) error {
	if err == nil || !systemd.Listens() {
		return err
	}
	text := strings.Join(append([]string{err.Error()}, failure.Faults(err)...), "; ")
	_ = systemd.Notify(systemd.Status("Failed: " + text + ". " + failure.Hint(dialer, err, cli.ExitFailed))) // the error is also logged
	if os.Getenv("CLOAKROOM_EXIT_78") == "1" && (isPermanent(err) || failure.ExitCode(err) == cli.ExitUsage) {
		return cli.WithCode(cli.ExitPermanent, err)
	}
	return err
}
