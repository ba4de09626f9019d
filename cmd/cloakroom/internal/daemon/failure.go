package daemon

import (
	"errors"
	"io/fs"
	"os"
	"slices"
	"strings"

	"cloakroom"
	"cloakroom/cmd/cloakroom/internal/connect"
	"cloakroom/cmd/cloakroom/internal/exit"
	"cloakroom/cmd/cloakroom/internal/failure"
	"cloakroom/cmd/cloakroom/systemd"
	"cloakroom/node"
)

// isPermanent reports whether another start would fail in the same way.
func isPermanent(err error) bool {
	var start *failure.StartError
	if errors.As(err, &start) {
		return start.Removed || isPermanent(start.Err)
	}
	permanent := []error{errNoJoinToken, cloakroom.ErrJoinToken, node.ErrNotJoined, node.ErrDamaged, node.ErrDamagedFile, fs.ErrPermission}
	return slices.ContainsFunc(permanent, func(cause error) bool { return errors.Is(err, cause) })
}

// notifyFailure tells systemd why the node exits, and returns the error. If a restart cannot help and
// the unit sets CLOAKROOM_EXIT_78=1, the exit code becomes exit.Permanent, so that systemd can stop
// restarting. Other callers rely on codes 1 and 2 for the same failures.
func notifyFailure(dialer *connect.Dialer, err error) error {
	if err == nil || !systemd.Listens() {
		return err
	}
	text := strings.Join(append([]string{err.Error()}, failure.Faults(err)...), "; ")
	_ = systemd.Notify(systemd.Status("Failed: " + text + ". " + failure.Hint(dialer, err, exit.Failed))) // the error is also logged
	if os.Getenv("CLOAKROOM_EXIT_78") == "1" && (isPermanent(err) || failure.ExitCode(err) == exit.Usage) {
		return exit.WithCode(exit.Permanent, err)
	}
	return err
}
