// Package checksum is SHA-256 for logs, snapshots and backups. It counts its input, because hashing takes half of the time of a
// backup or a restore. It wipes nothing, so secrets need securemem.SHA256.
package checksum

import (
	"crypto/sha256"
	"hash"
	"sync/atomic"
)

// total is global because the metric counts for the whole process.
var total atomic.Uint64

// Total returns how many bytes this process has hashed.
func Total() uint64 { return total.Load() }

// New returns a SHA-256 hash whose input counts towards [Total].
func New() hash.Hash { return &counted{sha256.New()} } // not secret: records are encrypted

type counted struct{ hash.Hash }

func (c *counted) Write(p []byte) (int, error) {
	total.Add(uint64(len(p)))
	return c.Hash.Write(p)
}
