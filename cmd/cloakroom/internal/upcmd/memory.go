package upcmd

import (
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
	logs, _ := os.ReadDir(filepath.Join(file.Node.Data, "shards"))
	if !namesMode && file.Cluster.Advertise != "" && len(logs) == 0 {
		return nil // it has joined, and has the mode of its cluster, which the banner names
	}
	return cli.Usagef("--memory-only: the node in %s keeps people on its disk, and that cannot be changed: "+
		"found another in a new folder, and move the people with `export` and `import`", folder.dir)
}

// replaceMissing stands in for a missing settingsFile, without which a memory-only node would start empty beside its backups.
func (s *settings) replaceMissing(env *cli.Env, asked settings) error {
	if _, err := os.Stat(s.folder.path(settingsFile)); !errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	file, _, err := s.folder.readConfig()
	if err != nil {
		return nil // the folder is new, or a later step reports the fault
	}
	hasSavedBackups := file.Recovery.Mode == "none" && exists(s.folder.Token("backup"))
	namesBackups := asked.loadsBackups() || asked.BackupTo == noBackups
	switch {
	case file.Recovery.Backups != "":
		to, err := backupstore.ParseFolder(file.Recovery.Backups)
		if err != nil {
			return cli.Usagef("%s: %v", backupsKey, err)
		}
		s.MemoryOnly = true
		s.BackupTo = to.String()
		fmt.Fprintf(env.Err, "The folder has no %s, so --memory-only and --backup-to follow from %s in %s.\n", settingsFile, backupsKey, configFile)
	case hasSavedBackups && !namesBackups:
		return cli.Usagef("%s is missing, so this node would start without the people in its backups: give --memory-only and --backup-to again, as before",
			s.folder.path(settingsFile))
	}
	return nil
}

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
// it too. It adds the key only if mayAdd is set, because a program that knows only level 9 would refuse the file.
func (s *settings) saveBackupsKey(mayAdd bool) error {
	if !s.MemoryOnly {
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
	mayWrite := mayAdd || file.Recovery.Backups != ""
	if file.Recovery.Backups == want || !mayWrite {
		return nil
	}
	if text, err = editConfig(text, map[string]string{backupsKey: want}); err != nil {
		return err
	}
	return wholefile.Replace(s.folder.Config(), 0o600, text)
}
