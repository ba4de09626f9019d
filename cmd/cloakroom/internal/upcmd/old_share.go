package upcmd

import (
	"cloakroom/internal/ui/cli"
	"cloakroom/node"
)

// refuseReplacedShare returns an error if the backups need the share that `keys rekey --replace` has kept beside the given one.
func (f upFlags) refuseReplacedShare(made *node.PreparedRestore) error {
	old := cli.OldShareFile(f.share, made.Shares)
	if isShareOf(f.share, made.Shares) || !isShareOf(old, made.Shares) {
		return nil
	}
	// The restored cluster has the old share again. Under its old name, it would later be deleted as a replaced one.
	usual := cli.ShareFile(f.share)
	moves := "mv " + cli.ShellQuote(old) + " " + cli.ShellQuote(usual)
	if newer := sharesOf(f.share); newer != "" {
		moves = "mv " + cli.ShellQuote(usual) + " " + cli.ShellQuote(cli.OldShareFile(f.share, newer)) + " && " + moves
	}
	return cli.WithHint(cli.Usagef("--share-file: the backup is from before the share was replaced, and only %s opens it", old),
		"The restored cluster has that share again, so put it back in its place:\n\n    "+moves+
			"\n\nThen repeat this command, and replace the share once more afterwards.")
}
