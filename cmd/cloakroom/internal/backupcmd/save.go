// Package backupcmd has the commands under `backup`. Verify and restore call no node.
package backupcmd

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"hash/maphash"
	"io"
	"io/fs"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"cloakroom"
	"cloakroom/client"
	"cloakroom/cmd/cloakroom/internal/backupstore"
	"cloakroom/cmd/cloakroom/internal/progressbar"
	"cloakroom/internal/backup"
	"cloakroom/internal/ui/cli"
	"cloakroom/internal/ui/connect"
	"cloakroom/internal/wait"
	"cloakroom/node"
)

// Command returns the command `backup`.
func Command(env *cli.Env, dialer *connect.Dialer) *cobra.Command {
	return cli.Group(&cobra.Command{Use: "backup", Short: "Save, check and restore backups of a running cluster"},
		saveCommand(env, dialer), forgetCommand(env, dialer),
		verifyCommand(env), restoreCommand(env), revertCommand(env, dialer))
}

func saveCommand(env *cli.Env, dialer *connect.Dialer) *cobra.Command {
	s := saver{env: env}
	var every, maxAge string
	c := &cobra.Command{
		Use:   "save FILE|FOLDER|s3://BUCKET/PREFIX/",
		Short: "Write one encrypted, signed backup of a running cluster",
		Long: `Save takes a backup while the cluster serves. It needs a token with the action backup or
operate, and cannot read what it saves: only the custodians' shares open a backup. Exit
code 0 means that the backup was stored, read back and found complete. --timeout does
not limit a backup. If a shard has no leader, save fails within a minute. It also fails
if a folder that the cluster knows is empty, because its disk may not be mounted. If you
have emptied that folder on purpose, run 'backup forget' first.

In a folder the backup gets a name with its time, and --keep deletes older ones. It
keeps those from before a loss, a recovery or a restore, and those of a copy of the
cluster, until you have saved there once with --expire-old-backups. If a job saves
to the folder with --max-age, --keep spares the backups up to that age. Only --keep 1
still deletes those whose shares you have replaced.

  cloakroom backup save /var/backups/cloakroom --keep 14

--max-age deletes backups by age instead. Up to that age, it keeps all backups of the
last hour, one per hour for the last day, and one per day before that. It also keeps
those from just before many people were changed or erased, at once or slowly. With
--every, the command keeps running. It saves if something has changed, and at least
twice a day. It also saves seconds after a revert or a cancelled erasure, and when it
is stopped. Seconds after an erasure, restriction, objection, hold, block, revocation, grant
update or rekey, it saves the directory. After a failure it says why, and tries again. For
a timer, --wait does that, and --addr may list several nodes, with commas.

  cloakroom backup save /var/backups/cloakroom --every 4m --max-age 30d

A folder also gets the new entries of all audit logs. It keeps an entry while a node has
it, and then for 30 days, or for --max-age if that is longer.

For S3, set AWS_ENDPOINT_URL, AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, and
if needed AWS_REGION, AWS_SESSION_TOKEN and AWS_CA_BUNDLE.`,
	}
	const wantTarget = "want the place for the backup: a new file, a folder, or s3://BUCKET/PREFIX/"
	connect.AddWaitFlag(dialer, c, 1, wantTarget, func(ctx context.Context, w *connect.WaitFlag, args []string) error {
		s.retryFor = w.Limit
		scheduled := every != "" || maxAge != ""
		repeated := (s.keep > 0 || scheduled) && !s.order.DirectoryOnly
		var err error
		s.target, err = backupstore.Parse(args[0])
		// runSeries reports a missing folder or a missing variable for S3.
		reportedLater := repeated && strings.HasPrefix(args[0], "s3://")
		if err != nil && !reportedLater {
			return cli.UsageError(err)
		}
		isSeries := (repeated || s.target.IsFolder()) && !s.order.DirectoryOnly
		if err := s.checkFolderFlags(c, isSeries, every, maxAge); err != nil {
			return err
		}
		if isSeries {
			return s.runSeries(ctx, dialer, args[0], every, maxAge)
		}
		if s.target.IsFolder() {
			return s.saveOnce(ctx, dialer, s.saveDirectoryOnly)
		}
		return s.saveOnce(ctx, dialer, s.run)
	})
	c.Flags().Lookup("wait").Usage = "after a failure, try again for up to 5 minutes or the given time, as in --wait=1h"
	c.Flags().BoolVar(&s.expireOld, "expire-old-backups", false,
		"let this cluster's backups of an earlier or another history be deleted in their turn, "+
			"and passed over by a restore")
	c.Flags().IntVar(&s.keep, "keep", 0,
		"afterwards, delete all but this many backups of this kind in the folder (default: delete none)")
	c.Flags().BoolVar(&s.order.DirectoryOnly, "directory-only", false,
		"save only erasures, holds, principals and the schema, and no people")
	c.Flags().BoolVar(&s.order.Audit, "audit", false, "put the whole audit logs of all nodes into the backup's file")
	c.Flags().BoolVar(&s.incrementalAudit, "incremental-audit", true,
		"in a folder, keep the audit logs of all nodes beside the backups")
	c.Flags().StringVar(&every, "every", "", "keep running, and look for changes this often, such as 4m")
	c.Flags().StringVar(&maxAge, "max-age", "",
		"afterwards, delete backups older than this, and keep fewer of the others as they age "+
			"(default with --every: "+DefaultMaxAge+")")
	c.Flags().BoolVar(&s.child, "child", false,
		"for 'cloakroom up': stop when standard input closes or has a byte")
	c.Flags().Lookup("child").Hidden = true
	return env.JSONFlag(connect.UseOperatorPort(c))
}

