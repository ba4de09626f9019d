package server

import (
	"context"
	"errors"
	"io/fs"
	"testing"
	"testing/fstest"
	"time"

	"cloakroom/internal/wait"
)

// ReadFiles returns all regular files of a folder in which a program may still write. If the program renames or removes
// a file that was listed but not yet read, ReadFiles starts again, so that it does not miss the file under its new name.
func ReadFiles(t testing.TB, folder fs.FS) fstest.MapFS {
	t.Helper()
	var files fstest.MapFS
	var err error
	wait.Until(context.Background(), time.Minute, func() bool {
		files, err = readFilesOnce(folder)
		return !errors.Is(err, fs.ErrNotExist)
	})
	Must(t, err)
	return files
}

func readFilesOnce(folder fs.FS) (fstest.MapFS, error) {
	files := fstest.MapFS{}
	err := fs.WalkDir(folder, ".", func(path string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.Type().IsRegular() {
			return err
		}
		data, err := fs.ReadFile(folder, path)
		files[path] = &fstest.MapFile{Data: data}
		return err
	})
	return files, err
}
