// Package daemon sets up and runs a real node on this machine: `node init`, `node join`, `node run`,
// `node check-config` and `up`. It also runs a gateway.
//
// It connects package node to the operating system: the configuration file, listeners, certificate
// files, signals, the log and systemd. Start reading at runNode.
package daemon

import (
	"errors"
	"fmt"
	"math"

	"github.com/spf13/cobra"

	"cloakroom/cmd/cloakroom/internal/cli"
	"cloakroom/cmd/cloakroom/internal/connect"
	"cloakroom/cmd/cloakroom/nodefile"
	"cloakroom/node"
)

// Commands returns the commands `node` and `up`.
func Commands(env *cli.Env, dialer *connect.Dialer) []*cobra.Command {
	return []*cobra.Command{nodeCommand(env, dialer), upCommand(env, dialer)}
}

// nodeCommand returns the commands that set up and run a node on this machine.
func nodeCommand(env *cli.Env, dialer *connect.Dialer) *cobra.Command {
	return cli.Group(&cobra.Command{Use: "node", Short: "Make and run a node on this machine"}, initCommand(env), joinCommand(env, dialer), runCommand(env, dialer), checkConfigCommand(env))
}

// configFlag adds --config to c.
func configFlag(c *cobra.Command, path *string) *cobra.Command {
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

// readConfigAndWarn is readConfig for a command without a log.
func readConfigAndWarn(env *cli.Env, path string) (*nodefile.File, error) {
	file, err := readConfig(path)
	if err != nil {
		return nil, err
	}
	for _, warning := range file.Warnings {
		fmt.Fprintf(env.Err, "warning: %s\n", warning)
	}
	return file, nil
}

func checkConfigCommand(env *cli.Env) *cobra.Command {
	var run runFlags
	var path string
	c := &cobra.Command{
		Use:   "check-config",
		Short: "Check a configuration file and the files and folders it names",
		Long: `Check-config lists every fault in a configuration file, with its line. If there is
none, it checks what the file names on this machine: the certificate and key, the
node's folder, and the paths of the audit log and the socket. It changes nothing
and opens no port, so you can use it while the node runs. It runs each
--share-command once, and checks the share against the node's keyring file.

It warns if the folder holds no node yet, the disk is nearly full, memory is short, too
little memory can be locked, a certificate expires soon, the name in cluster.advertise
does not resolve, or other users can read a secret file. Warnings leave the exit code at
0.`,
		Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			file, err := readConfigAndWarn(env, path)
			if err != nil {
				return err
			}
			if faults := append(checkFilesAndFolders(file), checkShareCommands(c.Context(), env, file, run.shareCommands)...); len(faults) > 0 {
				return cli.UsageError(nodefile.Faults{Path: path, List: faults})
			}
			fmt.Fprintf(env.Out, "%s is fine: node %s, data in %s\n", cli.Printable(path), file.Node.Name, cli.Printable(file.Node.Data))
			budget, err := node.FindBudget()
			if err != nil && file.Memory.Limit == 0 {
				return err
			}
			if file.Memory.Limit == 0 {
				fmt.Fprintf(env.Out, "records may take up to %s on this machine; memory.limit changes that\n", cli.FormatBytes(budget.Records))
			}
			if err != nil {
				budget.There = math.MaxInt64 // unknown, so assume no limit
			}
			for _, warning := range append(startWarnings(c.Context(), file, &budget), permissionWarnings(file, &run)...) {
				fmt.Fprintf(env.Err, "warning: %s\n", cli.Printable(warning.String()))
			}
			return nil
		},
	}
	c.Flags().StringVar(&run.joinToken, "join-token-file", "", "check who can read this file; join.token beside the configuration if not given")
	c.Flags().StringArrayVar(&run.shares, "share-file", nil, "check who can read this file; once for each share")
	c.Flags().StringArrayVar(&run.shareCommands, "share-command", nil, "run this program and check the share that it prints; once for each share")
	return configFlag(c, &path)
}
