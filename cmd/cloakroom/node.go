package main

import (
	"errors"
	"fmt"
	"math"

	"github.com/spf13/cobra"

	"cloakroom/cmd/cloakroom/nodefile"
	"cloakroom/node"
)

// node returns the commands that set up and run a node on this machine.
func (a *app) node() *cobra.Command {
	return group(&cobra.Command{Use: "node", Short: "Make and run a node on this machine"}, a.nodeInit(), a.nodeJoin(), a.nodeRun(), a.checkConfig())
}

// configFlag adds --config to c.
func configFlag(c *cobra.Command, path *string) *cobra.Command {
	c.Flags().StringVar(path, "config", "", "configuration file of the node")
	return c
}

// readConfig reads the file that --config names.
func readConfig(path string) (*nodefile.File, error) {
	if path == "" {
		return nil, usagef("name the configuration file: --config FILE")
	}
	file, err := nodefile.Read(path)
	var faults nodefile.Faults
	if errors.As(err, &faults) {
		return nil, usage(err)
	}
	return file, err
}

func (a *app) checkConfig() *cobra.Command {
	var run runFlags
	var path string
	c := &cobra.Command{
		Use:   "check-config",
		Short: "Check a configuration file and the files and folders it names",
		Long: `Check-config lists every fault in a configuration file, with its line. If there is
none, it checks what the file names on this machine: the certificate and key, the
node's folder, and the paths of the audit log and the socket. It changes nothing
and opens no port, so you can use it while the node runs.

It warns if the folder holds no node yet, the disk is nearly full, memory is short,
too little memory can be locked, a certificate ends soon, the name in
cluster.advertise does not resolve, or other users can read a secret file.
Warnings leave the exit code at 0.`,
		Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			file, err := readConfig(path)
			if err != nil {
				return err
			}
			if faults := checkFilesAndFolders(file); len(faults) > 0 {
				return usage(nodefile.Faults{Path: path, List: faults})
			}
			fmt.Fprintf(a.out, "%s is fine: node %s, data in %s\n", printable(path), file.Node.Name, printable(file.Node.Data))
			budget, err := node.FindBudget()
			if err != nil && file.Memory.Limit == 0 {
				return err
			}
			if file.Memory.Limit == 0 {
				fmt.Fprintf(a.out, "records may take up to %s on this machine; memory.limit changes that\n", formatBytes(budget.Records))
			}
			if err != nil {
				budget.There = math.MaxInt64 // unknown, so assume no limit
			}
			for _, warning := range append(startWarnings(c.Context(), file, &budget), permissionWarnings(file, &run)...) {
				fmt.Fprintf(a.err, "warning: %s\n", printable(warning.String()))
			}
			return nil
		},
	}
	c.Flags().StringVar(&run.joinToken, "join-token-file", "", "check who can read this file; join.token beside the configuration if not given")
	c.Flags().StringArrayVar(&run.shares, "share-file", nil, "check who can read this file; once for each share")
	return configFlag(c, &path)
}
