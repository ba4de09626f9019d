// Package kdf defines the memory-hard key derivations of slow fields, and their limits.
package kdf

import (
	"cmp"
	"fmt"

	"golang.org/x/crypto/argon2"
	"golang.org/x/crypto/scrypt"
)

// The algorithms.
const (
	Argon2id = "argon2id" // RFC 9106, with one lane
	Scrypt   = "scrypt"   // RFC 7914, with r = 8, N = 1024 × MemoryMiB and p = Passes
)

// The limits of a cost. A node with the smallest heap can still derive with the most memory.
const (
	MinMemoryMiB = 8
	MaxMemoryMiB = 64
	MaxPasses    = 4
)

// Cost is an algorithm with its parameters.
type Cost struct {
	Algorithm string `json:"algorithm,omitempty"`
	MemoryMiB int    `json:"memory_mib,omitzero"`
	Passes    int    `json:"passes,omitzero"`
}

// WithDefaults fills in the members that are zero. The default for Argon2id is OWASP's minimum for passwords.
func (c Cost) WithDefaults() Cost {
	if c.Algorithm == Scrypt {
		return Cost{Scrypt, cmp.Or(c.MemoryMiB, 32), cmp.Or(c.Passes, 1)}
	}
	return Cost{cmp.Or(c.Algorithm, Argon2id), cmp.Or(c.MemoryMiB, 19), cmp.Or(c.Passes, 2)}
}

// Fault returns what is wrong with c, or "".
func (c Cost) Fault() string {
	switch {
	case c.Algorithm != Argon2id && c.Algorithm != Scrypt:
		return "kdf.algorithm must be argon2id or scrypt"
	case c.MemoryMiB < MinMemoryMiB || c.MemoryMiB > MaxMemoryMiB:
		return fmt.Sprintf("kdf.memory_mib must be %d to %d", MinMemoryMiB, MaxMemoryMiB)
	case c.Algorithm == Scrypt && c.MemoryMiB&(c.MemoryMiB-1) != 0:
		return "kdf.memory_mib must be 8, 16, 32 or 64 for scrypt"
	case c.Passes < 1 || c.Passes > MaxPasses:
		return fmt.Sprintf("kdf.passes must be 1 to %d", MaxPasses)
	}
	return ""
}

// Weak reports whether c is below the minimum of OWASP's Password Storage Cheat Sheet.
func Weak(c Cost) bool {
	leastMiB := [...]int{1: 46, 2: 19, 3: 12, 4: 9} // by passes
	if c.Algorithm == Scrypt {
		leastMiB = [...]int{1: 128, 2: 64, 3: 32, 4: 32}
	}
	return c.Fault() == "" && c.MemoryMiB < leastMiB[c.Passes]
}

// String describes c for people.
func (c Cost) String() string {
	return fmt.Sprintf("%s with %d MiB × %d", c.Algorithm, c.MemoryMiB, c.Passes)
}

// Key derives 32 bytes. It panics if c has a fault. Both algorithms work on the Go heap, so secret must not be
// a key or a value.
func (c Cost) Key(secret, salt []byte) []byte {
	if fault := c.Fault(); fault != "" {
		panic("kdf: " + fault)
	}
	if c.Algorithm == Argon2id {
		return argon2.IDKey(secret, salt, uint32(c.Passes), uint32(c.MemoryMiB)<<10, 1, 32)
	}
	key, _ := scrypt.Key(secret, salt, c.MemoryMiB<<10, 8, c.Passes, 32) // fails only for the faults above
	return key
}
