package seal

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"strings"

	"cloakroom/securemem"
	"cloakroom/securemem/recovery"
)

// maxShareFile is enough for a share with white space around it, and to recognise other files.
const maxShareFile = 512

// ownShare is a share that the node has read from a file or a command.
type ownShare struct {
	path   string
	number int
	text   *securemem.Secret // the whole file; see shareIn
}

// ShareFileError says why a share file is unusable.
type ShareFileError struct {
	path string
	err  error
}

// Error names the file, unless somebody has given the share in place of its name.
func (e *ShareFileError) Error() string {
	if strings.Contains(e.path, "cloakroom-share-1.") {
		return fmt.Sprintf("share file: %v; give the name of a file, not the share itself", e.err)
	}
	return fmt.Sprintf("share file %s: %v", e.path, e.err)
}

// readShareFile reads a file straight into guarded memory, and checks the form of its share.
func readShareFile(memory *securemem.Memory, path string) (ownShare, error) {
	own, err := readShare(memory, nil, func(buf []byte) error { return fillFrom(path, buf) })
	if named, ok := errors.AsType[*fs.PathError](err); ok {
		err = named.Err
	}
	if err != nil {
		return ownShare{}, &ShareFileError{path, err}
	}
	own.path = path
	return own, nil
}

// readShare passes guarded memory to fill, and checks the share in it. public may be nil.
func readShare(memory *securemem.Memory, public *recovery.Public, fill func(buf []byte) error) (own ownShare, err error) {
	if own.text, err = memory.NewSecret(maxShareFile); err != nil {
		return ownShare{}, err
	}
	own.text.Use(func(buf []byte) {
		if err = fill(buf); err == nil {
			err = checkShareText(shareIn(buf))
		}
		if err == nil {
			own.number, err = recovery.CheckShare(memory, public, shareIn(buf))
		}
	})
	if err != nil {
		own.text.Destroy()
		return ownShare{}, err
	}
	return own, nil
}

// fillFrom reads as much of a file as fits into buf.
func fillFrom(path string, buf []byte) error {
	in, err := os.Open(path)
	if err != nil {
		return err
	}
	defer in.Close()
	if _, err := io.ReadFull(in, buf); err != io.EOF && err != io.ErrUnexpectedEOF {
		return err
	}
	return nil
}

// shareIn returns buf without a byte order mark, white space and zero padding.
func shareIn(buf []byte) []byte {
	return bytes.Trim(bytes.TrimPrefix(buf, []byte("\ufeff")), " \t\r\n\x00")
}

// checkShareText returns a helpful error for files that people commonly give instead of a share.
func checkShareText(text []byte) error {
	begins := func(prefix string) bool { return bytes.HasPrefix(text, []byte(prefix)) }
	switch {
	case len(text) == 0:
		return errors.New("it is empty")
	case begins("age-encryption.org/") || begins("-----BEGIN AGE"):
		return errors.New("it is still encrypted: its custodian decrypts it with `age -d -i KEY FILE`")
	case begins("\xff\xfe") || begins("\xfe\xff"):
		return errors.New("it is UTF-16: save it as UTF-8")
	case bytes.Count(text, []byte("cloakroom-share-")) > 1:
		return errors.New("it holds several shares: give each its own file")
	}
	return nil
}
