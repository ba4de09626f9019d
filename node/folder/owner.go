package folder

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/user"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"

	"cloakroom/internal/osfile"
)

// This file deals with the operating system's users, so it bypasses [disk.FS].

// Owner is the user and group that a file belongs to.
type Owner struct{ uid, gid int }

func ownerOf(info fs.FileInfo) Owner {
	inode := osfile.InodeOf(info)
	return Owner{inode.UID, inode.GID}
}

// String returns the user's name, or the number if there is none.
func (o Owner) String() string {
	if known, err := user.LookupId(strconv.Itoa(o.uid)); err == nil {
		return known.Username
	}
	return strconv.Itoa(o.uid)
}

// walk opens and visits the wanted files and folders in dir, at any depth. It never leaves dir, whatever
// links the folder's owner creates meanwhile. If owner is not nil and does not own dir, walk does nothing.
func walk(dir string, owner *Owner, wanted func(path string) bool, visit func(*os.File, fs.FileInfo) error) error {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer root.Close()
	if info, err := root.Stat("."); err != nil || owner != nil && ownerOf(info).uid != owner.uid {
		return err
	}
	return fs.WalkDir(root.FS(), ".", func(path string, entry fs.DirEntry, err error) error {
		named := wanted(path)
		switch {
		case err != nil || path == ".":
		case !named && entry.IsDir():
			return fs.SkipDir
		case named && (entry.IsDir() || entry.Type().IsRegular()):
			err = visitFile(root, path, visit)
		}
		if errors.Is(err, fs.ErrNotExist) {
			return nil // a running node has removed it
		}
		return err
	})
}

func visitFile(root *os.Root, path string, visit func(*os.File, fs.FileInfo) error) error {
	file, err := root.OpenFile(path, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		return err
	}
	defer file.Close()
	info, err := file.Stat()
	if err != nil {
		return err
	}
	return visit(file, info)
}

// ForeignOwner returns the owner of dir if this process is root and the node there is another
// user's, as under sudo. Otherwise it returns nil. Call it before anything is written.
func ForeignOwner(dir string) *Owner {
	info, err := os.Stat(dir)
	if err != nil || os.Geteuid() != 0 || ownerOf(info).uid == 0 {
		return nil
	}
	if key, err := os.Stat(filepath.Join(dir, keyFile)); err == nil && ownerOf(key).uid == 0 {
		return nil // root owns the node's key, as in a container that mounts a folder of the host
	}
	return new(ownerOf(info))
}

// Restore changes the owner of the node's files from root to o. It does the same for the audit logs if o owns
// their folder. It does nothing if o is nil.
func (o *Owner) Restore(dir, auditFile string) error {
	if o == nil {
		return nil
	}
	give := func(file *os.File, info fs.FileInfo) error {
		if ownerOf(info).uid != 0 || !info.IsDir() && osfile.InodeOf(info).Links > 1 {
			return nil // a hard link may point to any of root's files
		}
		return file.Chown(o.uid, o.gid)
	}
	err := walk(dir, o, ownPath, give)
	if _, missing := os.Stat(auditFile); missing == nil {
		isLog := func(path string) bool { return strings.HasPrefix(path+".", filepath.Base(auditFile)+".") }
		err = errors.Join(err, walk(filepath.Dir(auditFile), o, isLog, give))
	}
	if err != nil {
		return fmt.Errorf("%w: run `sudo chown -R %s %s`", err, o, dir)
	}
	return nil
}

// CheckAccess returns an [fs.ErrPermission] if this user cannot open one of the node's files.
// Later, a log that cannot be read would look like a fault of the disk.
func CheckAccess(dir string) error {
	if err := walk(dir, nil, ownPath, func(*os.File, fs.FileInfo) error { return nil }); errors.Is(err, fs.ErrPermission) {
		return AddRemedy(dir, err)
	}
	return nil // Open reports other errors
}

// AddRemedy adds the remedy to an [fs.ErrPermission] about the node's folder or its files.
func AddRemedy(dir string, err error) error {
	if !errors.Is(err, fs.ErrPermission) {
		return err
	}
	me := Owner{uid: os.Geteuid()}
	remedy := fmt.Sprintf("run `sudo chown -R %s %s`", me, dir)
	if info, missing := os.Stat(dir); missing != nil {
		remedy = fmt.Sprintf("run `sudo install -d -m 700 -o %s %s`, and check the folders above it", me, dir)
	} else if owner := ownerOf(info); owner.uid != 0 && owner.uid != me.uid {
		remedy = fmt.Sprintf("run this command as its owner %s. Only if %s is to run the node from now on, %s", owner, me, remedy)
	}
	return fmt.Errorf("user %s cannot use the folder %s (%w): %s", me, dir, err, remedy)
}
