package node

import (
	"slices"

	"cloakroom/node/folder"
)

// Exposed returns a warning, with its remedy, for the node's folder and for each secret file that
// other users can read.
func (cfg *Config) Exposed() (list []string) {
	for _, e := range cfg.exposures() {
		list = append(list, e.Text+": "+e.Action)
	}
	return list
}

func (cfg *Config) exposures() []folder.Exposure {
	if cfg.Folder == "" {
		return nil
	}
	return folder.Exposed(cfg.Folder, slices.Concat(cfg.ShareFiles, cfg.SecretFiles))
}
