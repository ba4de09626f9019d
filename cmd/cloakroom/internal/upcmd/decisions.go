package upcmd

import (
	"os"
	"strings"

	"cloakroom/internal/ui/cli"
)

// The places in printed commands. They are examples, and up never uses them by itself.
const (
	exampleShare   = "/mnt/keys/share"
	exampleBackups = "/mnt/backups"
)

// checkDecisions refuses a first run or a restore that does not say where the share and the backups are. It changes nothing.
func (f upFlags) checkDecisions(dir string) error {
	if len(f.restore) > 0 {
		return f.checkRestoreDecisions()
	}
	founded, err := (&upFolder{dir: dir}).Founded()
	if founded || err != nil || f.joinToken != "" {
		return nil // a later step reports err
	}
	if f.accept || f.cluster != "" {
		return cli.Usagef("%s holds no node yet: name its backup with --restore", dir)
	}
	var missing []string
	var advice string
	line := f.line
	if f.share == "" {
		missing = append(missing, "--share-file")
		line = line.with("share-file", exampleShare)
		advice += "--share-file  a new file for the share, the secret that unlocks the data and the backups. Keep it away from both.\n"
	}
	if f.settings.BackupTo == "" {
		missing = append(missing, "--backup-to")
		line = line.with("backup-to", exampleBackups)
		advice += "--backup-to   a folder on another disk, s3://BUCKET/PREFIX/, or none.\n"
	}
	if len(missing) == 0 {
		return nil
	}
	return cli.WithHint(cli.Usagef("%s holds no node, and a new cluster needs %s", dir, strings.Join(missing, " and ")),
		"Nothing was changed. Run this, with your own places:"+line.String()+advice+
			"\nIf the folder had a node, mount its disk. If that is lost, name the node's share and backups above, and up says how to restore them.")
}

// checkRestoreDecisions is checkDecisions for a restore.
func (f upFlags) checkRestoreDecisions() error {
	var missing []string
	var advice []string
	line := f.line
	if f.share == "" && len(f.shareCommands) == 0 {
		missing = append(missing, "--share-file")
		line = line.with("share-file", "SHARE")
		advice = append(advice, sharePlaceholder)
	}
	if f.settings.BackupTo == "" {
		missing = append(missing, "--backup-to")
		line = line.with("backup-to", nextBackupPlace(f.restore[0]))
		advice = append(advice, "The restored node saves its backups to --backup-to, and lets the earlier ones there expire at their usual age.\n"+
			"For a rehearsal, write --backup-to none instead. Then nothing is saved, and nothing expires.")
	}
	if len(missing) == 0 {
		return nil
	}
	return cli.WithHint(cli.Usagef("--restore needs %s", strings.Join(missing, " and ")),
		"Nothing was changed. If the node is lost, run:"+line.String()+strings.Join(advice, "\n"))
}

// sharePlaceholder explains the word SHARE in a printed command.
const sharePlaceholder = "SHARE stands for the path of the lost cluster's share. Only that opens its backups."

// nextBackupPlace suggests where a node that is restored from source saves its backups.
func nextBackupPlace(source string) string {
	info, err := os.Stat(source)
	isFolder := err == nil && info.IsDir()
	isPrefix := isBucket(source) && strings.HasSuffix(source, "/")
	if isFolder || isPrefix {
		return source
	}
	return exampleBackups
}
