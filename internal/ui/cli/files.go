package cli

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"regexp"
	"syscall"

	"cloakroom/client"
	"cloakroom/internal/charset"
	"cloakroom/internal/wholefile"
)

// ReadFile returns the content of a file of at most 1 MiB, or of standard input for "-" and "".
// what names the content in messages.
func (env *Env) ReadFile(path, what string) ([]byte, error) { return env.ReadFileUpTo(path, what, 1) }

// ReadFileUpTo is ReadFile with a limit in MiB.
func (env *Env) ReadFileUpTo(path, what string, limit int) ([]byte, error) {
	r, err := env.Open(path, what)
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

// Open opens a file, or standard input for "-" and "". what names the content in messages.
func (env *Env) Open(path, what string) (io.ReadCloser, error) {
	if path != "" && path != "-" {
		f, err := env.OpenFile(path)
		if errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENAMETOOLONG) {
			return nil, fmt.Errorf("read %s: there is no such file; want the name of a file, - for standard input", what)
		}
		if err != nil {
			return nil, fmt.Errorf("read %s: %w", what, err)
		}
		return f, nil
	}
	if env.TokenOnStdin {
		return nil, Usagef("standard input can't be both the token and the %s: put the token into a file", what)
	}
	if IsTerminal(env.In) {
		fmt.Fprintf(env.Err, "Reading %s from standard input; end with Ctrl-D.\n", what)
	}
	return io.NopCloser(env.Stdin()), nil
}

// OpenFile opens a file or a named pipe. Its errors omit the path, because the user may have typed
// a secret or personal data in place of a file name.
func (env *Env) OpenFile(path string) (io.ReadCloser, error) {
	if info, err := os.Stat(path); err == nil && info.IsDir() {
		return nil, syscall.EISDIR
	}
	var interrupted <-chan struct{} // stays nil in a server, which handles signals itself
	if env.shortLived.Load() {
		interrupted = env.Interrupted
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

// Stdin returns standard input. The first Ctrl-C interrupts a read.
func (env *Env) Stdin() io.Reader { return &interruptibleReader{env.In, env.Interrupted} }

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

// ErrInterrupted means that Ctrl-C ended a wait.
var ErrInterrupted = errors.New("interrupted")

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
		return none, ErrInterrupted
	}
}

// Interactive reports whether standard input and standard error are terminals.
func (env *Env) Interactive() bool { return IsTerminal(env.In) && IsTerminal(env.Err) }

// Confirm asks the user a question, and reports whether the answer is "yes".
func (env *Env) Confirm(question string) bool {
	fmt.Fprintf(env.Err, "%s Type yes: ", question)
	var answer string
	fmt.Fscanln(env.Stdin(), &answer)
	return answer == "yes"
}

// IsPipe reports whether a path names something other than a regular file, such as
// standard input, which can be read only once.
func IsPipe(path string) bool {
	info, err := os.Stat(path)
	return path == "-" || err == nil && !info.Mode().IsRegular()
}

// CreateOut opens the new file of --out. A command calls it before it changes anything,
// so that a wrong path loses nothing.
func (env *Env) CreateOut(path string) (*wholefile.File, error) {
	file, err := unlessInterrupted(env.Interrupted, func() (*wholefile.File, error) { return wholefile.Create(path) }) // a pipe waits for its reader
	if err != nil {
		return nil, fmt.Errorf("--out: %w", err)
	}
	return file, nil
}

// WriteNew writes a new file that only its owner can read. It fails if the file exists.
func WriteNew(path string, parts ...[]byte) error {
	file, err := wholefile.Create(path)
	if err != nil {
		return err
	}
	return file.CommitWith(parts...)
}

var jwtForm = regexp.MustCompile(`^\x{feff}?\s*[\w-]+\.[\w-]+\.[\w-]+\s*$`)

// IsJWT reports whether the text of a token file has the form of a signed JWT.
func IsJWT(text []byte) bool { return jwtForm.Match(text) }

// ReadToken reads a bearer token from a file, or from standard input for "-".
func (env *Env) ReadToken(path string) (client.Token, error) {
	text, err := env.TokenText(path)
	if err != nil {
		return client.Token{}, err
	}
	env.TokenRead.Store(true)
	env.JWTRead.Store(IsJWT(text))
	token, err := client.NewToken(text)
	switch {
	case err == nil:
		return token, nil
	case bytes.HasPrefix(text, []byte("age-encryption.org/")):
		err = errors.New("it is still encrypted: decrypt it with `age -d -i KEY FILE`")
	case bytes.ContainsAny(text, " \t\n"):
		err = errors.New("it has several words or lines: keep only the token")
	}
	if path == "-" {
		return token, fmt.Errorf("read token from standard input: %w", err)
	}
	return token, fmt.Errorf("read token from %s: %w", path, err)
}

// TokenText is like ReadToken, but returns the text and does not check it.
func (env *Env) TokenText(path string) ([]byte, error) {
	in := io.NopCloser(env.Stdin())
	if path != "-" {
		var err error
		if in, err = env.OpenFile(path); errors.Is(err, fs.ErrNotExist) {
			return nil, errors.New("read token: there is no such file; want the name of the file that holds the token")
		} else if err != nil {
			return nil, fmt.Errorf("read token from its file: %w", err)
		}
	}
	defer in.Close()
	text, err := io.ReadAll(io.LimitReader(in, 16<<10))
	if err != nil {
		return nil, fmt.Errorf("read token: %w", err)
	}
	return TrimSecret(text), nil
}

// TrimSecret strips the byte order mark and white space that an editor or PowerShell adds to a token
// or share. The result aliases text, except that UTF-16 is decoded into a copy and text is cleared.
func TrimSecret(text []byte) []byte {
	if bytes.IndexByte(text[:min(len(text), 4)], 0) >= 0 {
		defer clear(text)
		return bytes.TrimSpace(charset.Decode(text))
	}
	return bytes.TrimSpace(bytes.TrimPrefix(text, []byte(charset.Mark)))
}
