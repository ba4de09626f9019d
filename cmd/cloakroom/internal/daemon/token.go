package daemon

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/user"
	"path/filepath"
	"strconv"

	"cloakroom/cmd/cloakroom/internal/cli"
	"cloakroom/cmd/cloakroom/internal/exit"
	"cloakroom/cmd/cloakroom/internal/output"
	"cloakroom/node"
)

// maxJoinToken bounds the text of a join token.
const maxJoinToken = 16 << 10

var errNoJoinToken = exit.WithHint(errors.New("this node is in no cluster yet, and has no join token"),
	"If this node was in a cluster before, see that its disk is mounted. A new node needs a token in that file: make one on a node of the cluster with `cloakroom join-token create`. The first node of a cluster needs `cloakroom node init` instead.")

// clustercmd.joinTokenCommand returns the token of --join-token-file. A systemd unit passes that flag at every start,
// so an unreadable file is an error only for a node that is in no cluster and has no --wait.
func (s *server) joinToken() ([]byte, error) {
	path := s.flags.joinToken
	if path == "" {
		return nil, nil
	}
	token, err := readJoinToken(s.env, path)
	if err == nil {
		return token, nil
	}
	lacking, broken := node.CheckFolder(s.file.Node.Data, s.file.Node.Name)
	switch _, missing := os.Stat(path); {
	case broken != nil:
		return nil, broken
	case lacking == nil:
		s.log.Info("this node is in a cluster already, and starts without a join token")
		s.noToken = err
		return nil, nil
	case s.flags.wait && errors.Is(missing, fs.ErrNotExist):
		return nil, nil
	case s.flags.wait:
		s.log.Info("there is no join token", "reason", err)
		return nil, nil
	}
	return nil, fmt.Errorf("%w: %w", errNoJoinToken, err)
}

// readJoinToken reads one token from a file, or from standard input for "-".
func readJoinToken(env *cli.Env, path string) ([]byte, error) {
	what := "join token"
	if filepath.IsAbs(path) { // a relative path may be the token itself, so it is not shown
		what += " " + path
	}
	in, err := env.Open(path, what)
	if err != nil {
		return nil, withChown(err, path)
	}
	defer in.Close() //nolint:errcheck // it was only read
	text, err := io.ReadAll(io.LimitReader(in, maxJoinToken+1))
	switch text = cli.TrimSecret(text); {
	case err != nil:
		return nil, fmt.Errorf("read join token: %w", err)
	case len(text) == 0:
		return nil, exit.Usagef("%s is empty: want a token of `cloakroom join-token create`", path)
	case len(text) > maxJoinToken || bytes.ContainsAny(text, " \n\t"):
		return nil, exit.Usagef("%s holds more than one token: each node joins with one of its own", path)
	}
	return text, nil
}

// withChown adds the chown command to a permission error, if the file is visible to this user.
func withChown(err error, path string) error {
	if _, hidden := os.Stat(path); !errors.Is(err, fs.ErrPermission) || hidden != nil {
		return err
	}
	owner := strconv.Itoa(os.Geteuid())
	if u, unknown := user.LookupId(owner); unknown == nil {
		owner = u.Username
	}
	return fmt.Errorf("%w: run `sudo chown %s %s`", err, owner, output.ShellQuote(path))
}
