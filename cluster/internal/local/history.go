package local

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"math"
	"slices"

	"cloakroom/cluster/disk"
	"cloakroom/cluster/wal"
	"cloakroom/cluster/wire"
)

// History records the starts of a node's folder. A restored copy lacks a part of the
// history, however high its boot number grows afterwards. A published history is immutable.
//
// The file has one line of JSON, and one with the CRC-32 of that line in hex.
type History struct {
	Format int `json:"format"`
	// Since is the directory's epoch at which the history begins. A directory at that epoch or an
	// earlier one may know another folder of this node.
	Since        uint64        `json:"since"`
	Incarnations []Incarnation `json:"lives"` // the oldest first
	// Directory is the position of the directory's log when the boot number was last raised.
	Directory LogPosition `json:"directory,omitzero"`
	// Stopped is the detected old copy, of this node's folder or another's, because of which this node has stopped serving.
	Stopped *wire.Rollback `json:"stopped,omitempty"`
}

// Incarnation is one incarnation that ran on the folder, and the range of boot numbers that it used.
type Incarnation struct {
	Incarnation string `json:"life"`
	First       uint64 `json:"first"`
	Last        uint64 `json:"last"`
}

type LogPosition struct {
	Replica string `json:"replica"`
	Term    uint64 `json:"term"`
	Index   uint64 `json:"index"`
}

const (
	format = 1
	// maxIncarnations is how many starts a history keeps.
	maxIncarnations = 256
	// NotJoined is the value of [History.Since] while a new replica of the directory has yet to catch up.
	NotJoined = math.MaxUint64
)

// NewHistory returns a history without incarnations that begins at the epoch since.
func NewHistory(since uint64) *History {
	return &History{Format: format, Since: since}
}

// Lacks reports whether this history is missing registered, the start of this node that a directory at epoch has recorded. If so,
// the folder is an old copy: a crash cannot cause that, because each boot number is on disk before a directory learns it. A lower
// boot number that no recorded incarnation used proves nothing: an earlier release, which keeps no history, may have run.
func (h *History) Lacks(registered wire.Start, epoch uint64) bool {
	if epoch <= h.Since || len(h.Incarnations) == 0 {
		return false
	}
	return registered.Boot > h.Boot() || slices.ContainsFunc(h.Incarnations, func(l Incarnation) bool {
		return l.First <= registered.Boot && registered.Boot <= l.Last && l.Incarnation != registered.Incarnation
	})
}

// Boot returns the highest boot number that the current incarnation has used.
func (h *History) Boot() uint64 { return h.Incarnations[len(h.Incarnations)-1].Last }

// Begin adds an incarnation. In a folder that was pieced together from backups, boot may be below
// recorded numbers; those incarnations are dropped.
func (h *History) Begin(incarnation string, boot uint64) {
	h.Incarnations = slices.DeleteFunc(h.Incarnations, func(l Incarnation) bool { return l.Last >= boot })
	h.Incarnations = append(h.Incarnations[max(len(h.Incarnations)+1-maxIncarnations, 0):], Incarnation{Incarnation: incarnation, First: boot, Last: boot})
}

// MinPosition returns the position that the log of a directory replica must have reached.
func (h *History) MinPosition(replica string) wal.Position {
	if h.Directory.Replica != replica {
		return wal.Position{}
	}
	return wal.Position{Term: h.Directory.Term, Index: h.Directory.Index}
}

func (h *History) Encode() []byte {
	line, err := json.Marshal(h)
	if err != nil {
		panic(err) // cannot happen: h has only strings and numbers
	}
	return fmt.Appendf(line, "\n%08x\n", crc32.ChecksumIEEE(line))
}

func decode(data []byte) (*History, error) {
	h := new(History)
	line, _, _ := bytes.Cut(data, []byte("\n"))
	if json.Unmarshal(line, h) != nil || h.Format != format || !bytes.Equal(h.Encode(), data) {
		return nil, errors.New("it is damaged, or of a later release")
	}
	return h, nil
}

func ReadHistory(fsys disk.FS, file string) (*History, error) {
	data, err := fsys.ReadFile(file)
	if err != nil {
		return nil, err
	}
	return decode(data)
}
