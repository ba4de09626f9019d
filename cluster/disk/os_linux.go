package disk

import (
	"errors"
	"io"
	"os"

	"golang.org/x/sys/unix"
)

// Allocate implements File.
func (f osFile) Allocate(size int64) error {
	f.disableCOW()
	err := retry(func() error { return unix.Fallocate(int(f.Fd()), 0, 0, size) })
	if errors.Is(err, unix.EOPNOTSUPP) || errors.Is(err, unix.ENOSYS) {
		return f.extend(size)
	}
	if err != nil {
		return &os.PathError{Op: "allocate", Path: f.Name(), Err: err}
	}
	return nil
}

// SyncData is Sync without the file's modification time. On ext4 with a journal it takes a third less time.
func (f osFile) SyncData() error {
	raw, err := f.SyscallConn()
	if err != nil {
		return err
	}
	var syncErr error
	err = raw.Control(func(fd uintptr) {
		syncErr = retry(func() error { return unix.Fdatasync(int(fd)) })
	})
	if err == nil {
		err = syncErr
	}
	if err != nil {
		return &os.PathError{Op: "sync", Path: f.Name(), Err: err}
	}
	return nil
}

// disableCOW turns off copy-on-write for an empty file on btrfs. With copy-on-write, even overwriting a
// byte fails on a full disk. The price is that btrfs keeps no checksums for the file.
func (f osFile) disableCOW() {
	fd := int(f.Fd())
	var stat unix.Statfs_t
	if err := retry(func() error { return unix.Fstatfs(fd, &stat) }); err != nil || stat.Type != unix.BTRFS_SUPER_MAGIC {
		return
	}
	const noCopy = 0x00800000 // FS_NOCOW_FL of linux/fs.h
	if flags, err := unix.IoctlGetInt(fd, unix.FS_IOC_GETFLAGS); err == nil {
		unix.IoctlSetPointerInt(fd, unix.FS_IOC_SETFLAGS, flags|noCopy) // best effort: overwrites then need free space
	}
}

// Lock implements FS with flock, so the lock ends with the process.
func (osFS) Lock(name string) (io.Closer, error) {
	f, err := os.OpenFile(name, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}
	err = retry(func() error { return unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB) })
	if err == nil {
		return lockedFile{osFile{f}}, nil
	}
	f.Close()
	if errors.Is(err, unix.EWOULDBLOCK) {
		err = ErrLocked
	}
	return nil, &os.PathError{Op: "lock", Path: name, Err: err}
}

// lockedFile unlocks explicitly before it closes. Closing alone may not release the lock, because a child process that is being
// started shares the descriptor until its exec.
type lockedFile struct{ osFile }

func (f lockedFile) Close() error {
	_ = unix.Flock(int(f.Fd()), unix.LOCK_UN) // it fails only for a closed file, which Close reports
	return f.File.Close()
}

// Free implements FS. It returns the space that is available to an unprivileged process.
func (osFS) Free(name string) (uint64, error) {
	var stat unix.Statfs_t
	if err := retry(func() error { return unix.Statfs(name, &stat) }); err != nil {
		return 0, &os.PathError{Op: "statfs", Path: name, Err: err}
	}
	return stat.Bavail * uint64(stat.Bsize), nil
}

// retry calls f again while a signal interrupts it.
func retry(f func() error) error {
	for {
		if err := f(); !errors.Is(err, unix.EINTR) {
			return err
		}
	}
}
