package backupcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"

	"github.com/spf13/cobra"

	"cloakroom/client"
	"cloakroom/cmd/cloakroom/internal/backupstore"
	"cloakroom/cmd/cloakroom/internal/keyscmd"
	"cloakroom/cmd/cloakroom/internal/progressbar"
	"cloakroom/internal/backup"
	"cloakroom/internal/cli"
	"cloakroom/node"
)

type opened = node.BackupContents

func verifyCommand(env *cli.Env) *cobra.Command {
	var cluster string
	var shareFiles []string
	c := &cobra.Command{
		Use:   "verify BACKUP...",
		Short: "Check a backup; with shares, also decrypt every record",
		Long: `Verify checks every byte of a backup against its signed manifest. That needs no keys and
no node. Given several backups, a folder or an S3 prefix, it picks the backups that
restore would use, and refuses those that restore would refuse.

With enough shares it also decrypts every record, but prints no value. Run that on a
machine that you trust with the keys:

  cloakroom backup verify backup.tar --share-file <(age -d -i key.txt custodian-1.share.age) --share-file -`,
		Args: wantBackups,
		RunE: func(c *cobra.Command, args []string) error {
			return runVerify(c.Context(), env, args, cluster, shareFiles)
		},
	}
	c.Flags().StringVar(&cluster, "cluster", "", "fingerprint of the cluster that must have signed the backup, as 'backup save' printed it")
	c.Flags().StringArrayVar(&shareFiles, "share-file", nil, "file with a share, - for standard input; once for each share")
	return env.JSONFlag(c)
}

func checkClusterFlag(fingerprint string) error {
	if err := client.CheckFingerprint(fingerprint); err != nil && fingerprint != "" {
		return cli.Usagef("--cluster: %w", err)
	}
	return nil
}

func runVerify(ctx context.Context, env *cli.Env, args []string, cluster string, shareFiles []string) error {
	if err := checkClusterFlag(cluster); err != nil {
		return err
	}
	var shares [][]byte
	for _, path := range shareFiles {
		share, err := keyscmd.ReadShare(env, path)
		if err != nil {
			return err
		}
		defer clear(share)
		shares = append(shares, share)
	}
	places, err := readBackups(ctx, env, args, cluster)
	if err != nil {
		return err
	}
	set, err := backup.NewSet(slices.Collect(maps.Keys(places)))
	if err != nil && !(errors.Is(err, backup.ErrNoPeople) && len(args) == 1 && set.Files[0].Name == args[0]) { // one file may be checked alone
		return err
	}
	newest := set.Files[0]
	d := describe(cmp.Or(set.People, newest))
	d.Warnings, d.Shares, d.Threshold = set.Warnings, newest.KeyringHeader.Recovery.Fingerprint(), newest.KeyringHeader.Recovery.Threshold
	if set.People != nil {
		d.Memory = set.People.Memory()
	}
	if d.File != newest.Name {
		d.Newer = newest.Name
	}
	verdict := "The backup is whole. With --share-file, every record is opened too."
	if len(shares) > 0 {
		progress := progressbar.New(env.Err, "shards opened")
		open := func(a *backup.Archive) (io.ReadCloser, error) { return places[a].Open(ctx) }
		d.Opened, err = node.VerifyBackup(set, open, shares, env.KeepDumpable, progress)
		progress(0, 0)
		if err != nil {
			return fmt.Errorf("open %v", err) // not wrapped: the hints for a failed request do not fit
		}
		verdict = "The backup is whole, and the shares open every record."
	}
	if set.People == nil {
		verdict += "\nA restore also needs a backup with people."
	}
	if cluster == "" {
		verdict += "\nAnybody can sign a file: compare the cluster's fingerprint, or give it with --cluster."
	}
	return d.print(env, verdict)
}

// readBackups checks the backups that the arguments name, each by itself.
func readBackups(ctx context.Context, env *cli.Env, args []string, cluster string) (map[*backup.Archive]backupstore.Location, error) {
	places := map[*backup.Archive]backupstore.Location{}
	for _, arg := range args {
		at, err := backupstore.Parse(arg)
		if err != nil {
			return nil, cli.UsageError(err)
		}
		at.Cluster = cluster
		found, err := at.Newest(ctx, Warner(env))
		if err != nil {
			return nil, err
		}
		for _, at := range found {
			a, err := readBackup(ctx, env, at)
			if err != nil {
				return nil, err
			}
			if err := a.CheckCluster(cluster); err != nil {
				return nil, fmt.Errorf("%s: %w", at, err)
			}
			places[a] = at
		}
	}
	return places, nil
}
