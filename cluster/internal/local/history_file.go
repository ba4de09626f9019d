package local

import (
	"errors"
	"io/fs"
	"slices"

	"cloakroom/cluster/disk"
)

// History returns the history of this node's folder. It is immutable, and never nil.
func (lo *Node) History() *History { return lo.history.Load() }

// loadHistory reads the folder's history. A node can run without one: it then detects fewer old
// copies, but never mistakes a current folder for one.
func (lo *Node) loadHistory() {
	d := lo.Config.Disk
	if d == nil || d.History == "" || !d.Returning {
		return
	}
	if h, err := ReadHistory(d.FS, d.History); err == nil {
		lo.history.Store(h)
	} else if !errors.Is(err, fs.ErrNotExist) {
		lo.Logger.Warn("the history of this folder cannot be read, and begins anew", "file", d.History, "error", err)
	}
}

// ChangeHistory applies a change and writes the file. The change takes effect in memory even if
// the write fails.
func (lo *Node) ChangeHistory(change func(*History)) error {
	d := lo.Config.Disk
	if d == nil {
		return nil
	}
	lo.historyLock <- struct{}{} // not a mutex, because it is held during disk I/O
	defer func() { <-lo.historyLock }()
	h := *lo.History()
	h.Incarnations = slices.Clone(h.Incarnations)
	change(&h)
	lo.history.Store(&h)
	lo.Views.Suspend(h.Stopped != nil)
	if d.History == "" {
		return nil
	}
	return disk.Replace(d.FS, d.History, h.Encode())
}

// NoteInHistory is ChangeHistory for callers that continue after an error, which it logs.
// The next raiseBoot writes the file again.
func (lo *Node) NoteInHistory(change func(*History)) {
	if err := lo.ChangeHistory(change); err != nil {
		lo.Logger.Warn("the history of this folder cannot be written", "error", err)
	}
}

// RolledBack reports whether this node has stopped because of an old copy of a folder.
func (lo *Node) RolledBack() bool { return lo.History().Stopped != nil }
