package keyscmd

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"cloakroom/client"
	"cloakroom/internal/ui/cli"
)

// newKeysFlags are the flags of recover --new-keys.
type newKeysFlags struct {
	set bool
	to  client.Recipients
	out string
}

func (f *newKeysFlags) addTo(c *cobra.Command) {
	flags := c.Flags()
	flags.BoolVar(&f.set, "new-keys", false, "replace the keys, the shares and all tokens, after a node was compromised")
	flags.StringArrayVar(&f.to.Custodians, "custodian", nil, "with --new-keys, age recipient of a new share; once for each custodian")
	flags.IntVar(&f.to.Threshold, "threshold", 0, "with --new-keys, number of new shares needed to unseal; a majority if not given")
	flags.StringVar(&f.to.Operator, "operator", "", "with --new-keys, age recipient of the operator's token")
	flags.StringArrayVar(&f.to.Access, "access", nil, "with --new-keys, age recipient of an access token; once for each")
	flags.StringVar(&f.to.Auditor, "auditor", "", "with --new-keys, age recipient of the auditor's token")
	flags.StringVar(&f.out, "out", "", "with --new-keys, new folder for the encrypted shares and tokens")
}

// apply checks the flags, and adds them to the recovery order.
func (f *newKeysFlags) apply(order *client.RecoveryOrder, ticket string) error {
	entries, err := os.ReadDir(f.out)
	switch {
	case !f.set && (len(f.to.Custodians) > 0 || len(f.to.Access) > 0 || f.to.Threshold > 0 || f.to.Operator != "" || f.to.Auditor != "" || f.out != ""):
		return cli.Usagef("recipients, --threshold and --out belong to --new-keys")
	case !f.set:
		return nil
	case len(order.Gone) > 0 || order.AcceptUnknownErasures || ticket != "":
		return cli.Usagef("--new-keys leaves all other nodes behind, and takes neither --gone, --confirm nor --accept-unknown-erasures")
	case len(f.to.Custodians) == 0 || f.out == "":
		return cli.Usagef("--new-keys: name each new custodian with --custodian, and a folder for their files with --out")
	case len(entries) > 0 || err != nil && !errors.Is(err, fs.ErrNotExist):
		return cli.Usagef("--out %s: want a new or empty folder", f.out)
	}
	order.NewKeys = &f.to
	return nil
}

// warn says what new keys end, and warns if the flags lack a role that dual control needs. The node cannot tell the first
// custodians, because it is sealed and learns only after the last share whether its cluster has dual control.
func (f *newKeysFlags) warn(env *cli.Env) {
	if f.set {
		fmt.Fprintln(env.Err, "Note: new keys end the undo of earlier changes, because `backup revert` refuses the backups of the old keys.")
	}
	if f.set && (f.to.Operator == "" || f.to.Auditor == "" || len(f.to.Access) == 0) {
		fmt.Fprintln(env.Err, "Warning: a cluster with dual control also needs --operator, --access (twice) and --auditor. If yours has it, repeat this command with them before the others give their shares.")
	}
}

// save writes the encrypted shares and tokens of a plan.
func (f *newKeysFlags) save(made *client.NewKeys) error {
	if err := os.MkdirAll(f.out, 0o700); err != nil {
		return err
	}
	for _, file := range made.Files {
		if err := cli.WriteNew(filepath.Join(f.out, filepath.Base(file.Name)), file.Data); err != nil {
			return fmt.Errorf("%w (nothing is changed: give the shares again)", err)
		}
	}
	return nil
}

func printNewKeys(env *cli.Env, made *client.NewKeys, dir string) error {
	rows := [][]string{{"FILE", "FOR", "WHAT"}}
	for _, file := range made.Files {
		rows = append(rows, []string{filepath.Join(dir, file.Name), file.For, file.What})
	}
	fmt.Fprintf(env.Out, "\nEvery principal is revoked. After --confirm, only %d of the new shares open this node's data.\nSo let each custodian decrypt their file first.\n\n", made.Threshold)
	return cli.PrintTable(env.Out, rows)
}

func newKeysSummary(made *client.NewKeys) string {
	return fmt.Sprintf(`The keys are replaced, and the node restarts sealed.
cluster fingerprint %s
node fingerprint    %s

The new custodians now give their shares:

  cloakroom recover --accept-unknown-erasures --fingerprint %[2]s
`, cli.Printable(made.Cluster), cli.Printable(made.Fingerprint))
}
