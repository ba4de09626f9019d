package upcmd

import (
	"cmp"
	"errors"
	"fmt"
	"net"

	"cloakroom/cmd/cloakroom/internal/backupstore"
	"cloakroom/cmd/internal/backupload"
	"cloakroom/cmd/internal/daemon"
	"cloakroom/internal/nodeexit"
	"cloakroom/internal/ui/cli"
	"cloakroom/internal/ui/connect"
)

// configureAgeCheck names the backups that the node's folder must not be older than.
func (s *settings) configureAgeCheck(o *daemon.Options) {
	o.SkipAgeCheck = s.BackupTo == noBackups
	o.OpenBucket = backupstore.OpenForLoading
	if s.savesBackups() {
		o.BackupPlaces = append([]string{s.BackupTo}, s.Left...) // this start may be the first with another --backup-to
	}
}

// explainOldFolder adds the commands of `up` to the error of a folder that is older than its backups.
func (r *runner) explainOldFolder(err error) error {
	exit, ok := errors.AsType[*nodeexit.Error](err)
	if !ok {
		return err
	}
	newer, ok := errors.AsType[*backupload.NewerError](exit.Err)
	if !ok {
		return err
	}
	return cli.WithHint(err, "If the node's disk went back to an earlier state, restore the backups into a new folder, and use that from now on:"+
		r.restoreNewerCommand(newer)+daemon.SavedSinceHint(newer)+"If you have restored them already, start that folder instead.\n"+r.copyHint(newer))
}

// restoreNewerCommand returns a paragraph with the command that restores the newer backups. It spells out what the old
// folder remembers, because the new one will not.
func (r *runner) restoreNewerCommand(newer *backupload.NewerError) string {
	s := &r.settings
	line := r.flags.line.without("init-once", "memory-only", "join-token-file", "accept-unknown-erasures")
	line.dir = s.folder.dir + "-restored"
	if file, _, err := s.folder.readConfig(); err == nil {
		if !line.names("listen") && file.API.Listen != connect.DefaultAddress {
			line = line.with("listen", file.API.Listen)
		}
		if host, _, _ := net.SplitHostPort(file.Cluster.Advertise); host != "" {
			line = line.with("advertise", host)
		}
	}
	line = line.with("restore", newer.Sources()...).with("backup-to", cmp.Or(s.BackupTo, newer.Folder))
	if !newer.SavedSince {
		line = line.with("accept-unknown-erasures")
	}
	if known, _ := readFingerprint(r.share); known != newer.Fingerprint {
		line = line.with("cluster", newer.Fingerprint)
	}
	switch {
	case len(r.flags.shareCommands) > 0:
		return line.String()
	case r.share == "" || !exists(r.share):
		return line.with("share-file", "SHARE").String() + sharePlaceholder + "\n"
	}
	return line.with("share-file", r.share).String()
}

// copyHint says how the node starts if the newer backups are those of a copy.
func (r *runner) copyHint(newer *backupload.NewerError) string {
	if newer.MemoryOnly { // --backup-to none would start it without people
		return daemon.MoveCopyHint(newer)
	}
	folder := r.settings.folder
	operator := ""
	if file, _, err := folder.readConfig(); err == nil {
		operator = " --addr " + connect.LocalAddress(file.Operator.Listen)
	}
	return fmt.Sprintf("Only if a copy of this node or a rehearsal has saved that backup, stop it. Then start this node with --backup-to none, run\n\n"+
		"    %s backup save %s --expire-old-backups --token-file %s%s\n\nand start the node again with --backup-to %[2]s",
		programName(), quote(newer.Folder), quote(folder.Token("operator")), operator)
}
