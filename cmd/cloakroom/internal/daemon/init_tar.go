package daemon

import (
	"archive/tar"
	"fmt"
	"io"
	"os"
	"time"

	"cloakroom/node"
)

// isDevice reports whether stream is a character device, such as a terminal or /dev/null. An archive
// written there would be lost.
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
	now := time.Now().Truncate(time.Second) // archive/tar would round up, and tar warns of times in the future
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
