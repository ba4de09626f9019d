package backupcmd

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"cloakroom/cmd/cloakroom/internal/backupstore"
	"cloakroom/cmd/cloakroom/internal/progressbar"
	"cloakroom/internal/backup"
	"cloakroom/internal/nodefile"
	"cloakroom/internal/ui/cli"
	"cloakroom/node"
)

// OldDisksUsage is the help of --old-disks-wiped.
const OldDisksUsage = "confirm that the disks of the old nodes are wiped or destroyed; " +
	"a node that was removed before the backup needs 'nodes wiped'"

func restoreCommand(env *cli.Env) *cobra.Command {
	var config, before string
	var cfg node.RestoreConfig
	c := &cobra.Command{
		Use:   "restore BACKUP...",
		Short: "Make the first node of a cluster from backups, in an empty folder",
		Long: `Restore checks backups and copies them into the empty folder of a new node. That node
may have any name and address. Once it runs and the custodians have given their shares,
it is the first node of the restored cluster, and other nodes can join it.

The people are restored from the newest backup that contains people, unless that backup
has lost some whom an older one still has. Everything else comes from the newest backup
of any kind. The erasures in all given backups are applied. For a folder or an S3
prefix, restore uses its newest backups, and the audit logs there. - means standard input.

  cloakroom backup restore /var/backups/cloakroom --config n1.yaml --cluster sha256:…

If the node cannot hold every shard, it waits for other nodes to join, and hands
shards to them. Only this node needs the backups. The number of shards stays the same.

The restored cluster does not call or stop the original one. You can repeat the
command until the node is ready or waits for others. For one node, see 'cloakroom up --restore'.`,
		Args: wantBackups,
		RunE: func(c *cobra.Command, args []string) error {
			return runRestore(c.Context(), env, args, cfg, config, before)
		},
	}
	c.Flags().StringVar(&config, "config", "", "configuration file of the new node")
	c.Flags().StringVar(&cfg.Cluster, "cluster", "", "fingerprint of the cluster, as 'status' printed it")
	c.Flags().StringVar(&before, "before", "",
		"take the people from the newest backup before this time; later erasures still apply")
	c.Flags().IntVar(&cfg.Nodes, "nodes", 0,
		"spread the shards over this many nodes, and refuse if they are too small (default: one, or as many as needed)")
	c.Flags().BoolVar(&cfg.OldDisksWiped, "old-disks-wiped", false, OldDisksUsage)
	return env.JSONFlag(c)
}

func wantBackups(_ *cobra.Command, args []string) error {
	if len(args) == 0 {
		return cli.Usagef("want one or more backups: files, a folder, or s3://…")
	}
	return nil
}

func runRestore(ctx context.Context, env *cli.Env, args []string, cfg node.RestoreConfig, config, before string) error {
	switch {
	case config == "":
		return cli.Usagef("name the configuration file of the new node: --config FILE")
	case cfg.Nodes < 0 || cfg.Nodes > 64:
		return cli.Usagef("--nodes: want 1 to 64")
	case cfg.Cluster == "":
		return cli.WithHint(cli.Usagef("name the cluster: --cluster FINGERPRINT"),
			"Anybody can make a file that the shares open, and only the fingerprint tells it from yours. "+
				"Give the one that you noted from `status` or `backup save` while the cluster ran.")
	}
	if err := checkClusterFlag(cfg.Cluster); err != nil {
		return err
	}
	file, err := nodefile.Read(config)
	if errors.As(err, new(nodefile.Faults)) {
		return cli.UsageError(err)
	} else if err != nil {
		return err
	}
	for _, warning := range file.Warnings {
		fmt.Fprintf(env.Err, "warning: %s\n", warning)
	}
	cfg.Folder = file.Node.Data
	cfg.Name = file.Node.Name
	cfg.Progress = progressbar.New(env.Err, "parts copied")
	cfg.Limit = recordLimit(file)
	cfg.Replication = file.Cluster.Replication
	if err := ChooseSources(ctx, env, &cfg, args, before); err != nil {
		return err
	}
	wanted := 0
	if _, given := file.Given("cluster.shards"); given {
		wanted = file.Cluster.Shards
	}
	PrintShards(env, cfg.Backups, wanted)
	made, err := node.PrepareRestore(cfg)
	cfg.Progress(0, 0)
	switch {
	case errors.Is(err, node.ErrNotEmpty):
		return cli.WithHint(cli.UsageError(err),
			"Nothing was changed. Name another folder in node.data, or move this one away.")
	case err != nil:
		return err
	case env.JSON:
		return cli.PrintJSON(env.Out, made)
	}
	PrintRestore(env.Out, made, file)
	_, err = fmt.Fprintf(env.Out, `
Start the node. Its fingerprint is %s.

  cloakroom node run --config %s

Then it needs %d of the shares %s. To repeat the later erasures before anybody can read,
give them to `+"`cloakroom unseal`"+` first. The cluster shows and stores no value until they are given to:

  cloakroom recover --accept-unknown-erasures
`, made.Fingerprint, cli.ShellQuote(config), made.Threshold, made.Shares)
	return err
}

