// Package daemon runs a real node on this machine, for `cloakroom node run`, `up` and the program cloakroom-node.
// It also has `node join` and `node check-config`, which read the same settings.
//
// It connects package node to the operating system: the configuration file, listeners, certificate
// files, signals, the log and systemd. Start reading at [Run].
package daemon

import (
	"errors"
	"fmt"
	"math"

	"github.com/spf13/cobra"

	"cloakroom/internal/nodefile"
	"cloakroom/internal/ui/cli"
	"cloakroom/node"
)

// ConfigFlag adds --config to c.
func ConfigFlag(c *cobra.Command, path *string) *cobra.Command {
	c.Flags().StringVar(path, "config", "", "configuration file of the node")
	return c
}

// readConfig reads the file that --config names.
func readConfig(path string) (*nodefile.File, error) {
	if path == "" {
		return nil, cli.Usagef("name the configuration file: --config FILE")
	}
	file, err := nodefile.Read(path)
	var faults nodefile.Faults
	if errors.As(err, &faults) {
		return nil, cli.UsageError(err)
	}
	return file, err
}

// ReadConfigAndWarn reads the file that --config names, and prints its warnings.
func ReadConfigAndWarn(env *cli.Env, path string) (*nodefile.File, error) {
	file, err := readConfig(path)
	if err != nil {
		return nil, err
	}
	for _, warning := range file.Warnings {
		fmt.Fprintf(env.Err, "warning: %s\n", warning)
	}
	return file, nil
}

// CheckConfigCommand returns the command `node check-config`.
func CheckConfigCommand(env *cli.Env) *cobra.Command {
	var run Options
	var path string
	c := &cobra.Command{
		Use:   "check-config",
		Short: "Check a configuration file and the files and folders it names",
		Long: `Check-config lists every fault in a configuration file, with its line. If there is
none, it checks what the file names on this machine: the certificate and key, the
node's folder, and the paths of the audit log and the socket. It changes nothing
and opens no port, so you can use it while the node runs. It runs each
--share-command once, and checks the share against the node's keyring file.

An empty folder gets a note. It warns if the folder is missing or holds only other
files, a path begins with ~, the disk is nearly full, memory is short, too
little memory can be locked, the machine lacks what "memory.lock: required" demands, a
certificate expires soon, the name in cluster.advertise does not resolve, or other users
can read a secret file. If the systemd unit cloakroom runs this file, it also warns of
the paths, ports and share commands that the unit or its user cannot use. Run it as root
for that. As root, it also names the files that the owner of node.data cannot use.
Notes and warnings leave the exit code at 0.`,
		Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			file, err := ReadConfigAndWarn(env, path)
			if err != nil {
				return err
			}
			denied, hasUnit := unitWarnings(c.Context(), file, &run)
			denied = append(denied, ownerWarnings(c.Context(), file, &run, hasUnit)...)
			for _, warning := range denied {
				fmt.Fprintf(env.Err, "warning: %s\n", cli.Printable(warning.String()))
			}
			if faults := append(checkFilesAndFolders(file), checkShareCommands(c.Context(), env, file, run.ShareCommands)...); len(faults) > 0 {
				return cli.UsageError(nodefile.Faults{Path: path, List: faults})
			}
			fmt.Fprintf(env.Out, "%s is fine: node %s, data in %s\n", cli.Printable(path), file.Node.Name, cli.Printable(file.Node.Data))
			budget, err := node.FindBudget()
			if err != nil && file.Memory.Limit == 0 {
				return err
			}
			if file.Memory.Limit == 0 {
				records := cli.FormatBytes(budget.RecordsFor(file.Recovery.Mode))
				fmt.Fprintf(env.Out, "records may take up to %s on this machine; memory.limit changes that\n", records)
			}
			if err != nil {
				budget.There = math.MaxInt64 // unknown, so assume no limit
			}
			reportMissingNode(env, file)
			for _, warning := range append(startWarnings(c.Context(), env, file, &budget), permissionWarnings(file, &run)...) {
				fmt.Fprintf(env.Err, "warning: %s\n", cli.Printable(warning.String()))
			}
			return nil
		},
	}
	c.Flags().StringVar(&run.JoinToken, "join-token-file", "", "check who can read this file; join.token beside the configuration if not given")
	c.Flags().StringArrayVar(&run.Shares, "share-file", nil, "check who can read this file; once for each share")
	c.Flags().StringArrayVar(&run.ShareCommands, "share-command", nil, "run this program and check the share that it prints; once for each share")
	return ConfigFlag(c, &path)
}
