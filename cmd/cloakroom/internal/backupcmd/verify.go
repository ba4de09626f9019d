package backupcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"cloakroom/client"
	"cloakroom/cmd/cloakroom/internal/backupstore"
	"cloakroom/cmd/cloakroom/internal/keyscmd"
	"cloakroom/cmd/cloakroom/internal/progressbar"
	"cloakroom/internal/backup"
	"cloakroom/internal/ui/cli"
	"cloakroom/node"
)

type opened = node.BackupContents

func verifyCommand(env *cli.Env) *cobra.Command {
	var cluster, auditOut string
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
			return runVerify(c.Context(), env, args, cluster, auditOut, shareFiles)
		},
	}
	c.Flags().StringVar(&cluster, "cluster", "",
		"fingerprint of the cluster that must have signed the backup, as 'status' printed it")
	c.Flags().StringArrayVar(&shareFiles, "share-file", nil,
		"file with a share, - for standard input; once for each share")
	c.Flags().StringVar(&auditOut, "audit-out", "",
		"with the shares: write the audit logs into this new `folder`, with a subfolder for each node")
	return env.JSONFlag(c)
}

func checkClusterFlag(fingerprint string) error {
	if err := client.CheckFingerprint(fingerprint); err != nil && fingerprint != "" {
		return cli.Usagef("--cluster: %w", err)
	}
	return nil
}

func runVerify(ctx context.Context, env *cli.Env, args []string, cluster, auditOut string, shareFiles []string) error {
	if err := checkClusterFlag(cluster); err != nil {
		return err
	}
	if files, _ := os.ReadDir(auditOut); auditOut != "" && (len(files) > 0 || len(shareFiles) == 0) {
		return cli.Usagef("--audit-out: want a new or empty folder, and the shares in --share-file")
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
	for try := 1; ; try++ { // a running `backup save` may delete a file after it was chosen
		err := verifyOnce(ctx, env, args, cluster, auditOut, shares)
		if try == saveAttempts || !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
}

func verifyOnce(ctx context.Context, env *cli.Env, args []string, cluster, auditOut string, shares [][]byte) error {
	places, pieces, err := readBackups(ctx, env, args, cluster)
	if err != nil {
		return err
	}
	set, err := backup.NewSet(slices.Collect(maps.Keys(places)))
	// A backup without people may be checked if it is the only argument.
	loneDirectory := errors.Is(err, backup.ErrNoPeople) && len(args) == 1 && set.Files[0].Name == args[0]
	if err != nil && !loneDirectory {
		return err
	}
	newest := set.Files[0]
	d := describe(cmp.Or(set.People, newest))
	d.Shares = newest.KeyringHeader.Recovery.Fingerprint()
	d.Threshold = newest.KeyringHeader.Recovery.Threshold
	d.Warnings = slices.Concat(set.Warnings, newest.Holes(pieces))
	set.Pieces = pieces
	if ctx.Err() != nil {
		return ctx.Err()
	}
	for _, p := range pieces {
		d.AuditPieceBytes += p.To - p.From
	}
	if set.People != nil {
		d.Memory = set.People.Memory()
	}
	if d.File != newest.Name {
		d.Newer = newest.Name
	}
	verdict := "The backup is whole. With --share-file, every record is opened too."
	if len(shares) > 0 {
		progress := progressbar.New(env.Err, "shards opened")
		open := func(a *backup.Archive) (io.ReadCloser, error) { return places[a].Open() }
		d.Opened, err = node.ExtractAuditLogs(set, open, shares, auditOut, env.KeepDumpable, progress)
		progress(0, 0)
		if errors.Is(err, fs.ErrNotExist) {
			return err
		} else if err != nil {
			return fmt.Errorf("open %v", err) // not wrapped: the hints for a failed request do not fit
		}
		verdict = "The backup is whole, and the shares open every record."
		d.Warnings = append(d.Warnings, d.Opened.Warnings...)
		if auditOut != "" && d.Opened.AuditBytes == 0 {
			return errors.New("--audit-out: these backups have no audit logs that their keys open")
		} else if auditOut != "" {
			verdict += "\nThe audit logs are in " + cli.Printable(auditOut) + "."
		}
	}
	if set.People == nil {
		verdict += "\nA restore also needs a backup with people."
	}
	if cluster == "" {
		verdict += "\nAnybody can sign a file: compare the cluster's fingerprint with the one that you noted, " +
			"or give that one with --cluster."
	}
	return d.print(env, verdict)
}

// readBackups checks the backups that the arguments name, each by itself.
func readBackups(
	ctx context.Context, env *cli.Env, args []string, cluster string,
) (map[*backup.Archive]node.BackupSource, []backup.StoredPiece, error) {
	for _, arg := range args {
		if _, err := backupstore.Parse(arg); err != nil {
			return nil, nil, cli.UsageError(err)
		}
	}
	sources, pieces, err := backupstore.Sources(ctx, args, cluster, time.Time{}, nil, Warner(env))
	if err != nil {
		return nil, nil, err
	}
	places := map[*backup.Archive]node.BackupSource{}
	for _, source := range sources {
		a, err := readBackup(env, source)
		if err != nil {
			return nil, nil, err
		}
		if err := a.CheckCluster(cluster); err != nil {
			return nil, nil, fmt.Errorf("%s: %w", source.Name, err)
		}
		places[a] = source
	}
	return places, pieces, nil
}
