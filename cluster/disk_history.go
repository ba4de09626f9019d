package cluster

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"math"
	"slices"

	"cloakroom/cluster/disk"
	"cloakroom/cluster/wal"
	"cloakroom/cluster/wire"
)

// folderHistory records the starts of a node's folder. A restored copy lacks a part of the
// history, however high its boot number grows afterwards. A published history is immutable.
//
// The file has one line of JSON, and one with the CRC-32 of that line in hex.
type folderHistory struct {
	Format int `json:"format"`
	// Since is the directory's epoch at which the history begins. A directory at that epoch or an
	// earlier one may know another folder of this node.
	Since        uint64       `json:"since"`
	Incarnations []folderLife `json:"lives"` // the oldest first
	// Directory is the position of the directory's log when the boot number was last raised.
	Directory logPosition `json:"directory,omitzero"`
	// Stopped is the rollback for which this node has stopped serving.
	Stopped *wire.Rollback `json:"stopped,omitempty"`
}

// folderLife is one incarnation that ran on the folder, and the range of boot numbers that it used.
type folderLife struct {
	Incarnation string `json:"life"`
	First       uint64 `json:"first"`
	Last        uint64 `json:"last"`
}

type logPosition struct {
	Replica string `json:"replica"`
	Term    uint64 `json:"term"`
	Index   uint64 `json:"index"`
}

const (
	historyFormat = 1
	// maxLives is how many starts a history keeps.
	maxLives = 256
	// notJoined is Since while a new replica of the directory has yet to catch up.
	notJoined = math.MaxUint64
)

// lacks reports whether registered, a start that a directory at epoch knows, is missing from
// this history. A crash cannot cause that, because each boot number is on disk before a directory
// learns it. A lower number that no recorded incarnation used proves nothing: an earlier release,
// which keeps no history, may have run.
func (h *folderHistory) lacks(registered wire.Start, epoch uint64) bool {
	if epoch <= h.Since || len(h.Incarnations) == 0 {
		return false
	}
	return registered.Boot > h.boot() || slices.ContainsFunc(h.Incarnations, func(l folderLife) bool {
		return l.First <= registered.Boot && registered.Boot <= l.Last && l.Incarnation != registered.Incarnation
	})
}

// boot returns the highest boot number that the current incarnation has used.
func (h *folderHistory) boot() uint64 { return h.Incarnations[len(h.Incarnations)-1].Last }

// begin adds an incarnation. In a folder that was pieced together from backups, boot may be below
// recorded numbers; those incarnations are dropped.
func (h *folderHistory) begin(life string, boot uint64) {
	h.Incarnations = slices.DeleteFunc(h.Incarnations, func(l folderLife) bool { return l.Last >= boot })
	h.Incarnations = append(h.Incarnations[max(len(h.Incarnations)+1-maxLives, 0):], folderLife{Incarnation: life, First: boot, Last: boot})
}

// minPosition returns the position that the log of a directory replica must have reached.
func (h *folderHistory) minPosition(replica string) wal.Position {
	if h.Directory.Replica != replica {
		return wal.Position{}
	}
	return wal.Position{Term: h.Directory.Term, Index: h.Directory.Index}
}

func (h *folderHistory) encode() []byte {
	line, err := json.Marshal(h)
	if err != nil {
		panic(err) // cannot happen: h has only strings and numbers
	}
	return fmt.Appendf(line, "\n%08x\n", crc32.ChecksumIEEE(line))
}

func decodeHistory(data []byte) (*folderHistory, error) {
	h := new(folderHistory)
	line, _, _ := bytes.Cut(data, []byte("\n"))
	if json.Unmarshal(line, h) != nil || h.Format != historyFormat || !bytes.Equal(h.encode(), data) {
		return nil, errors.New("it is damaged, or of a later release")
	}
	return h, nil
}

func readHistory(fsys disk.FS, file string) (*folderHistory, error) {
	data, err := fsys.ReadFile(file)
	if err != nil {
		return nil, err
	}
	return decodeHistory(data)
}

// loadHistory reads the folder's history. A node can run without one: it then detects fewer old
// copies, but never mistakes a current folder for one.
func (lo *local) loadHistory() {
	d := lo.cfg.Disk
	if d == nil || d.History == "" || !d.Returning {
		return
	}
	if h, err := readHistory(d.FS, d.History); err == nil {
		lo.history.Store(h)
	} else if !errors.Is(err, fs.ErrNotExist) {
		lo.cfg.Logger.Warn("the history of this folder cannot be read, and begins anew", "file", d.History, "error", err)
	}
}

// changeHistory applies a change and writes the file. The change takes effect in memory even if
// the write fails.
func (lo *local) changeHistory(change func(*folderHistory)) error {
	d := lo.cfg.Disk
	if d == nil {
		return nil
	}
	lo.historyLock <- struct{}{} // not a mutex, because it is held during disk I/O
	defer func() { <-lo.historyLock }()
	h := *lo.history.Load()
	h.Incarnations = slices.Clone(h.Incarnations)
	change(&h)
	lo.history.Store(&h)
	lo.views.suspend(h.Stopped != nil)
	if d.History == "" {
		return nil
	}
	return disk.Replace(d.FS, d.History, h.encode())
}

// noteInHistory is changeHistory for callers that continue after an error, which it logs.
// The next raiseBoot writes the file again.
func (lo *local) noteInHistory(change func(*folderHistory)) {
	if err := lo.changeHistory(change); err != nil {
		lo.cfg.Logger.Warn("the history of this folder cannot be written", "error", err)
	}
}

// rolledBack reports whether this node has stopped because of an old copy of a folder.
func (lo *local) rolledBack() bool { return lo.history.Load().Stopped != nil }
