package upcmd

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"cloakroom/cmd/cloakroom/internal/backupstore"
	"cloakroom/cmd/internal/backupload"
	"cloakroom/internal/nodefile"
	"cloakroom/internal/ui/cli"
	"cloakroom/internal/wholefile"
)

const (
	// memoryOnlyConfig is what --memory-only adds to the configuration file of a new node.
	memoryOnlyConfig = "recovery: { mode: none }\n"
	backupsKey       = "recovery.backups"
)

// readConfig returns the node's configuration file, and its text.
func (f *upFolder) readConfig() (*nodefile.File, []byte, error) {
	text, err := nodefile.ReadText(f.Config())
	if err != nil {
		return nil, nil, err
	}
	file, err := nodefile.Parse(f.Config(), text)
	return file, text, err
}

// checkMemoryOnly refuses a first --memory-only for a node whose configuration keeps people on disk.
func checkMemoryOnly(folder *upFolder) error {
	file, _, err := folder.readConfig()
	if err != nil || file.Recovery.Mode == "none" {
		return err
	}
	_, namesMode := file.Given("recovery.mode")
	if !namesMode && file.Cluster.Advertise != "" && !hasShardLogs(file) {
		return nil // it has joined, and has the mode of its cluster, which the banner names
	}
	return cli.Usagef("--memory-only: the node in %s keeps people on its disk, and that cannot be changed: "+
		"found another in a new folder, and move the people with `export` and `import`", folder.dir)
}

// checkMissing refuses to start a memory-only node that has lost its settingsFile, unless the flags name its backups. The
// node would start empty beside them, or save no more. It does not guess the folder, because this may be a copy of the node.
func (s *settings) checkMissing(asked settings) error {
	if _, err := os.Stat(s.folder.path(settingsFile)); !errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	file, _, err := s.folder.readConfig()
	if err != nil {
		return nil // the folder is new, or a later step reports the fault
	}
	hasKey := file.Recovery.Backups != ""
	inMemory := (hasKey || file.Recovery.Mode == "none") && !hasShardLogs(file)
	if !inMemory || !exists(s.folder.Token("backup")) {
		return nil
	}
	s.MemoryOnly = hasKey
	saysMode := hasKey || asked.MemoryOnly || asked.BackupTo == noBackups
	if saysMode && asked.BackupTo != "" {
		return nil
	}
	return cli.Usagef("%s is missing, and this node keeps people only in memory and in its backups: give --memory-only and --backup-to %s again, and --share-file",
		s.folder.path(settingsFile), quote(cmp.Or(file.Recovery.Backups, "FOLDER")))
}

// hasShardLogs reports whether the node has put people on its disk.
func hasShardLogs(file *nodefile.File) bool {
	logs, _ := os.ReadDir(filepath.Join(file.Node.Data, "shards"))
	return len(logs) > 0
}

// decidesBackups reports whether --backup-to, even as none, overrides recovery.backups.
func (s *settings) decidesBackups() bool { return s.MemoryOnly && s.BackupTo != "" }

func (s *settings) loadsBackups() bool { return s.MemoryOnly && s.savesBackups() }

// backupSource returns the places from which the node loads its people, or nil.
func (s *settings) backupSource() (*backupload.Source, error) {
	if !s.loadsBackups() {
		return nil, nil
	}
	folder, err := backupstore.OpenForLoading(s.BackupTo)
	if err != nil {
		return nil, fmt.Errorf("--backup-to: %w", err)
	}
	source := &backupload.Source{Folder: folder, GiveUp: "start once with --backup-to none"}
	for _, name := range s.Left { // this start may be the first with another --backup-to
		if earlier, err := backupstore.OpenForLoading(name); err == nil {
			source.Earlier = append(source.Earlier, earlier)
		}
	}
	return source, nil
}

// saveBackupsKey makes the configuration file of a memory-only node name the folder of --backup-to, so that `node run` loads
// it too.
func (s *settings) saveBackupsKey() error {
	if !s.decidesBackups() {
		return nil
	}
	file, text, err := s.folder.readConfig()
	if err != nil {
		return nil // the node reports a faulty file
	}
	want := ""
	if s.savesBackups() {
		want = s.BackupTo
	}
	if file.Recovery.Backups == want {
		return nil
	}
	if info, err := os.Lstat(s.folder.Config()); err == nil && (!info.Mode().IsRegular() || info.Mode()&0o200 == 0) {
		return fmt.Errorf("%s is a link, or read-only", s.folder.Config())
	}
	if text, err = editConfig(text, map[string]string{backupsKey: want}); err != nil {
		return err
	}
	return wholefile.Replace(s.folder.Config(), 0o600, text)
}
