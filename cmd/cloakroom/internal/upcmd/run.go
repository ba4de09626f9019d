package upcmd

import (
	"context"
	"errors"
	"fmt"
	"time"

	"cloakroom/cmd/cloakroom/internal/backupcmd"
	"cloakroom/cmd/cloakroom/internal/nodecmd"
	"cloakroom/cmd/internal/daemon"
	"cloakroom/internal/nodefile"
	"cloakroom/internal/ui/cli"
	"cloakroom/internal/ui/connect"
	"cloakroom/node"
)

// runner is one run of up.
type runner struct {
	env    *cli.Env
	dialer *connect.Dialer
	flags  upFlags
	schema *nodecmd.Schema
	joined bool   // the folder has no tokens of its own
	share  string // the path of the share, which may be missing; "" if there is none

	backupsWereOff bool // in the previous run

	settings settings
	job      backupJob
	banner   banner
	node     *node.Node // nil until the node is ready
}

// prepare applies the flags to the saved settings, and makes the folder hold a node. config is the text of a new node's
// configuration file.
func (r *runner) prepare(ctx context.Context, config []byte) error {
	f := r.flags
	s := &r.settings
	created, err := s.apply(ctx, f.settings, r.joined)
	if err != nil {
		return err
	}
	r.banner = banner{Folder: s.folder, Settings: s, Restored: len(f.restore) > 0}
	r.banner.RevokedOld = r.banner.Restored && f.revokeOld
	r.banner.LostDisk, err = s.checkLostDisk(ctx, f)
	if err == nil {
		r.banner.Example, err = prepareUpFolder(ctx, r.env, &r.job, config, r.schema, f)
	}
	if err != nil {
		created.remove()
		return err
	}
	r.job.first = r.banner.Restored || r.banner.Example != nil
	r.share = s.sharePath(f.share)
	r.banner.Share = r.share
	r.banner.ShareInFolder = s.folder.shareInFolder(r.share)
	r.banner.HasShareCommand = len(f.shareCommands) > 0
	return s.prepare(r.env)
}

// run runs the node and its backup job until ctx ends.
func (r *runner) run(ctx context.Context) (err error) {
	options := r.options()
	if options.Backups, err = r.settings.backupSource(); err != nil {
		return err
	}
	r.settings.configureAgeCheck(&options)
	jobCtx, endJob := context.WithCancelCause(ctx)
	defer r.job.children.Wait()
	defer endJob(errNodeEnded)
	options.Ready = func(_ context.Context, running *daemon.Running) error { return r.ready(jobCtx, running) }
	options.SaveBackup = func(ctx context.Context) { r.job.saveOnce(ctx, r.env) }
	var shutErr error
	options.Stopping = func() {
		shutErr = r.prepareStop()
		endJob(nil) // the child saves a last backup
		r.job.children.Wait()
	}
	err = daemon.Run(ctx, r.env, options)
	if r.flags.share == "" && errors.As(err, new(*node.ShareFileError)) {
		err = cli.WithHint(err, "Name the right share with --share-file. Or move that file aside, and the node waits for `cloakroom unseal`.")
	}
	return errors.Join(r.explainOldFolder(err), shutErr)
}

// prepareStop makes the only node of a memory-only cluster refuse its callers, so that its last backup has every write.
func (r *runner) prepareStop() error {
	if r.node == nil || !r.settings.loadsBackups() {
		return nil
	}
	if !r.node.MemoryOnly() || !r.node.OnlyMember() {
		return nil
	}
	return r.node.Shut()
}

// options translates the flags and the saved settings.
func (r *runner) options() daemon.Options {
	f := r.flags
	s := &r.settings
	o := daemon.Options{Config: s.folder.Config(), Shares: r.shareFiles(), ShareCommands: f.shareCommands,
		Advertised: f.advertise != "", Restored: len(f.restore) > 0, Setup: s.setup(), Machine: s.machine(r.share)}
	o.ShareInFolder = r.banner.ShareInFolder
	o.MemoryOnly = s.MemoryOnly
	o.BackupsWereOff = r.backupsWereOff
	o.CompleteBackup = s.CompleteBackup
	if !cli.IsPipe(f.joinToken) { // a pipe can be read only once
		o.JoinToken = f.joinToken
	}
	hasNoShare := len(o.Shares) == 0 && len(f.shareCommands) == 0
	o.Adjust = func(file *nodefile.File) error {
		if hasNoShare && f.joinToken == "" {
			missing := "The folder has no share."
			if r.share != "" {
				missing = "The share is not in " + r.share + "."
			}
			fmt.Fprintf(r.env.Err, "%s To start with your copy, add --share-file. Unless other nodes have the keys, this one waits for: cloakroom unseal --addr %s\n",
				missing, connect.LocalAddress(file.Operator.Listen))
		}
		if s.decidesBackups() {
			file.Recovery.Backups = ""
		}
		f.warnOfOpenPorts(r.env, file)
		return f.adjust(r.env, file)
	}
	return o
}

// shareFiles returns the files with which the node unseals itself. It leaves out a saved path at which the share is
// missing, so that the node waits for `unseal`.
func (r *runner) shareFiles() []string {
	share := r.share
	if len(r.flags.shareCommands) > 0 || (r.flags.share == "" && !exists(share)) {
		return nil
	}
	if pending := cli.NewShareFile(share); exists(pending) { // `keys rekey --replace` was interrupted
		return []string{share, pending}
	}
	return []string{share}
}

// rememberShare saves the path of the share, and the fingerprint beside it. It passes over a share that does not open this
// cluster, because the fingerprint beside that one is needed for its own backups.
func (r *runner) rememberShare(n *node.Node) {
	if !isFilePath(r.share) || (len(r.shareFiles()) > 0 && !n.HasOwnShares()) {
		return
	}
	err := r.settings.rememberShare(r.share, n.ClusterFingerprint())
	if err != nil && exists(r.share+fingerprintSuffix) {
		backupcmd.Warner(r.env)(fmt.Sprintf("%s is out of date, and cannot be renewed (%s): put %s into it", r.share+fingerprintSuffix, cli.ErrorText(err), n.ClusterFingerprint()))
	}
	r.banner.HasFingerprintFile = err == nil
}

// ready does what needs a running node, and prints the banner.
func (r *runner) ready(ctx context.Context, running *daemon.Running) error {
	n := running.Node
	s := &r.settings
	if err := checkRestore(ctx, n, r.flags.accept, &r.banner); err != nil {
		return err
	}
	r.node = n
	r.rememberShare(n)
	dialer := connect.NewDialer(r.env)
	dialer.Addr = connect.LocalAddress(running.File.Operator.Listen)
	dialer.Fingerprint = n.Fingerprint()
	dialer.TokenFile = s.folder.Token("access")
	dialer.Timeout = time.Minute
	s.applySafe(ctx, r.env, running, dialer, r.joined)
	if err := s.saveBackupsKey(); err != nil {
		backupcmd.Warner(r.env)(backupsKey + " was not changed to follow --backup-to, which matters only if you start this node with `node run`: " + cli.ErrorText(err))
	}
	r.job.start(ctx, r.env, running, dialer)
	r.banner.Saving = r.job.isSaving()
	if s.MemoryOnly {
		r.banner.Memory = newMemoryNotice(n, r.job.first)
	}
	return finishUp(ctx, r.env, r.dialer, running, r.banner, r.schema)
}
