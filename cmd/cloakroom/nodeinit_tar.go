package main

import (
	"archive/tar"
	"fmt"
	"io"
	"os"
	"time"

	"cloakroom/node"
)

// isDevice reports whether a stream is a terminal, /dev/null or the like, which keep no archive.
func isDevice(stream io.Writer) bool {
	f, ok := stream.(*os.File)
	if !ok {
		return false
	}
	info, err := f.Stat()
	return err == nil && info.Mode()&os.ModeCharDevice != 0
}

// writeTar writes the files of `node init` as an archive.
func writeTar(out io.Writer, files []node.Delivery) error {
	archive := tar.NewWriter(out)
	now := time.Now().Truncate(time.Second) // rounded up, tar would warn of a time in the future
	for _, f := range files {
		err := archive.WriteHeader(&tar.Header{Name: f.Name, Mode: 0o600, Size: int64(len(f.Data)), ModTime: now})
		if err == nil {
			_, err = archive.Write(f.Data)
		}
		if err != nil {
			return fmt.Errorf("write archive: %w", err)
		}
	}
	return archive.Close()
}