// checkFolderFlags checks the flags that need a folder. isSeries says that the command saves people to one.
func (s *saver) checkFolderFlags(c *cobra.Command, isSeries bool, every, maxAge string) error {
	const aFolder = "a folder that exists or an S3 prefix that ends with /"
	toFile := !isSeries && !s.target.IsFolder()
	scheduled := every != "" || maxAge != ""
	switch {
	case c.Flags().Changed("keep") && (s.keep < 1 || toFile):
		return cli.Usagef("--keep: want 1 or more, and %s", aFolder)
	case scheduled && (s.keep > 0 || !isSeries):
		return cli.Usagef("--every and --max-age: want %s, and neither --keep nor --directory-only", aFolder)
	case s.expireOld && (every != "" || !isSeries):
		return cli.Usagef("--expire-old-backups: want %s, and neither --every nor --directory-only", aFolder)
	case c.Flags().Changed("incremental-audit") && s.incrementalAudit && !isSeries:
		return cli.Usagef("--incremental-audit: want %s, and no --directory-only", aFolder)
	}
	return nil
}

// saveFunc saves one backup through one node.
type saveFunc func(context.Context, *client.Client) (*description, error)

// saver is one run of `backup save`.
type saver struct {
	env    *cli.Env
	target backupstore.Location
	order  client.BackupOrder
	keep   int
	child  bool
	begun  backup.Header      // of the latest attempt
	sum    maphash.Hash       // of the latest attempt's bytes; its seed is random, so nobody can make another file with that sum
	job    client.BackupStore // the report of a job that saves to the same folder with --max-age, or zero

	incrementalAudit bool
	nodeIsBusy       bool // it was answering reads when the latest backup ended
	urgent           bool // a loop saves the directory by itself
	expireOld        bool
	retryFor         time.Duration
	nodes            nodes
	beforeNote       func(context.Context, *client.Client, *backup.Archive) // may be nil
}

func (s *saver) jobMaxAge() time.Duration { return time.Duration(s.job.MaxAgeSec) * time.Second }

// saveOnce calls save until it succeeds or the time of --wait is over, and prints the result.
func (s *saver) saveOnce(ctx context.Context, dialer *connect.Dialer, save saveFunc) error {
	return s.withNodes(ctx, *dialer, func() error {
		began := time.Now()
		d, err := s.nodes.try(ctx, save)
		for pause := time.Second; err != nil; pause = min(2*pause, time.Minute) {
			outOfTime := time.Since(began)+pause >= s.retryFor
			if outOfTime || !s.mayPass(ctx, err) {
				return err
			}
			Warner(s.env)("the backup has failed, and is tried again: " + cli.ErrorText(err))
			if wait.For(ctx, pause) == nil {
				d, err = s.nodes.try(ctx, save)
			}
		}
		if err := d.print(s.env, savedVerdict); err != nil {
			return err
		}
		if d.Undeleted != nil {
			return cli.WithCode(cli.ExitFailed, cli.ErrReported)
		}
		return nil
	})
}

// mayPass reports whether waiting may help.
// It does not with a wrong fingerprint or token, but a starting node refuses every token.
func (s *saver) mayPass(ctx context.Context, err error) bool {
	if isComplete(err) {
		return false
	}
	if errors.Is(err, cloakroom.ErrUnauthenticated) {
		node, _ := s.nodes.status(ctx)
		return !node.Ready
	}
	return ctx.Err() == nil && !errors.Is(err, cloakroom.ErrDenied) && !errors.As(err, new(*client.FingerprintError))
}

