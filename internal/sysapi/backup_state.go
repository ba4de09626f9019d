package sysapi

// BackupState tells a writer whether its writes would survive a stop of all nodes.
type BackupState struct {
	// MemoryOnly says that the nodes keep people only in memory. Otherwise the other members are zero.
	MemoryOnly bool `json:"memory_only"`
	// HasBackups says that a node loads backups, or a job saves them.
	HasBackups bool `json:"has_backups"`
	// Saved grows with each backup. The backup has every write from before a request whose Requested is at most that.
	Saved uint64 `json:"saved"`
	// Requested is set in the answer to a request for a backup, if the cluster has backups.
	Requested uint64 `json:"requested,omitempty"`
	// Restarts grows when a shard is lost. No later backup has the writes that were lost with it.
	Restarts uint64 `json:"restarts"`
}
