package upgrade

import (
	"encoding/json"
	"time"

	"cloakroom/cluster/directory"
	"cloakroom/node/folder"
)

const (
	// probation is how long each member must have run this program before the level rises. Until then, the cluster can go back.
	probation = 24 * time.Hour
	// oldJobDelay is how long a call from a backup job with an older program holds the level. A nightly job calls again before it ends.
	oldJobDelay = 48 * time.Hour
)

// countdown is how much longer this node holds the cluster's level. It counts only while the node runs, and does not
// use the wall clock. The folder keeps it as JSON in upgrade.json.
type countdown struct {
	Format int    `json:"format"`
	Level  uint32 `json:"level"` // the newest level of the program that has counted
	// Boot is the folder's DirectoryBoot during the run that saved this. Another number shows that a run without a
	// countdown has followed, as after a rollback.
	Boot   uint64        `json:"boot"`
	Left   time.Duration `json:"left_ns"`
	OldJob string        `json:"old_job,omitempty"` // the principal of the backup job that has last called with an older program
}

const countdownFormat = 1

// loadCountdown continues the countdown in a folder, which may be nil. If in doubt, it begins a new one.
func loadCountdown(f *folder.Folder) countdown {
	fresh := countdown{Format: countdownFormat, Level: directory.Level, Left: probation}
	if f == nil {
		return fresh
	}
	var saved countdown
	data, err := f.Upgrade()
	if err != nil || json.Unmarshal(data, &saved) != nil || saved.Format != fresh.Format || saved.Level != fresh.Level {
		return fresh
	}
	if saved.Boot != f.Node().DirectoryBoot {
		saved.Left = max(saved.Left, probation)
	}
	return saved
}

// advance counts the time for which the node has run.
func (c *countdown) advance(ran time.Duration) {
	c.Left = max(c.Left-ran, 0)
	if c.Left == 0 {
		c.OldJob = ""
	}
}

func (c countdown) save(f *folder.Folder) error {
	c.Boot = f.Node().DirectoryBoot
	data, err := json.Marshal(c)
	if err != nil {
		return err
	}
	return f.SaveUpgrade(append(data, '\n'))
}