// afterSaveError is an error that came after a backup was stored. Nothing repeats such an attempt,
// because with --keep each further backup would replace one of an earlier day.
type afterSaveError struct{ error }

func (e afterSaveError) Unwrap() error { return e.error }

// isComplete reports whether the backup was stored in spite of err.
func isComplete(err error) bool { return errors.As(err, new(afterSaveError)) }

// completeBut returns an error that came after the backup at path was stored.
func completeBut(path string, err error) error {
	return cli.WithCode(cli.ExitFailed, cli.WithHint(afterSaveError{err}, "The backup "+path+" is complete."))
}

// saveAttempts limits how often a backup is started. The node aborts a backup when the keys change, and
// another command that uses the same folder may take the backup's name or delete it.
const saveAttempts = 3

const savedVerdict = "The backup is saved and was read back."

const untouched = "There is no new backup, and the older ones are untouched."

var errDisplaced = errors.New("another command has replaced or deleted the file")

// run saves, reads back, records and prunes, in that order. So a failure leaves the older backups alone.
func (s *saver) run(ctx context.Context, server *client.Client) (*description, error) {
	at, a, err := s.saveVerified(ctx, server)
	if _, hinted := cli.HintOf(err); errors.Is(err, context.Canceled) && !hinted {
		return nil, cli.WithHint(err, untouched)
	} else if err != nil {
		return nil, err
	}
	a.Name = at.String()
	d := describe(a)
	if s.beforeNote != nil {
		s.beforeNote(ctx, server, a)
	}
	saved := client.SavedBackup{Manifest: a.ManifestText, Signature: a.Signature}
	if node, _ := s.nodes.status(ctx); node.DiskFailed { // if this call fails, NoteBackup fails too and reports it
		d.diskFailed = true
		d.Warnings = append(d.Warnings, "the disk of "+node.Node+" has failed, "+
			"so the cluster has no record of this backup, and no older one was deleted")
	} else if err := server.NoteBackup(ctx, saved); err != nil {
		return nil, completeBut(a.Name, err)
	}
	if a.UnknownSince != 0 {
		since := time.UnixMilli(a.UnknownSince).UTC().Format(time.RFC3339)
		d.Warnings = append(d.Warnings,
			"the cluster was restored, and custodians have not accepted that erasures from "+since+" on are unknown")
	}
	if a.Loss && a.Shards > 0 {
		d.Warnings = append(d.Warnings, "the cluster has a loss that nobody has accepted, "+
			"so this backup may lack people: keep the earlier ones, and see `cloakroom health`")
	}
	if s.keep > 0 && !d.diskFailed {
		if d.Pruned, err = at.Prune(ctx, a, s.keep, s.jobMaxAge()); err != nil {
			return nil, completeBut(a.Name, fmt.Errorf("--keep: %w", err))
		}
		if d.Young > 0 {
			d.Warnings = append(d.Warnings, fmt.Sprintf("--keep spares %d backups that a job with --max-age keeps; "+
				"if that job has ended for good, run `cloakroom backup forget %s`",
				d.Young, cli.ShellQuote(s.job.Name)))
		}
	}
	return d, nil
}

// saveVerified saves a backup and reads it back, in up to saveAttempts attempts.
func (s *saver) saveVerified(
	ctx context.Context, server *client.Client,
) (backupstore.Location, *backup.Archive, error) {
	for attempt := 1; ; attempt++ {
		at, a, err := s.save(ctx, server)
		if err == nil {
			err = s.readBack(ctx, at, a)
		}
		raced := s.target.IsFolder() && (errors.Is(err, errDisplaced) || errors.Is(err, fs.ErrExist))
		retryable := raced || errors.As(err, new(*cloakroom.Refusal))
		if !retryable || attempt == saveAttempts {
			return at, a, err
		}
		fmt.Fprintf(s.env.Err, "Beginning again, because %s\n", cli.Printable(cli.ErrorText(err)))
	}
}

