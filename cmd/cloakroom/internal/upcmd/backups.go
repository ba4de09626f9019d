package upcmd

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"time"

	"cloakroom/client"
	"cloakroom/cmd/cloakroom/internal/backupcmd"
	"cloakroom/cmd/internal/daemon"
	"cloakroom/internal/ui/cli"
	"cloakroom/internal/ui/connect"
	"cloakroom/internal/wait"
	"cloakroom/internal/wholefile"
)

const firstBackupTimeout = 20 * time.Second

// backupJob runs the child process that saves the backups.
type backupJob struct {
	settings  *settings
	first     bool   // this run has founded or restored the cluster
	expireOld string // the fingerprint of the restored cluster, if its old backups may expire

	children   sync.WaitGroup
	args       []string // of the child; nil unless the backups have been started
	lastOutput string   // of saveOnce
}

func (j *backupJob) isSaving() bool { return j.args != nil }

// saveOnce tries to save a backup while the node stops. It prints nothing if that goes as it did the last time.
func (j *backupJob) saveOnce(ctx context.Context, env *cli.Env) {
	if !j.isSaving() {
		return
	}
	stopping, stop := context.WithCancel(context.Background())
	stop()
	var output strings.Builder
	_ = runChild(stopping, childCommand(ctx, j.args, &output)) // the child prints its own failure
	if output.String() == j.lastOutput {
		_ = wait.For(ctx, time.Second)
		return
	}
	j.lastOutput = output.String()
	fmt.Fprint(env.Err, j.lastOutput)
}

// start starts the child process, once the node is ready. dialer has the token for principals.
func (j *backupJob) start(ctx context.Context, env *cli.Env, node *daemon.Running, dialer *connect.Dialer) {
	s := j.settings
	if !s.savesBackups() && len(s.Left) == 0 {
		return
	}
	warn := backupcmd.Warner(env)
	if j.expireOld != "" {
		s.expireOldBackups(ctx, env, j.expireOld)
	}
	token := s.folder.Token("backup")
	if node.Node.StoredOnlyCopy() {
		_ = os.Remove(token) // new keys have ended it; if it stays, the banner warns of it
	}
	if !exists(token) {
		if err := dialer.WithOperator(ctx, func(c *client.Client) error { return createBackupToken(ctx, c, token) }); err != nil {
			warn("no backups are taken until you put a token with the action backup into " + token + ", and start the node again: " + cli.ErrorText(err))
			return
		}
	}
	s.Left = slices.DeleteFunc(s.Left, func(name string) bool { return name == s.BackupTo })
	for _, name := range s.Left {
		warn("nothing deletes the backups in " + name + " any more, so erased people stay in them: move or delete them, and then run `cloakroom backup forget " + quote(name) + "`")
	}
	dialer.TokenFile = token
	if s.savesBackups() {
		if err := s.completeSchedule(ctx, dialer); err != nil {
			warn("no backups are taken until the cluster says how often to take them and how long to keep them. " +
				"The node keeps asking, with the token in " + token + ": " + cli.ErrorText(err))
		}
	}
	if len(s.Left) > 0 {
		if err := dialer.WithOperator(ctx, func(c *client.Client) error { return s.reportLeft(ctx, c) }); err != nil {
			warn("the cluster's folders of backups could not be checked: " + cli.ErrorText(err))
		}
	}
	_ = s.save() // a full disk must not stop the backups
	if !s.savesBackups() {
		return
	}
	began := time.Now().Truncate(time.Second)
	// The goroutine gets a copy, because the banner reads s meanwhile.
	own := *s
	j.children.Go(func() { own.runBackups(ctx, env, node, dialer) }) // ends with ctx
	if s.hasSchedule() {
		j.args = s.childArgs(dialer)
	}
	if j.isSaving() && j.first && node.Node.UnacceptedRestore().IsZero() {
		s.awaitBackup(ctx, env, dialer, began)
	}
}

