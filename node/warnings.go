package node

import (
	"slices"

	"cloakroom/node/folder"
)

// Exposed names the node's folder and each secret file that other users can read, with the remedy.
func (cfg *Config) Exposed() []string {
	if cfg.Folder == "" {
		return nil
	}
	return folder.Exposed(cfg.Folder, slices.Concat(cfg.ShareFiles, cfg.SecretFiles))
}
