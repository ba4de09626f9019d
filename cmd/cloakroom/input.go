package main

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"syscall"

	"cloakroom/cmd/cloakroom/internal/wholefile"
)

// input returns the content of a file of at most 1 MiB, or of standard input for "-" and "".
// what names the content in messages.
func (a *app) input(path, what string) ([]byte, error) { return a.inputUpTo(path, what, 1) }

// inputUpTo is input with a limit in MiB.
func (a *app) inputUpTo(path, what string, limit int) ([]byte, error) {
	r, err := a.open(path, what)
	if err != nil {
		return nil, err
	}
	defer r.Close()
	text, err := io.ReadAll(io.LimitReader(r, int64(limit)<<20+1))
	if err == nil && len(text) > limit<<20 {
		err = fmt.Errorf("more than %d bytes", limit<<20)
	}
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", what, err)
	}
	return text, nil
}

// open opens a file, or standard input for "-" and "". what names the content in messages.
func (a *app) open(path, what string) (io.ReadCloser, error) {
	if path != "" && path != "-" {
		f, err := a.openFile(path)
		if errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENAMETOOLONG) {
			return nil, fmt.Errorf("read %s: there is no such file; want the name of a file, - for standard input", what)
		}
		if err != nil {
			return nil, fmt.Errorf("read %s: %w", what, err)
		}
		return f, nil
	}
	if a.tokenFile == "-" {
		return nil, usagef("standard input can't be both the token and the %s: put the token into a file", what)
	}
	if isTerminal(a.in) {
		fmt.Fprintf(a.err, "Reading %s from standard input; end with Ctrl-D.\n", what)
	}
	return io.NopCloser(a.stdin()), nil
}

// openFile opens a file or a named pipe. Its errors omit the path, because the user may have typed
// a secret or personal data in place of a file name.
func (a *app) openFile(path string) (io.ReadCloser, error) {
	if info, err := os.Stat(path); err == nil && info.IsDir() {
		return nil, syscall.EISDIR
	}
	var interrupted <-chan struct{} // stays nil in a server, which handles signals itself
	if a.shortLived.Load() {
		interrupted = a.interrupted
	}
	f, err := unlessInterrupted(interrupted, func() (*os.File, error) { return os.Open(path) }) // a pipe waits for its writer
	if named, ok := errors.AsType[*fs.PathError](err); ok {
		return nil, named.Err
	} else if err != nil {
		return nil, err
	}
	if info, err := f.Stat(); err == nil && info.Mode().IsRegular() {
		return f, nil
	}
	return struct {
		io.Reader
		io.Closer
	}{&interruptibleReader{f, interrupted}, f}, nil
}

// stdin returns standard input. The first Ctrl-C interrupts a read.
func (a *app) stdin() io.Reader { return &interruptibleReader{a.in, a.interrupted} }

// interruptibleReader reads from a terminal or a pipe, which may stay silent for ever.
type interruptibleReader struct {
	in          io.Reader
	interrupted <-chan struct{}
}

// Read uses a private buffer, because an interrupted read continues and could write to p later.
func (r *interruptibleReader) Read(p []byte) (int, error) {
	own := make([]byte, min(len(p), 64<<10))
	n, err := unlessInterrupted(r.interrupted, func() (int, error) { return r.in.Read(own) })
	copy(p, own[:n])
	clear(own[:n])
	return n, err
}

var errInterrupted = errors.New("interrupted")

// unlessInterrupted makes a call that may block, and gives up at the first Ctrl-C.
func unlessInterrupted[T any](interrupted <-chan struct{}, call func() (T, error)) (none T, _ error) {
	var result T
	done := make(chan error, 1)
	go func() { // ends with the call, or after Ctrl-C with the process
		var err error
		result, err = call()
		done <- err
	}()
	select {
	case err := <-done:
		return result, err
	case <-interrupted:
		return none, errInterrupted
	}
}

// interactive reports whether standard input and standard error are terminals.
func (a *app) interactive() bool { return isTerminal(a.in) && isTerminal(a.err) }

// confirm asks the user a question, and reports whether the answer is "yes".
func (a *app) confirm(question string) bool {
	fmt.Fprintf(a.err, "%s Type yes: ", question)
	var answer string
	fmt.Fscanln(a.stdin(), &answer)
	return answer == "yes"
}

// isPipe reports whether a path names something other than a regular file, such as
// standard input, which can be read only once.
func isPipe(path string) bool {
	info, err := os.Stat(path)
	return path == "-" || err == nil && !info.Mode().IsRegular()
}

// createOut opens the new file of --out. A command calls it before it changes anything,
// so that a wrong path loses nothing.
func (a *app) createOut(path string) (*wholefile.File, error) {
	file, err := unlessInterrupted(a.interrupted, func() (*wholefile.File, error) { return wholefile.Create(path) }) // a pipe waits for its reader
	if err != nil {
		return nil, fmt.Errorf("--out: %w", err)
	}
	return file, nil
}

// writeNew writes a new file that only its owner can read. It fails if the file exists.
func writeNew(path string, parts ...[]byte) error {
	file, err := wholefile.Create(path)
	if err != nil {
		return err
	}
	return file.CommitWith(parts...)
}
