package client

import (
	"context"
	"errors"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"cloakroom"
)

func (s *scripted) wantTokens(t *testing.T, want ...string) {
	t.Helper()
	var got []string
	for _, r := range s.requests {
		got = append(got, strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer "))
	}
	if !slices.Equal(got, want) {
		t.Errorf("got the tokens %q, want %q", got, want)
	}
}

func writeToken(t *testing.T, path, text string) {
	t.Helper()
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

func TestATokenFileIsFollowedAndMayBeEmptyOrMissing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		path := filepath.Join(t.TempDir(), "token")
		writeToken(t, path, "\ufeffold\r\n")
		c, s := script(t, Config{TokenFile: path}, notFound)
		for _, change := range []func(){
			func() { writeToken(t, path, "") }, func() { os.Remove(path) }, func() { writeToken(t, path, "new\n") },
		} {
			change()
			<-time.After(rereadFileAfter)
			c.Get(t.Context(), numbered(1), Query{})
		}
		s.wantTokens(t, "old", "old", "new")
	})
}

func TestA401IsRepeatedOnceIfTheTokenHasChanged(t *testing.T) {
	for name, call := range map[string]func(context.Context, *Client) error{
		"patch":  func(ctx context.Context, c *Client) error { _, err := c.Patch(ctx, numbered(1), "", nil); return err },
		"stream": func(ctx context.Context, c *Client) error { return c.Events(ctx, Watch{}, nil) },
	} {
		synctest.Test(t, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "token")
			writeToken(t, path, "old")
			c, s := script(t, Config{TokenFile: path}, scriptedAnswer{status: http.StatusUnauthorized})
			writeToken(t, path, "new")
			for range 2 {
				if err := call(t.Context(), c); !errors.Is(err, cloakroom.ErrUnauthenticated) {
					t.Errorf("%s: got %v, want ErrUnauthenticated", name, err)
				}
			}
			s.wantTokens(t, "old", "new", "new")
		})
	}
}

func TestAFailingTokenSourceIsNotQuoted(t *testing.T) {
	texts := []string{"", "first", "", "second"}
	c, s := script(t, Config{TokenFunc: func(context.Context) (Token, error) {
		text := texts[0]
		if texts = texts[1:]; text == "" {
			return Token{}, errors.New("s3cret")
		}
		return NewToken([]byte(text))
	}}, wrote(numbered(1), ""))
	if _, err := c.Deposit(t.Context(), Subject{}); !errors.Is(err, ErrNoToken) || strings.Contains(err.Error(), "s3cret") {
		t.Errorf("got %v, want ErrNoToken", err)
	}
	for range 3 {
		c.Deposit(t.Context(), Subject{})
	}
	s.wantTokens(t, "first", "first", "second")
	if _, err := New(Config{Addr: "127.0.0.1:1", TokenFile: "s3cret"}); !errors.Is(err, os.ErrNotExist) || strings.Contains(err.Error(), "s3cret") {
		t.Errorf("New with a missing file: %v", err)
	}
}
