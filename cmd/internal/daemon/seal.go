package daemon

import (
	"context"
	"os"

	"cloakroom/internal/ui/cli"
	"cloakroom/node"
)

// sealVariable passes an order to seal to the restarted process, in case the order could not be written to disk.
const sealVariable = "CLOAKROOM_INTERNAL_SEAL"

// restartWhenSealed makes the process replace itself after an order to seal, so that the node comes back sealed
// under any supervisor or none. If ctx has ended, the node was told to stop, and the process exits.
func (s *server) restartWhenSealed(ctx context.Context, cfg *node.Config) {
	cfg.SealOrder = []byte(os.Getenv(sealVariable))
	if s.env.KeepDumpable {
		return // a test shares this process
	}
	cfg.Restart = func(order []byte) {
		if ctx.Err() != nil {
			os.Exit(cli.ExitOK)
		}
		_ = os.Setenv(sealVariable, string(order)) // JSON has no zero byte
		s.log.Error("the node is sealed and cannot restart itself: start it again", "error", Restart())
		os.Exit(cli.ExitFailed)
	}
}
