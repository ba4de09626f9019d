// Package backupload finds the backup from which a memory-only cluster loads its people, and the backups that are
// newer than a node's folder. It has no code for S3, so that cloakroom-node can use it. Package backupstore supplies a [Folder] for a bucket.
package backupload

import (
	"context"
	"fmt"
	"io"
	"os"
	"strings"

	"cloakroom/internal/wholefile"
)

// Folder holds backups.
type Folder interface {
	// String returns the path or URL, with its final separator.
	String() string
	List(ctx context.Context) ([]string, error)
	// Open opens a file, which stays readable until ctx ends.
	Open(ctx context.Context, name string) (io.ReadSeekCloser, error)
	// Create stores the output of write under name, but only if write succeeds. It never replaces a file.
	Create(ctx context.Context, name string, write func(io.Writer) error) error
}

// Dir is a [Folder] in the file system. It is empty or ends with a separator.
type Dir string

func (d Dir) String() string { return string(d) }

// List leaves out pipes and devices, unless they are named like a backup.
func (d Dir) List(context.Context) (names []string, err error) {
	entries, err := os.ReadDir(string(d) + ".")
	for _, e := range entries {
		if e.Type().IsRegular() || strings.HasSuffix(e.Name(), ".tar") { // opening a pipe would block
			names = append(names, e.Name())
		}
	}
	return names, err
}

// Open implements [Folder].
func (d Dir) Open(ctx context.Context, name string) (io.ReadSeekCloser, error) {
	file, err := os.Open(string(d) + name)
	if err != nil {
		return nil, err
	}
	context.AfterFunc(ctx, func() { file.Close() }) // ends the work after Ctrl-C
	return file, nil
}

// Create implements [Folder].
func (d Dir) Create(_ context.Context, name string, write func(io.Writer) error) error {
	file, err := wholefile.Create(string(d) + name)
	if err != nil {
		return err
	}
	defer file.Discard()
	if file.IsStream() {
		return fmt.Errorf("%s cannot be read back: name a file or a folder", string(d)+name)
	}
	if err := write(file); err != nil {
		return err
	}
	return file.Commit()
}
