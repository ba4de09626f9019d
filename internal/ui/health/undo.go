package health

import (
	"time"

	"cloakroom/internal/sysapi"
)

// Undo says which changes `backup revert` can undo. It is neither a problem nor a warning.
type Undo struct {
	From time.Time `json:"from,omitzero"` // later changes can be undone; zero if none can
	Text string    `json:"text"`
}

func (c *Cluster) undo() *Undo {
	if c.belowFloor() {
		return nil
	}
	if c.Backup == nil || c.Backup.Time.Before(c.AuditFrom) || c.Restore != nil && c.Backup.Time.Before(c.Restore.Time) {
		return &Undo{Text: "possible only for changes after the next backup"}
	}
	from, why := c.OldestBackup, "the time of the oldest backup that a revert can use"
	if from.IsZero() { // a rotation keeps the key of the last backup
		from, why = c.Backup.Time, "the time of the last backup; this node has no report of older ones, which may work too"
	}
	if from.Before(c.AuditFrom) {
		from, why = c.AuditFrom, "from the next backup on, because the audit log of "+c.Node+" reaches back no further"
	}
	switch k := c.Keys; {
	case k == nil:
	case k.Phase != sysapi.PhaseIdle:
		why += "; the key rotation that is under way ends that"
	case !k.Next.IsZero():
		why += "; the key rotation at " + k.Next.UTC().Format(time.RFC3339) + " ends that"
	case k.LowestEpoch > 1:
		why += "; the key rotation of " + k.Rotated.UTC().Format(time.RFC3339) + " has ended the undo of changes before it"
	}
	// Rounded up, because a revert needs a backup that was complete before the change.
	return &Undo{From: from, Text: "possible for changes after " + from.Add(time.Second-1).UTC().Format(time.RFC3339) + ", " + why}
}