// readBack compares a stored backup with what was written. It deletes the file only if its bytes are wrong.
func (s *saver) readBack(ctx context.Context, at backupstore.Location, written *backup.Archive) error {
	source := at.Source(ctx)
	if s.nodeIsBusy {
		source = slowed(source)
	}
	err := s.compare(source, written)
	switch {
	case errors.Is(err, fs.ErrNotExist), errors.Is(err, errDisplaced):
		err = errDisplaced
	case err == nil:
		return nil
	case errors.Is(err, backup.ErrDamaged), errors.Is(err, backup.ErrTruncated), errors.Is(err, backup.ErrFormat):
		err = errors.Join(err, at.Remove(ctx))
	default:
		return cli.WithHint(fmt.Errorf("read back: %w", err), "The file stays, and the older ones are untouched. "+
			"Check it with `cloakroom backup verify "+cli.ShellQuote(at.String())+"`.")
	}
	return cli.WithHint(fmt.Errorf("read back: %w", err), untouched+" Check the storage.")
}

// compare returns nil if a stored backup has the bytes that save has checked, and otherwise what is wrong with it.
func (s *saver) compare(source node.BackupSource, written *backup.Archive) error {
	sum, err := s.sumOf(source, written.Size)
	if err != nil || sum == s.sum.Sum64() {
		return err
	}
	a, err := readBackup(s.env, source)
	if err != nil {
		return err
	}
	if a.Hash != written.Hash {
		return errDisplaced
	}
	return fmt.Errorf("%s: %w", source.Name, backup.ErrDamaged) // two reads gave different bytes
}

// sumOf hashes a stored backup with the seed of s.sum. That is several times as fast as SHA-256. size is for the progress bar.
func (s *saver) sumOf(source node.BackupSource, size int64) (uint64, error) {
	file, err := source.Open()
	if err != nil {
		return 0, err
	}
	defer file.Close()
	progress := progressbar.New(s.env.Err, "MiB read")
	defer progress(0, 0)
	var sum maphash.Hash
	sum.SetSeed(s.sum.Seed())
	buf := make([]byte, bufferBytes)
	for done := int64(0); ; {
		n, err := file.Read(buf)
		if err != nil && err != io.EOF {
			return 0, fmt.Errorf("%s: %w", source.Name, err)
		}
		sum.Write(buf[:n])
		if err == io.EOF {
			return sum.Sum64(), nil
		}
		done += int64(n)
		progress(int(done>>20), int(size>>20))
	}
}

// bufferBytes is the size of the writes and reads of a backup's file.
const bufferBytes = 256 << 10

// slowed returns a source whose reader takes a third of a core, because the command may run on the machine of the node.
func slowed(source node.BackupSource) node.BackupSource {
	open := source.Open
	source.Open = func() (io.ReadCloser, error) {
		file, err := open()
		if err != nil {
			return nil, err
		}
		return struct {
			io.Reader
			io.Closer
		}{wait.SlowReader(file), file}, nil
	}
	return source
}

// save stores one backup. It verifies the stream while writing, so an incomplete backup is never committed.
func (s *saver) save(
	ctx context.Context, server *client.Client,
) (at backupstore.Location, a *backup.Archive, err error) {
	stream, err := server.Backup(ctx, s.order)
	if err != nil {
		return at, nil, err
	}
	defer stream.Close()
	in := bufio.NewReader(stream)
	start, err := in.Peek(backup.HeaderBytes)
	if err != nil {
		return at, nil, fmt.Errorf("take backup: %w", err)
	}
	h, err := backup.ReadHeader(start)
	if err != nil {
		return at, nil, fmt.Errorf("the answer of the node: %w", err)
	}
	s.begun = h
	at = s.target.For(h)
	if s.urgent {
		at = at.Urgent()
	}
	progress := progressbar.New(s.env.Err, "parts saved")
	defer progress(0, 0)
	err = at.Create(ctx, func(w io.Writer) (err error) {
		s.sum.Reset()
		out := bufio.NewWriterSize(io.MultiWriter(w, &s.sum), bufferBytes)
		if a, err = backup.Read(io.TeeReader(in, out), progress); err != nil {
			return err
		}
		return out.Flush()
	})
	if err != nil {
		return at, a, cli.WithHint(fmt.Errorf("save backup: %w", err), untouched)
	}
	ended, tells := stream.(interface{ Busy() bool })
	s.nodeIsBusy = tells && ended.Busy()
	return at, a, nil
}

// readBackup checks a stored backup without keys.
func readBackup(env *cli.Env, at node.BackupSource) (*backup.Archive, error) {
	file, err := at.Open()
	if err != nil {
		return nil, err
	}
	defer file.Close()
	progress := progressbar.New(env.Err, "parts read")
	defer progress(0, 0)
	a, err := backup.Read(file, progress)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", at.Name, err)
	}
	a.Name = at.Name
	return a, nil
}
