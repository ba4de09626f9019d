package wal

import "hash/maphash" //nolint:depguard // hashes are only compared with each other, so no run of a simulation depends on the seed

// newQuickHash returns a hash function with a random seed, so that nobody can find two authentic entries with the same
// hash.
func newQuickHash() func([]byte) uint64 {
	seed := maphash.MakeSeed()
	return func(rec []byte) uint64 {
		return maphash.Bytes(seed, rec) // not secret: entries are encrypted
	}
}
