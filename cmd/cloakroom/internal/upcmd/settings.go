package upcmd

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"cloakroom/cmd/cloakroom/internal/backupcmd"
	"cloakroom/internal/charset"
	"cloakroom/internal/ui/cli"
	"cloakroom/internal/wholefile"
)

const (
	settingsFile = "up.json"
	noBackups    = "none"
)

// settings are those of --safe, --share-file, --memory-only and the backup flags. They are saved in the folder's settingsFile.
type settings struct {
	Safe     bool   `json:"safe,omitempty"`
	BackupTo string `json:"backup_to,omitempty"`
	Every    string `json:"backup_every"`
	MaxAge   string `json:"backup_max_age"`
	// Left has the folders that the node no longer saves to, until the cluster knows that.
	Left []string `json:"left,omitempty"`
	// Each limit is set once, so that the operator's later changes stay.
	AppLimited   bool `json:"app_limited,omitempty"`
	AuditLimited bool `json:"audit_limited,omitempty"`
	// Path is where the folder was at its last start, which tells a copy from the original.
	Path string `json:"path,omitempty"`
	// MemoryOnly makes a start load the newest backup. CompleteBackup is that of [node.Config], and only
	// a node below level 10 has stored it.
	MemoryOnly     bool   `json:"memory_only,omitempty"`
	CompleteBackup string `json:"complete_backup,omitempty"`
	// ShareFile is the absolute path of the share.
	ShareFile string `json:"share_file,omitempty"`
	// Founding is the fingerprint of the shares, until the run that founds the cluster has completed the folder.
	Founding string `json:"founding,omitempty"`

	folder *upFolder
}

func (s *settings) savesBackups() bool { return s.BackupTo != "" && s.BackupTo != noBackups }

// readSettings returns the saved settings.
func (f *upFolder) readSettings() (settings, error) {
	s := settings{folder: f}
	text, err := os.ReadFile(f.path(settingsFile))
	if err == nil {
		err = json.Unmarshal(charset.Decode(text), &s)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return s, fmt.Errorf("%s: %w; delete it, and give --share-file, --safe, --memory-only and --backup-to again, as before", f.path(settingsFile), err)
	}
	return s, nil
}

// apply changes s as the flags in asked say. It tests a new destination for backups, but not the saved one, because
// the node must also start while that destination is unreachable. It returns what it has created there.
func (s *settings) apply(ctx context.Context, asked settings, joined bool) (created createdPaths, _ error) {
	becomesSafe := asked.Safe && !s.Safe
	s.Safe = asked.Safe
	s.Founding = ""
	s.Every = cmp.Or(asked.Every, s.Every)
	s.MaxAge = cmp.Or(asked.MaxAge, s.MaxAge)
	s.MemoryOnly = s.MemoryOnly || asked.MemoryOnly
	before := *s
	hasSchedule := asked.Every != "" || asked.MaxAge != ""
	needsPlace := hasSchedule || (becomesSafe && !joined)
	switch _, _, err := backupcmd.ParseSchedule("--backup-", s.Every, s.MaxAge); {
	case err != nil:
		return nil, err
	case asked.BackupTo == "" && s.BackupTo == "" && needsPlace:
		return nil, cli.Usagef("name a folder on another disk, or s3://BUCKET/PREFIX/, with --backup-to; if something else takes the backups, write --backup-to none")
	case asked.BackupTo == "" || asked.BackupTo == noBackups:
		s.BackupTo = cmp.Or(asked.BackupTo, s.BackupTo)
	default:
		if created, err = s.setDestination(ctx, asked.BackupTo, s.sharePath(asked.ShareFile)); err != nil {
			return nil, cli.Usagef("--backup-to: %v", err) // not wrapped: the hints for a failed request do not fit
		}
	}
	if before.savesBackups() && before.BackupTo != s.BackupTo && !sameFile(before.BackupTo, s.BackupTo) && !s.isCopy() {
		s.Left = append(s.Left, before.BackupTo)
	}
	return created, nil
}

// isCopy reports whether the folder was copied, and the original is still there.
func (s *settings) isCopy() bool {
	return s.Path != "" && exists(filepath.Join(s.Path, settingsFile)) && !sameFile(s.Path, s.folder.dir)
}

// prepare limits the audit log if --safe is set, and saves the settings. Call it once the folder holds a node.
func (s *settings) prepare(env *cli.Env) error {
	if s.Safe && !s.AuditLimited {
		if err := limitAuditLog(env, s.folder); err != nil {
			return fmt.Errorf("--safe: limit the audit log: %w", err)
		}
		s.AuditLimited = true
	}
	if err := s.save(); err != nil || s.Path == s.folder.dir {
		return err
	}
	if s.savesBackups() && s.isCopy() {
		backupcmd.Warner(env)(fmt.Sprintf("this folder is a copy of %s, and saves its backups to the same place, %s. "+
			"If it is only a trial, stop it and add --backup-to none, or a restore cannot choose between the two. Otherwise delete the original", s.Path, s.BackupTo))
		return nil
	}
	s.Path = s.folder.dir
	_ = s.save() // a full disk must not stop the node
	return nil
}

func sameFile(a, b string) bool {
	first, _ := os.Stat(a)
	second, _ := os.Stat(b)
	return os.SameFile(first, second)
}

// save writes the settings only if they have changed, so that a node can start on a full disk.
func (s *settings) save() error {
	text, _ := json.MarshalIndent(s, "", "  ") // these types cannot fail
	before, _ := os.ReadFile(s.folder.path(settingsFile))
	isBlank := !s.Safe && !s.MemoryOnly && s.BackupTo == "" && s.ShareFile == ""
	if slices.Equal(before, text) || (isBlank && before == nil) {
		return nil
	}
	return wholefile.Replace(s.folder.path(settingsFile), 0o600, text)
}
