package folder

import "cloakroom/cluster/disk"

// Deprecated: use [Inspect].
func Look(fsys disk.FS, dir string) (Node, error) { return Inspect(fsys, dir) }

// Deprecated: use [ForeignOwner].
func Borrowed(dir string) *Owner { return ForeignOwner(dir) }

// Deprecated: use [AddRemedy].
func Advise(dir string, err error) error { return AddRemedy(dir, err) }

// Deprecated: use [Owner.Restore].
func (o *Owner) Return(dir, auditFile string) error { return o.Restore(dir, auditFile) }

// Deprecated: use [Folder.RaiseLevel].
func (f *Folder) Raise(level uint32) error { return f.RaiseLevel(level) }

// Deprecated: use [Folder.RemoveFounding].
func (f *Folder) DropFounding() error { return f.RemoveFounding() }
