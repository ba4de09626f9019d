package client

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
)

// ExchangeCode redeems a single-use code, and registers token for the code's principal.
// Store the token first: a repeat with the same token succeeds, but one with another token
// returns [cloakroom.ErrConflict] and alerts the operators. The client needs no token of its own.
func (c *Client) ExchangeCode(ctx context.Context, code, token Token) error {
	if code.IsZero() || token.IsZero() {
		return errors.New("exchange code: the code or the token is empty")
	}
	_, err := c.do(ctx, &call{verb: "exchange code", method: http.MethodPost, path: "/v1/token", repeat: true,
		header: [][2]string{{"Authorization", "Bearer " + code.text}, {"Cloakroom-Token-Hash", token.Hash()}}})
	return err
}

// TokenFromCode returns the token in tokenFile. If that file does not exist, it generates a
// token and exchanges the code in codeFile for it. A service can call it at every start.
//
// The token waits in tokenFile+".pending" until the cluster has accepted it. A crash or a lost
// answer therefore does not spend the code, and processes that share the file get one token.
func (c *Client) TokenFromCode(ctx context.Context, codeFile, tokenFile string) (Token, error) {
	if token, err := ReadToken(tokenFile); !errors.Is(err, fs.ErrNotExist) {
		return token, err
	}
	code, err := ReadToken(codeFile)
	if err != nil {
		return Token{}, fmt.Errorf("read code: %w", err)
	}
	pending := tokenFile + ".pending"
	if err := storeNewToken(pending); err != nil {
		return Token{}, fmt.Errorf("store token: %w", err)
	}
	token, err := ReadToken(pending)
	if _, missing := os.Stat(tokenFile); missing != nil { // otherwise another process has just finished
		if err == nil {
			err = c.ExchangeCode(ctx, code, token)
		}
		if err == nil {
			err = linkOnce(pending, tokenFile)
		}
		if err != nil {
			return Token{}, err
		}
	}
	os.Remove(pending) // nobody reads it once tokenFile exists
	return ReadToken(tokenFile)
}

// storeNewToken atomically writes a new token to path, unless that file exists.
func storeNewToken(path string) error {
	f, err := os.CreateTemp(filepath.Dir(path), ".token-") // mode 0600
	if err != nil {
		return err
	}
	defer os.Remove(f.Name())
	_, err = f.Write(append(DrawToken(), '\n'))
	if err = errors.Join(err, f.Sync(), f.Close()); err != nil {
		return err
	}
	return linkOnce(f.Name(), path)
}

// linkOnce gives a file a second name, unless that name exists. A rename would replace
// the token of another process.
func linkOnce(from, to string) error {
	if err := os.Link(from, to); err != nil && !errors.Is(err, fs.ErrExist) {
		if _, missing := os.Stat(to); missing != nil {
			return err
		}
	}
	folder, err := os.Open(filepath.Dir(to))
	if err != nil {
		return err
	}
	folder.Sync() // not every system can sync a folder
	return folder.Close()
}
