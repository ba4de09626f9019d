package wal

import "cloakroom/cluster/disk"

// Deprecated: Use [Inspect].
func Look(fsys disk.FS, dir string) (Identity, uint64, error) { return Inspect(fsys, dir) }

// Deprecated: Use [Position].
type Reach = Position

// Deprecated: Use [ReadIdentity].
func Whose(fsys disk.FS, dir string) (Identity, error) { return ReadIdentity(fsys, dir) }
