package daemon

import (
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"cloakroom/internal/ui/cli"
	"cloakroom/node"
	"cloakroom/securemem"
)

func TestOnlyANodeThatHasJoinedStartsWithoutItsTokenFile(t *testing.T) {
	folder := t.TempDir()
	write := func(name, text string) string {
		must(t, os.WriteFile(filepath.Join(folder, name), []byte(text), 0o600))
		return filepath.Join(folder, name)
	}
	config := write("n1.yaml", "node: { name: n1, data: data }\ncluster: { listen: 127.0.0.1:8202 }\nrecovery: { mode: continuous }\n")
	file, err := readConfig(config)
	must(t, err)
	member := file.Node.Data
	cfg := node.InitConfig{Folder: member, Name: "n1", Shards: 2, SinglePerson: true}
	cfg.Memory.Lock = securemem.LockOff
	made, err := node.Init(cfg)
	must(t, err)
	must(t, made.Close())
	s := &server{env: &cli.Env{In: strings.NewReader("piped")}, file: file, log: slog.New(slog.DiscardHandler)}
	for path, want := range map[string]string{
		filepath.Join(folder, "gone"): "", write("empty", "\n"): "", folder: "", config: "",
		"-": "piped", write("saved", "\ufefftoken\r\n"): "token",
	} {
		s.flags.JoinToken, file.Node.Data = path, member
		if got, err := s.joinToken(); string(got) != want || err != nil {
			t.Errorf("%s: a member reads %q, %v, want %q", path, got, err, want)
		}
		file.Node.Data = t.TempDir()
		if _, err := s.joinToken(); want == "" && (!errors.Is(err, errNoJoinToken) || !strings.Contains(err.Error(), path)) {
			t.Errorf("%s: a new node says %v", path, err)
		}
	}
}

func TestTheErrorForAnUnreadableJoinTokenSuggestsChown(t *testing.T) {
	path := t.TempDir()
	wantParts(t, withChown(fs.ErrPermission, path).Error(), "sudo chown ", path)
}
