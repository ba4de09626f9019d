package backupcmd

import (
	"context"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"cloakroom/client"
	"cloakroom/cmd/cloakroom/internal/backupstore"
	"cloakroom/cmd/cloakroom/internal/cli"
	"cloakroom/cmd/cloakroom/internal/exit"
	"cloakroom/cmd/cloakroom/internal/keyscmd"
	"cloakroom/cmd/cloakroom/internal/output"
	"cloakroom/internal/backup"
	"cloakroom/node"
)

type opened = node.BackupContents

func verifyCommand(env *cli.Env) *cobra.Command {
	var cluster string
	var shareFiles []string
	c := &cobra.Command{
		Use:   "verify BACKUP",
		Short: "Check a backup; with shares, open every record",
		Long: `Verify checks every byte of a backup against its signed manifest. That needs no keys
and no node. For a folder or an S3 prefix it checks the backups that restore would use.

With enough shares it also decrypts every record, and shows none. Run that on a
machine that you trust with the keys:

  cloakroom backup verify backup.tar --share-file <(age -d -i key.txt custodian-1.share.age) --share-file -`,
		Args: cli.WantArgs(1, "want a backup: a file, a folder, or s3://…"),
		RunE: func(c *cobra.Command, args []string) error {
			return runVerify(c.Context(), env, args[0], cluster, shareFiles)
		},
	}
	c.Flags().StringVar(&cluster, "cluster", "", "fingerprint of the cluster that must have signed the backup")
	c.Flags().StringArrayVar(&shareFiles, "share-file", nil, "file with a share, - for standard input; once for each share")
	return env.JSONFlag(c)
}

func checkClusterFlag(fingerprint string) error {
	if err := client.CheckFingerprint(fingerprint); err != nil && fingerprint != "" {
		return exit.Usagef("--cluster: %w", err)
	}
	return nil
}

func runVerify(ctx context.Context, env *cli.Env, arg, cluster string, shareFiles []string) error {
	if err := checkClusterFlag(cluster); err != nil {
		return err
	}
	at, err := backupstore.Parse(arg)
	if err != nil {
		return exit.UsageError(err)
	}
	found, err := at.Newest(ctx)
	if err != nil {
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
	var d, next *description
	for _, at := range slices.Backward(found) { // the one with people, and then a newer one of the directory
		a, err := readBackup(ctx, env, at)
		if err != nil {
			return err
		}
		if cluster != "" && cluster != a.Fingerprint() {
			return fmt.Errorf("%s: it is of another cluster, whose fingerprint is %s; --cluster wants the one that 'backup save' printed, and not a node's", at, a.Fingerprint())
		}
		next = describe(at, a)
		if d == nil {
			d = next
		} else {
			d.Newer = next.File
		}
		if len(shares) > 0 && next.Shares == d.Shares {
			if next.Opened, err = openRecords(ctx, env, at, a, shares); err != nil {
				return err
			}
		}
	}
	verdict := "The backup is whole. With --share-file, every record is opened too."
	if len(shares) > 0 {
		verdict = "The backup is whole, and the shares open every record."
	}
	if next.Shares != d.Shares {
		verdict += "\nThe newer backup opens with other shares, and a restore of both needs those: verify that file with them."
	}
	if cluster == "" {
		verdict += "\nAnybody can sign a file: compare the cluster's fingerprint, or give it with --cluster."
	}
	return d.print(env, verdict)
}

func openRecords(ctx context.Context, env *cli.Env, at backupstore.Location, a *backup.Archive, shares [][]byte) (*opened, error) {
	file, err := at.Open(ctx)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	defer context.AfterFunc(ctx, func() { file.Close() })() // ends the work after Ctrl-C
	progress := output.ProgressBar(env.Err, "shards opened")
	defer progress(0, 0)
	contents, err := node.VerifyBackup(file, a, shares, env.KeepDumpable, progress)
	if err != nil {
		return nil, fmt.Errorf("open %s: %v", at, err) // not wrapped: the hints for a failed request do not fit
	}
	return contents, nil
}
