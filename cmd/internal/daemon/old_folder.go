package daemon

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"cloakroom/cmd/internal/backupload"
	"cloakroom/internal/ui/cli"
	"cloakroom/node"
)

// ageCheckTimeout is how long a start waits for the backups.
const ageCheckTimeout = 5 * time.Second

// checkAge implements [node.Config.CheckAge]. A place that is missing or slow does not stop the start.
func (s *server) checkAge(ctx context.Context, own node.StoredDirectory) error {
	places, configured := s.backupPlaces(own)
	limited, cancel := context.WithTimeout(ctx, ageCheckTimeout)
	defer cancel()
	results := make(chan error, len(places))
	for _, place := range places {
		go func() { // ends with limited; on a disk that hangs, only once that answers
			folder, err := s.openBackups(place)
			if err == nil {
				err = backupload.CheckAge(limited, folder, own, time.Now())
			}
			results <- err
		}()
	}
	for range places {
		var err error
		select {
		case err = <-results:
		case <-limited.Done():
			err = fmt.Errorf("no answer within %s", ageCheckTimeout)
		}
		if errors.As(err, new(*backupload.NewerError)) {
			return err
		}
		if err != nil && configured && ctx.Err() == nil {
			s.log.Warn("the node starts without knowing whether its backups are newer than its folder", "error", err)
		}
	}
	return ctx.Err()
}

// backupPlaces returns where the node knows its backups to be. If no flag or setting names a place, those are the folders
// that jobs have reported. They may be on other machines, or closed to this user.
func (s *server) backupPlaces(own node.StoredDirectory) (places []string, configured bool) {
	if len(s.flags.BackupPlaces) > 0 {
		return s.flags.BackupPlaces, true
	}
	if place := s.file.Recovery.Backups; place != "" {
		return []string{place}, true
	}
	for _, store := range own.View.BackupStores {
		if filepath.IsAbs(store.Name) && !slices.Contains(places, store.Name) {
			places = append(places, store.Name)
		}
	}
	return places, false
}

// oldFolderHint says how `node run` goes on after a refusal by checkAge.
func (s *server) oldFolderHint(newer *backupload.NewerError) string {
	var files []string
	for _, file := range newer.Sources() {
		files = append(files, cli.ShellQuote(file))
	}
	return fmt.Sprintf("If the node's disk went back to an earlier state, move %s away, and restore the backups:\n\n"+
		"    cloakroom backup restore %s --config %s --cluster %s\n\n%s%s",
		s.file.Node.Data, strings.Join(files, " "), cli.ShellQuote(s.file.Path), newer.Fingerprint, SavedSinceHint(newer), MoveCopyHint(newer))
}

// SavedSinceHint says what a restore of the newer backups lacks, if the old folder has served since. Otherwise it returns "".
func SavedSinceHint(newer *backupload.NewerError) string {
	if !newer.SavedSince {
		return ""
	}
	return "This node has served since that backup, and the restore lacks what it has accepted. Repeat those erasures before you accept\n" +
		"the restore, and the writes afterwards. Keep the old folder until then: its audit log lists them.\n"
}

// MoveCopyHint says how a node starts beside the newer backups of a copy, without giving up its own.
func MoveCopyHint(newer *backupload.NewerError) string {
	return "Only if a copy of this node or a rehearsal has saved that backup, stop it, move all that it has saved out of " +
		newer.Folder + ", and start again."
}
