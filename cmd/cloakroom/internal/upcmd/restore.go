package upcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"cloakroom/cmd/cloakroom/internal/backupcmd"
	"cloakroom/cmd/cloakroom/internal/backupstore"
	"cloakroom/internal/nodefile"
	"cloakroom/internal/ui/cli"
	"cloakroom/node"
)

// restoreStandalone fills the folder from backups.
func restoreStandalone(ctx context.Context, env *cli.Env, job *backupJob, config []byte, f upFlags) error {
	s := job.settings
	if f.share == "" && len(f.shareCommands) == 0 {
		return cli.Usagef("--restore: a backup opens only with the share of its cluster: name it with --share-file or --share-command")
	}
	first, err := standaloneConfig(env, s.folder, config)
	if err != nil {
		return err
	}
	cfg := node.RestoreConfig{Name: first.Name, Memory: first.Memory, Cluster: f.cluster, RevokeOldTokens: f.revokeOld, OldDisksWiped: f.oldWiped}
	if err := backupcmd.ChooseSources(ctx, env, &cfg, f.restore, f.before); err != nil {
		return err
	}
	backupcmd.PrintShards(env, cfg.Backups, first.Shards)
	made, err := s.folder.Restore(config, cfg)
	if errors.Is(err, node.ErrNotEmpty) {
		return cli.Usagef("--restore: %w; if the restore has finished, leave out --restore and the flags that belong to it", err)
	} else if err != nil {
		return err
	}
	made.EarlierRestore = nil // the banner has this warning
	backupcmd.PrintRestore(env.Err, made, &nodefile.File{})
	if f.share != "" {
		fmt.Fprintln(env.Err, "The new folder has no share, so later starts need --share-file too.")
	}
	if f.expireOld {
		job.expireOld = made.Cluster
	}
	return s.continueSetup(env, made.Setup)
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

// checkLostDisk returns a warning if this run creates a cluster beside the backups of another. With --init-once, that is an error.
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
	case old == nil:
		return "", nil
	default:
		warning = fmt.Sprintf("%s is empty, but %s has a backup of another cluster with %d people, from %s.\n"+
			"The data disk may be lost, or not mounted. Mount it, or restore the people:\n\n%s\n\n"+
			"People who were erased after the backup reappear, and later revocations and restrictions are lost. To repeat those before the node\n"+
			"serves, leave out --accept-unknown-erasures. Add --revoke-old-tokens to end the lost folder's tokens and keep their names.",
			s.folder.dir, to, old.Subjects, old.Completed().Format(time.RFC3339), s.restoreCommand(f))
	}
	if f.initOnce {
		return "", cli.WithHint(errors.New("--init-once: no cluster was created"), warning+"\nTo begin anew, name another folder with --backup-to.")
	}
	return warning, nil
}

// restoreCommand returns an indented command that restores the lost cluster, with the flags of this run. It leaves the
// fingerprint to the user, because a forged backup would pass a check against its own.
func (s *settings) restoreCommand(f upFlags) string {
	dir := s.folder.dir
	if !f.initOnce { // this run fills that folder
		dir += "-restored"
	}
	line := "    cloakroom up " + quote(dir)
	add := func(flag string, values ...string) {
		for _, value := range values {
			if value != "" {
				line += " " + flag + " " + quote(value)
			}
		}
	}
	add("--restore", s.BackupTo)
	add("--cluster", "FINGERPRINT")
	add("--share-command", f.shareCommands...)
	if len(f.shareCommands) == 0 {
		add("--share-file", cmp.Or(f.share, "SHARE"))
	}
	line += " --accept-unknown-erasures"
	if s.Safe {
		line += " --safe"
	}
	for _, flag := range [][2]string{{"--backup-to", s.BackupTo}, {"--backup-every", s.Every}, {"--backup-max-age", s.MaxAge}, {"--name", f.name}, {"--advertise", f.advertise},
		{"--listen", f.listen}, {"--browser-listen", f.browserListen}, {"--memory-lock", f.memoryLock}, {"--schema", f.schema}} {
		add(flag[0], flag[1])
	}
	add("--api-name", f.apiNames...)
	line += "\n\nFINGERPRINT stands for the lost cluster's fingerprint, as you noted it. Without --cluster, a forged backup is not detected."
	if f.share == "" && len(f.shareCommands) == 0 {
		line += "\nSHARE stands for the path of your copy of the file share."
	}
	return line
}
