package cli

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"

	"cloakroom/client"
	"cloakroom/cmd/cloakroom/charset"
)

// ReadToken reads a token from a file, or from standard input for "-".
func (env *Env) ReadToken(path string) (client.Token, error) {
	text, err := env.TokenText(path)
	if err != nil {
		return client.Token{}, err
	}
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
