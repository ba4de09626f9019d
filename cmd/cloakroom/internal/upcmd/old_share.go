package upcmd

import (
	"strings"

	"cloakroom/internal/ui/cli"
	"cloakroom/node"
)

// refuseReplacedShare returns an error if the backups need the share that `keys rekey --replace` has kept beside the given one.
func (f upFlags) refuseReplacedShare(made *node.PreparedRestore) error {
	old := cli.OldShareFile(f.share, made.Shares)
	if isShareOf(f.share, made.Shares) || !isShareOf(old, made.Shares) {
		return nil
	}
	return cli.WithHint(cli.Usagef("--share-file: the backup is from before the share was replaced, and only %s opens it", old),
		"The restored cluster has that share again, so replace it once more afterwards. Run:"+
			strings.TrimRight(f.line.with("share-file", old).with("cluster", made.Cluster).String(), "\n"))
}
