package local

import "time"

// UpgradeState says why a node holds the cluster's level. It travels as JSON.
type UpgradeState struct {
	Left      time.Duration `json:",omitzero"` // for how much longer
	OldJob    string        `json:",omitzero"` // the principal of a backup job that has called it with an older program
	JobCalled bool          `json:",omitzero"` // any backup job has called since its start
}
