package upcmd

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"cloakroom/cmd/cloakroom/internal/backupcmd"
	"cloakroom/cmd/cloakroom/internal/backupstore"
	"cloakroom/internal/backup"
	"cloakroom/internal/nodefile"
	"cloakroom/internal/ui/cli"
	"cloakroom/node"
)

// restoreStandalone fills the folder from backups.
func restoreStandalone(ctx context.Context, env *cli.Env, job *backupJob, config []byte, f upFlags) error {
	s := job.settings
	first, err := standaloneConfig(env, s.folder, config)
	if err != nil {
		return err
	}
	cfg := node.RestoreConfig{Name: first.Name, Memory: first.Memory, Cluster: f.cluster, RevokeOldTokens: f.revokeOld, OldDisksWiped: f.oldWiped}
	unknown := errors.New("--share-command has no file beside it")
	if cfg.Cluster == "" && f.share != "" {
		cfg.Cluster, unknown = readFingerprint(f.share)
	}
	if err := backupcmd.ChooseSources(ctx, env, &cfg, f.restore, f.before); err != nil {
		return err
	}
	if cfg.Cluster == "" {
		return f.refuseUnknownSigner(cfg.Backups[0], unknown)
	}
	backupcmd.PrintShards(env, cfg.Backups, 0) // the file that `up` writes has no cluster.shards
	made, err := s.folder.Restore(config, cfg)
	if errors.Is(err, node.ErrNotEmpty) {
		return cli.Usagef("--restore: %w; if the restore has finished, leave out --restore and the flags that belong to it", err)
	}
	if errors.Is(err, backup.ErrOtherCluster) && f.cluster == "" {
		return cli.WithHint(err, "The backup does not match "+f.share+fingerprintSuffix+", so it may be forged.\n"+
			"If it is from before `recover --new-keys`, name the share of that time, at another path.")
	}
	if err != nil {
		return err
	}
	if err := f.refuseReplacedShare(made); err != nil {
		return err
	}
	made.EarlierRestore = nil // the banner has this warning
	backupcmd.PrintRestore(env.Err, made, &nodefile.File{})
	if f.expireOld && s.savesBackups() {
		job.expireOld = made.Cluster
	}
	if !f.line.names("safe") {
		s.Safe = made.Setup["--safe"] == "true"
		s.AppLimited = s.Safe // the backup has the grant, with the operator's changes
	}
	if isFilePath(f.share) {
		s.ShareFile = f.share
	}
	return s.continueSetup(env, made.Setup)
}

// refuseUnknownSigner refuses a restore that has no fingerprint to check, and shows that of the backup. why is the reason
// that there is none.
func (f upFlags) refuseUnknownSigner(source node.BackupSource, why error) error {
	file, err := source.Open()
	if err != nil {
		return err
	}
	defer file.Close()
	archive, err := backup.Read(file, nil)
	if err != nil {
		return fmt.Errorf("%s: %w", source.Name, err)
	}
	return cli.WithHint(cli.Usagef("--restore needs the cluster's fingerprint, to detect a forged backup: %s", cli.ErrorText(why)),
		"Nothing was restored. The backup is signed by "+archive.Fingerprint()+"\n"+
			"If that is the fingerprint that `up` or `status` printed, or if nobody else could write to the backups, run:"+
			strings.TrimRight(f.line.with("cluster", archive.Fingerprint()).String(), "\n"))
}

// checkRestore accepts a restore if accept is set, and gives the banner the times from which erasures are unknown.
func checkRestore(ctx context.Context, n *node.Node, accept bool, b *banner) error {
	if n.UnacceptedRestore().IsZero() {
		return nil
	}
	b.EarlierRestore = n.EarlierRestore()
	if accept {
		if err := n.AcceptRestore(ctx); err != nil {
			return err
		}
	}
	b.UnknownSince = n.UnacceptedRestore()
	return nil
}

// expireOldBackups marks the backups from before the restore. It waits until the share has opened them, and comes before the
// first new backup. If it fails or is interrupted, `health` names the command that does the same.
func (s *settings) expireOldBackups(ctx context.Context, env *cli.Env, cluster string) {
	to, err := backupstore.ParseFolder(s.BackupTo)
	if err == nil {
		_, err = to.ExpireOld(ctx, cluster, nil)
	}
	if err != nil {
		backupcmd.Warner(env)("--expire-old-backups: " + cli.ErrorText(err))
	}
}

// checkLostDisk returns a warning if this run creates a cluster beside the backups of another. That is an error, unless --init-once is off.
func (s *settings) checkLostDisk(ctx context.Context, f upFlags) (warning string, _ error) {
	if founded, err := s.folder.Founded(); founded || err != nil || len(f.restore) > 0 || f.joinToken != "" || !s.savesBackups() {
		return "", nil // a later step reports err
	}
	to, err := backupstore.ParseFolder(s.BackupTo)
	if err != nil {
		return "", err
	}
	old, err := to.Predecessor(ctx)
	switch {
	case err != nil:
		warning = fmt.Sprintf("%s is empty, and %s may have the backups of its lost disk (%s).", s.folder.dir, to, cli.ErrorText(err))
	case old == nil && isFilePath(f.share) && exists(f.share):
		return "", cli.WithHint(shareExistsError(f.share), fmt.Sprintf("If %s had a node, mount its disk. %s has no backup with people, "+
			"so mount that disk too, if it is missing.\nTo restore a backup that has only the schema and the tokens, run:%s",
			s.folder.dir, to, strings.TrimRight(s.restoreCommand(f), "\n")))
	case old == nil:
		return "", nil
	default:
		warning = fmt.Sprintf("%s is empty, but %s has a backup with %d people, from %s.\n"+
			"The data disk may be lost, or not mounted. Mount it, or restore the people:%s"+
			"People who were erased after the backup reappear, and later revocations and restrictions are lost. To repeat those before the node\n"+
			"serves, leave out --accept-unknown-erasures.",
			s.folder.dir, to, old.Subjects, old.Completed().Format(time.RFC3339), s.restoreCommand(f))
	}
	if f.initOnce {
		return "", cli.WithHint(errors.New("no cluster was created beside the backups of an earlier one"), warning+"\nTo begin anew, name other places with --share-file and --backup-to.")
	}
	return warning, nil
}

// restoreCommand returns a paragraph with the command that restores the lost cluster, with the flags of this run.
func (s *settings) restoreCommand(f upFlags) string {
	line := f.line.without("init-once", "memory-only").with("restore", f.settings.BackupTo).with("accept-unknown-erasures")
	if !f.initOnce { // this run fills that folder
		line.dir = s.folder.dir + "-restored"
	}
	hasShare := exists(f.share) || len(f.shareCommands) > 0
	if !hasShare || !f.initOnce {
		return line.with("share-file", "SHARE").String() + sharePlaceholder + "\n"
	}
	return line.String()
}