// runBackups keeps the child process running until ctx ends. It first waits for the schedule, because the child would
// delete backups by a guessed age.
func (s *settings) runBackups(ctx context.Context, env *cli.Env, node *daemon.Running, dialer *connect.Dialer) {
	const maxPause = 30 * time.Second
	for pause := time.Second; !s.hasSchedule(); pause = min(2*pause, maxPause) {
		if wait.For(ctx, pause) != nil {
			return
		}
		if s.completeSchedule(ctx, dialer) == nil {
			_ = s.save() // a full disk must not stop the backups
			fmt.Fprintf(env.Err, "The cluster has answered. Changes are backed up every %s, and kept for %s.\n", s.Every, s.MaxAge)
		}
	}
	args := s.childArgs(dialer)
	for pause := time.Second; ; pause = min(2*pause, maxPause) {
		err := runChild(ctx, childCommand(context.WithoutCancel(ctx), args, env.Err))
		if ctx.Err() != nil {
			return
		}
		if wait.For(ctx, pause) == nil { // otherwise the next child only saves the last backup
			node.Log.Warn("the process that saves backups has ended, and starts again", "error", err)
		}
	}
}

func (s *settings) childArgs(dialer *connect.Dialer) []string {
	return []string{"backup", "save", s.BackupTo, "--child", "--every", s.Every, "--max-age", s.MaxAge,
		"--addr", dialer.Addr, "--fingerprint", dialer.Fingerprint, "--token-file", dialer.TokenFile}
}

// awaitBackup waits until the first backup is saved or has failed, because until then `health` says that nothing saves.
func (s *settings) awaitBackup(ctx context.Context, env *cli.Env, dialer *connect.Dialer, began time.Time) {
	reported := func(b client.BackupStore) bool {
		return b.Name == s.BackupTo && (b.Failure != "" || b.By != "" && !b.Saved.Before(began))
	}
	_ = dialer.WithOperator(ctx, func(c *client.Client) error { // the child reports a node that it cannot reach
		if !wait.Until(ctx, firstBackupTimeout, func() bool {
			known, err := c.BackupStores(ctx)
			return err != nil || slices.ContainsFunc(known.Stores, reported)
		}) {
			fmt.Fprintln(env.Err, "The first backup is still under way. Until it is saved, `health` reports that there is none.")
		}
		return nil
	})
}

// createBackupToken creates a principal that can only take backups. It uses a new name, because a restored
// cluster still has the principal whose token was in the lost folder.
func createBackupToken(ctx context.Context, c *client.Client, path string) error {
	asked, err := c.CreatePrincipal(ctx, client.Grant{Name: "backup-" + strings.ToLower(rand.Text()[:6]), Actions: []string{"backup"}})
	if err != nil {
		return err
	}
	return wholefile.Replace(path, 0o600, append(asked.Token, '\n'))
}

// errNodeEnded ends the backups without a last one, because the node no longer serves.
var errNodeEnded = errors.New("the node has ended")

// childCommand returns this program with only the variables that S3 needs. It is killed when ctx ends.
func childCommand(ctx context.Context, args []string, stderr io.Writer) *exec.Cmd {
	child := exec.CommandContext(ctx, "/proc/self/exe", args...) // the running program, even after an upgrade
	child.Args[0] = os.Args[0]
	child.Stderr = struct{ io.Writer }{stderr} // no terminal, so it draws no progress bar
	child.Env = slices.DeleteFunc(os.Environ(), func(v string) bool {
		name, _, _ := strings.Cut(strings.ToUpper(v), "=")
		return !strings.HasPrefix(name, "AWS_") && !strings.HasPrefix(name, "SSL_CERT_") && !strings.HasSuffix(name, "_PROXY")
	})
	return child
}

// runChild runs child until it ends, or ctx does. Its standard input is a pipe, which closes however this process ends.
// At an orderly stop, a byte in the pipe asks for a last backup.
func runChild(ctx context.Context, child *exec.Cmd) error {
	in, err := child.StdinPipe()
	if err != nil {
		return err
	}
	if err := child.Start(); err != nil {
		return err
	}
	defer context.AfterFunc(ctx, func() {
		limit := 5 * time.Second
		if !errors.Is(context.Cause(ctx), errNodeEnded) {
			_, _ = in.Write([]byte{'\n'}) // the child may have got the signal too, and ended
			limit += backupcmd.StopTimeout
		}
		in.Close()
		time.AfterFunc(limit, func() { _ = child.Process.Kill() }) // does nothing after Wait
	})()
	return child.Wait()
}
