package wholefile

import (
	"errors"
	"io/fs"
	"os"
	"strconv"
	"strings"
	"syscall"

	"cloakroom/internal/osfile"
)

var (
	errDanglingLink = errors.New("it is a symbolic link to a file that does not exist: name that file")
	errForeignPipe  = errors.New("it is a pipe of another user")
)

// openStream opens a path that names a descriptor, a pipe or a device. It returns nil for
// a path that names a regular file or nothing.
func openStream(path string) (*File, error) {
	if fd, ok := descriptorOf(path); ok {
		// Duplicate the descriptor. Opening the path anew would write a redirected file from its start, and fails for a socket.
		own, err := osfile.Dup(fd, path)
		if err != nil {
			return nil, pathError(path, err)
		}
		return &File{file: own, path: path, stream: true}, nil
	}
	info, err := os.Stat(path)
	_, noLink := os.Readlink(path)
	switch {
	case strings.HasSuffix(path, "/"), err == nil && info.IsDir():
		return nil, pathError(path, syscall.EISDIR)
	case errors.Is(err, fs.ErrNotExist) && noLink == nil:
		return nil, pathError(path, errDanglingLink)
	case errors.Is(err, fs.ErrNotExist), err == nil && info.Mode().IsRegular():
		return nil, nil
	case err != nil:
		return nil, pathError(path, err)
	case info.Mode()&fs.ModeNamedPipe != 0 && osfile.InodeOf(info).UID != os.Geteuid():
		return nil, pathError(path, errForeignPipe) // any user could have put it into /tmp
	case info.Mode()&(fs.ModeNamedPipe|fs.ModeCharDevice) == 0:
		return nil, pathError(path, syscall.EEXIST) // a disk or a socket
	}
	file, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return nil, pathError(path, err)
	}
	return &File{file: file, path: path, stream: true}, nil
}

func descriptorOf(path string) (fd int, ok bool) {
	switch path {
	case "/dev/stdout":
		return 1, true
	case "/dev/stderr":
		return 2, true
	}
	number := strings.TrimPrefix(strings.TrimPrefix(path, "/dev/fd/"), "/proc/self/fd/")
	fd, err := strconv.Atoi(number)
	return fd, err == nil && number != path
}
