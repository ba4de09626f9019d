package upcmd

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"cloakroom/client"
	"cloakroom/cmd/cloakroom/internal/backupcmd"
	"cloakroom/internal/sysapi"
	"cloakroom/internal/ui/connect"
)

// defaultBackupEvery leaves a minute for the backup itself, so that losing the disk loses at most five minutes of writes.
const defaultBackupEvery = "4m"

// reportLeft tells the cluster of the folders that this node has left.
func (s *settings) reportLeft(ctx context.Context, c *client.Client) error {
	known, err := c.BackupStores(ctx)
	for _, store := range known.Stores {
		if slices.Contains(s.Left, store.Name) {
			store.EverySec = 0
			store.Unbounded = true
			store.Failure = sysapi.FailureAbandoned + ": `cloakroom up` no longer saves there"
			// Go on after a failure: the other folders still need their reports.
			reportErr := c.ReportBackupStore(ctx, store)
			if err == nil {
				err = reportErr
			}
		}
	}
	if err == nil {
		s.Left = nil
	}
	return err
}

func (s *settings) hasSchedule() bool { return s.Every != "" && s.MaxAge != "" }

// completeSchedule fills in what no flag and no saved setting has given, so that backups are taken and kept as before. The cluster
// knows that even after a restore from a backup of 0.6.0. The defaults apply only if the cluster has answered, and knows nothing.
func (s *settings) completeSchedule(ctx context.Context, dialer *connect.Dialer) error {
	if s.hasSchedule() {
		return nil
	}
	return dialer.WithOperator(ctx, func(c *client.Client) error {
		known, err := c.BackupStores(ctx)
		if err != nil {
			return err
		}
		var every, maxAge uint32
		for _, store := range known.Stores {
			restored := store.Unbounded && store.By == ""
			own := store.Name == s.BackupTo
			if restored || own {
				maxAge = max(maxAge, store.MaxAgeSec)
			}
			if own {
				every = max(every, store.EverySec)
			}
		}
		s.Every = cmp.Or(s.Every, formatSeconds(every), defaultBackupEvery)
		s.MaxAge = cmp.Or(s.MaxAge, formatSeconds(maxAge), backupcmd.DefaultMaxAge)
		return nil
	})
}

// formatSeconds returns a duration in the largest unit that divides it, or "" for 0.
func formatSeconds(seconds uint32) string {
	const minute, hour, day = 60, 60 * 60, 24 * 60 * 60
	switch {
	case seconds == 0:
		return ""
	case seconds%day == 0:
		return fmt.Sprint(seconds/day, "d")
	case seconds%hour == 0:
		return fmt.Sprint(seconds/hour, "h")
	case seconds%minute == 0:
		return fmt.Sprint(seconds/minute, "m")
	}
	return fmt.Sprint(seconds, "s")
}
