// Package upuser lets a test act as a user who runs `cloakroom up` and other commands in a shell. The programs must
// be on PATH.
package upuser

import (
	"context"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"cloakroom/internal/test/ports"
	"cloakroom/internal/test/server"
	"cloakroom/internal/wait"
)

// WriteText writes a file into dir, and returns its path.
func WriteText(t *testing.T, dir, name, text string) string {
	t.Helper()
	server.Must(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	return filepath.Join(dir, name)
}

// User is a user who runs up in the folder "my shop" of their home folder.
type User struct {
	*testing.T
	Home, Dir string
	Addrs     []string // API, operator, cluster
	Exports   string   // the export lines that up printed at its last start
}

// Share is where the first run writes the share, relative to the home folder.
const Share = "keys/share"

// New returns a user with a home folder, which has only the empty folder for [Share], and three free ports.
func New(t *testing.T) *User {
	addrs, err := ports.Free(3)
	server.Must(t, err)
	home := t.TempDir()
	server.Must(t, os.Mkdir(filepath.Join(home, filepath.Dir(Share)), 0o700))
	return &User{T: t, Home: home, Dir: filepath.Join(home, "my shop"), Addrs: addrs}
}

// Command returns a command that runs in the user's home folder.
func (u *User) Command(name string, args ...string) *exec.Cmd {
	c := exec.Command(name, args...)
	c.Dir, c.Env = u.Home, append(os.Environ(), "HOME="+u.Home, "XDG_CONFIG_HOME="+u.Home, "RUNTIME_DIRECTORY="+u.Home)
	return c
}

// Shell runs the lines in u.Exports and then the given lines, and returns their standard output.
func (u *User) Shell(lines string) string {
	u.Helper()
	return strings.TrimSpace(server.MustRun(u.T, u.Command("sh", "-ec", u.Exports+lines)))
}

// Program is a child process whose standard error is in Log, and not in Out.
type Program struct {
	*server.Child
	Log Buffer
}

// Buffer is a buffer that is safe for concurrent use.
type Buffer = server.Buffer

// Background starts a program, which is killed when the test ends.
func (u *User) Background(name string, args ...string) *Program {
	return u.start(u.Command(name, args...))
}

func (u *User) start(cmd *exec.Cmd) *Program {
	p := new(Program)
	cmd.Stderr = &p.Log
	p.Child = server.Background(u.T, cmd)
	return p
}

// Start is [User.StartExactly], but gives a first run the share file [Share] and no backups, unless args decide otherwise.
func (u *User) Start(args ...string) *Program {
	_, err := os.Stat(filepath.Join(u.Dir, "data"))
	if err != nil && !slices.Contains(args, "--restore") && !slices.Contains(args, "--join-token-file") {
		args = append([]string{"--share-file", Share, "--backup-to", "none"}, args...)
	}
	return u.StartExactly(args...)
}

// StartExactly starts `cloakroom up`. It locks no memory, because parallel tests share one lock limit.
func (u *User) StartExactly(args ...string) *Program {
	cmd := u.Command("cloakroom", append([]string{"up", "my shop", "--listen", u.Addrs[0], "--memory-lock", "off"}, args...)...)
	inherited := u.awaitChildrenAtCleanup()
	defer inherited.Close()
	cmd.ExtraFiles = []*os.File{inherited}
	return u.start(cmd)
}

// awaitChildrenAtCleanup returns a file for a program and its children to inherit. The test's cleanup waits until all of them have
// ended. The child that saves backups outlives a killed `up` for a moment, and must not write while its folder is removed.
func (u *User) awaitChildrenAtCleanup() *os.File {
	ended, inherited, err := os.Pipe()
	server.Must(u.T, err)
	u.Cleanup(func() {
		defer ended.Close()
		server.Must(u.T, ended.SetReadDeadline(time.Now().Add(time.Minute)))
		if _, err := io.Copy(io.Discard, ended); err != nil {
			u.Errorf("a child of up still runs: %v", err)
		}
	})
	return inherited
}

// Await waits until the process has printed want on either stream.
func (u *User) Await(p *Program, want string) {
	u.Helper()
	printed := func() bool { return strings.Contains(p.Out.String(), want) || strings.Contains(p.Log.String(), want) }
	Until(u.T, want, func() bool { return printed() || p.HasEnded() })
	if !printed() {
		u.Fatalf("no %q in:\n%s%s", want, &p.Out, &p.Log)
	}
}

// Ready waits for the instructions that up prints. It stores their export lines in u.Exports, and returns the other commands.
func (u *User) Ready(p *Program) (commands string) {
	u.Helper()
	u.Await(p, "In the same folder")
	u.Exports = ""
	for line := range strings.Lines(p.Out.String()) {
		if strings.HasPrefix(line, "  export ") {
			u.Exports += line
		} else if strings.HasPrefix(line, "  ") {
			commands += line
		}
	}
	return commands
}

// Up starts `cloakroom up`, and waits until it is ready.
func (u *User) Up(args ...string) *Program {
	u.Helper()
	p := u.Start(args...)
	u.Ready(p)
	return p
}

// Refused fails the test unless the process prints want and exits with code.
func (u *User) Refused(p *Program, code int, want string) {
	u.Helper()
	u.Await(p, want)
	<-p.Ended
	if p.ProcessState.ExitCode() != code {
		u.Errorf("got %v, want exit code %d: %s", p.ProcessState, code, &p.Log)
	}
}

// Until waits for a condition, and fails the test after a minute.
func Until(t *testing.T, what string, ask func() bool) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for !ask() {
		if wait.For(ctx, 10*time.Millisecond) != nil {
			t.Fatalf("gave up waiting until %s", what)
		}
	}
}
