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

// folderHistory is what a node's folder remembers of its own past. A copy that is put back lacks
// a part of it, however often it counts on afterwards. A published history is immutable.
//
// The file has one line of JSON, and one with the CRC-32 of that line in hex.
type folderHistory struct {
	Format int `json:"format"`
	// Since is the directory's epoch at which the history begins. A directory that ends there
	// or earlier may know another folder of this node.
	Since uint64       `json:"since"`
	Lives []folderLife `json:"lives"` // the oldest first
	// Directory is how far the directory's log had come at the last count.
	Directory logPosition `json:"directory,omitzero"`
	// Stopped is the rollback for which this node has stopped serving.
	Stopped *wire.Rollback `json:"stopped,omitempty"`
}

// folderLife is one life that ran on the folder, and the boot numbers that it has used.
type folderLife struct {
	Life  string `json:"life"`
	First uint64 `json:"first"`
	Last  uint64 `json:"last"`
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

// lacks reports whether a directory of that epoch has registered a start that this folder has
// not seen. Each number is on disk before a directory hears of it, so no crash can cause that.
// Numbers that no remembered life has used prove nothing: an earlier release may have run.
func (h *folderHistory) lacks(registered wire.Start, epoch uint64) bool {
	if epoch <= h.Since || len(h.Lives) == 0 {
		return false
	}
	return registered.Boot > h.boot() || slices.ContainsFunc(h.Lives, func(l folderLife) bool {
		return l.First <= registered.Boot && registered.Boot <= l.Last && l.Life != registered.Life
	})
}

// boot returns the highest number that the present life has used.
func (h *folderHistory) boot() uint64 { return h.Lives[len(h.Lives)-1].Last }

// begin adds a life. Its number may be below those of others, in a folder that was pieced together.
func (h *folderHistory) begin(life string, boot uint64) {
	h.Lives = slices.DeleteFunc(h.Lives, func(l folderLife) bool { return l.Last >= boot })
	h.Lives = append(h.Lives[max(len(h.Lives)+1-maxLives, 0):], folderLife{Life: life, First: boot, Last: boot})
}

// reach returns how far the log of a replica of the directory must reach.
func (h *folderHistory) minPosition(replica string) wal.Reach {
	if h.Directory.Replica != replica {
		return wal.Reach{}
	}
	return wal.Reach{Term: h.Directory.Term, Index: h.Directory.Index}
}

func (h *folderHistory) encode() []byte {
	line, err := json.Marshal(h)
	if err != nil {
		panic(err) // strings and numbers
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

// loadHistory reads the folder's history. A node can do without one: it then notices fewer
// old copies, and never takes a sound folder for one.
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

// changeHistory applies a change and writes the file. The change holds in memory even if the
// disk refuses it.
func (lo *local) changeHistory(change func(*folderHistory)) error {
	d := lo.cfg.Disk
	if d == nil {
		return nil
	}
	lo.historyLock <- struct{}{} // no mutex, because it is held while the disk works
	defer func() { <-lo.historyLock }()
	h := *lo.history.Load()
	h.Lives = slices.Clone(h.Lives)
	change(&h)
	lo.history.Store(&h)
	lo.views.suspend(h.Stopped != nil)
	if d.History == "" {
		return nil
	}
	return disk.Replace(d.FS, d.History, h.encode())
}

// noteInHistory is changeHistory for callers that go on after an error. The next count writes
// the file again.
func (lo *local) noteInHistory(change func(*folderHistory)) {
	if err := lo.changeHistory(change); err != nil {
		lo.cfg.Logger.Warn("the history of this folder cannot be written", "error", err)
	}
}

// rolledBack reports whether this node has stopped because of an old copy of a folder.
func (lo *local) rolledBack() bool { return lo.history.Load().Stopped != nil }