// ChooseSources gives cfg the backups that the arguments and the flag --before name.
func ChooseSources(ctx context.Context, env *cli.Env, cfg *node.RestoreConfig, args []string, before string) error {
	t, err := env.TimeFlag("before", before, -1)
	if err != nil {
		return err
	}
	cfg.Before = t.Time
	cfg.Backups, cfg.AuditPieces, err = backupstore.Sources(ctx, args, cfg.Cluster, t.Time, env.Stdin(), Warner(env))
	return err
}

// PrintShards says that a restore keeps the number of shards. wanted is cluster.shards in the node's file, or 0.
// A pipe can be read only once, so each source that it opens stays open for the restore, which also reports any error.
func PrintShards(env *cli.Env, sources []node.BackupSource, wanted int) {
	for i, source := range sources {
		file, err := source.Open()
		opened := struct {
			*bufio.Reader
			io.Closer
		}{bufio.NewReader(file), file}
		sources[i].Open = func() (io.ReadCloser, error) { return opened, err }
		if err != nil {
			return
		}
		start, _ := opened.Peek(backup.HeaderBytes)
		if h, err := backup.ReadHeader(start); err == nil && h.Shards > 0 { // a backup of the directory has none
			fmt.Fprintf(env.Err, "The restored cluster keeps the backup's number of shards, which is %d.\n", h.Shards)
			if wanted != 0 && wanted != h.Shards {
				Warner(env)(fmt.Sprintf("cluster.shards is %d in the node's file, but a restore cannot change it: "+
					"take it out of the files of all new nodes", wanted))
			}
			return
		}
	}
}

// memoryText says how much memory a restore needs.
func memoryText(records int64) string {
	return fmt.Sprintf("about %s of memory for the records, so %s on the machine",
		cli.FormatBytes(records), cli.FormatBytes(node.MachineFor(records)))
}

// recordLimit returns the record memory of a node on this machine with that configuration, or 0 if it is not known.
func recordLimit(file *nodefile.File) int64 {
	if budget, err := node.FindBudget(); file.Memory.Limit == 0 && err == nil {
		return budget.RecordsFor(file.Recovery.Mode)
	}
	return file.Memory.Limit
}

// PrintRestore says what a restore brings back, what it needs, and what it cannot know.
// file is the node's configuration.
func PrintRestore(w io.Writer, made *node.PreparedRestore, file *nodefile.File) {
	for _, text := range made.Warnings {
		fmt.Fprintf(w, "warning: %s\n", cli.Printable(text))
	}
	for _, file := range made.Files {
		fmt.Fprintf(w, "Copied %s\n", cli.Printable(file))
	}
	fmt.Fprintf(w, "The backup of the cluster %s has %d people, as of %s. Later writes are lost.\n",
		made.Cluster, made.Subjects, made.ShardsTime.Format(time.RFC3339))
	fmt.Fprintf(w, "The restore needs %s.\n", memoryText(made.Memory))
	limit := recordLimit(file)
	if made.Nodes > 1 {
		fmt.Fprintf(w, "This node has only %s for records, so the restore takes up to about %d such nodes. "+
			"Once it has its keys, `cloakroom health` names the exact number.\n", cli.FormatBytes(limit), made.Nodes)
	} else if limit > 0 && limit < made.Memory {
		fmt.Fprintf(w, "warning: this node has only %s for records, so it may not load every shard: "+
			"raise memory.limit, or use a machine with more memory\n", cli.FormatBytes(limit))
	}
	if n := made.ErasedLater; n > 0 {
		fmt.Fprintf(w, "%d pseudonyms were erased after that, which may leave only %d people.\n",
			n, made.Subjects-min(made.Subjects, n))
	}
	if len(made.Files) > 1 {
		fmt.Fprintln(w, "The erasures in all these backups hold. "+
			"A node that restores them alone logs how many people are left.")
	}
	fmt.Fprintf(w, "Erasures, revocations, restrictions, holds and blocks are unknown from %s on.\n",
		made.UnknownSince.Format(time.RFC3339))
	fmt.Fprintln(w, cli.SharesInForce(made.Shares))
	if made.EarlierRestore != nil {
		fmt.Fprintf(w, "warning: %s\n", made.EarlierRestore)
	}
	if made.AuditTime.IsZero() {
		fmt.Fprintln(w, "No backup has audit logs, so audit queries will report a gap.")
	} else {
		fmt.Fprintf(w, "The audit logs were last saved at %s.\n", made.AuditTime.Format(time.RFC3339))
	}
}
