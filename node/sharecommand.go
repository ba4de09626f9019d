package node

import (
	"context"
	"os"
	"path/filepath"

	"cloakroom/node/internal/seal"
	"cloakroom/securemem"
)

// CheckShareCommands runs each of cfg.ShareCommands once, and returns their faults. If the folder has a keyring
// file, the shares must be among those that open it. The node may be running.
func (cfg *Config) CheckShareCommands(ctx context.Context) []error {
	memory, err := securemem.Open(cfg.Memory)
	if err != nil {
		return []error{err}
	}
	defer memory.Close() // the shares are wiped by then
	if !cfg.KeepDumpable {
		memory.Harden() // the running node reports failures
	}
	file, _ := os.ReadFile(filepath.Join(cfg.Folder, "keyring.age")) // a new node has none
	return seal.CheckCommands(ctx, memory, file, cfg.ShareCommands)
}
