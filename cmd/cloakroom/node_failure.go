package main

import (
	"errors"
	"io/fs"
	"os"
	"slices"
	"strings"

	"cloakroom"
	"cloakroom/cmd/cloakroom/systemd"
	"cloakroom/node"
)

// isPermanent reports whether another start would fail in the same way.
func isPermanent(err error) bool {
	var start *startError
	if errors.As(err, &start) {
		return start.removed || isPermanent(start.err)
	}
	permanent := []error{errNoJoinToken, cloakroom.ErrJoinToken, node.ErrNotJoined, node.ErrDamaged, node.ErrDamagedFile, fs.ErrPermission}
	return slices.ContainsFunc(permanent, func(cause error) bool { return errors.Is(err, cause) })
}

// notifyFailure tells systemd why the node exits, and returns the error. If a restart cannot help and
// the unit sets CLOAKROOM_EXIT_78=1, the exit code becomes exitPermanent, so that systemd can stop
// restarting. Other callers rely on codes 1 and 2 for the same failures.
func (a *app) notifyFailure(err error) error {
	if err == nil || !systemd.Listens() {
		return err
	}
	text := strings.Join(append([]string{err.Error()}, faultsOf(err)...), "; ")
	_ = systemd.Notify(systemd.Status("Failed: " + text + ". " + a.hintOf(err, exitFailed))) // the error is also logged
	if os.Getenv("CLOAKROOM_EXIT_78") == "1" && (isPermanent(err) || exitCode(err) == exitUsage) {
		return withCode(exitPermanent, err)
	}
	return err
}
