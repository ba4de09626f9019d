//go:build linux

package main

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"cloakroom/internal/osfile"
	"cloakroom/internal/ui/cli"
)

func TestSudoLeavesAFolderThatTheServiceCanUse(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("needs root")
	}
	const user = 65532
	f := initNode(t, "")
	data, run := filepath.Join(f.folder, "data"), filepath.Join(f.folder, "cloakroom")
	must(t, os.RemoveAll(data))
	must(t, os.Mkdir(data, 0o700))
	must(t, os.Chown(data, user, user))
	program, err := os.ReadFile("/proc/self/exe")
	must(t, err)
	must(t, os.WriteFile(run, program, 0o700))
	for _, path := range []string{filepath.Dir(f.folder), f.folder, f.config, run} {
		must(t, os.Chmod(path, 0o755))
	}
	asUser := func() *service {
		s := f.service(t)
		s.cmd.Path, s.cmd.SysProcAttr = run, &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: user, Gid: user}}
		return s.start()
	}
	must(t, os.Symlink(f.share, filepath.Join(data, "api.crt.tmp")))
	must(t, os.Link(f.share, filepath.Join(data, "count.tmp")))
	succeeds(t, "node", "init", "--config", f.config, "--single-person", "--print-secrets")
	if info, err := os.Stat(f.share); err != nil || osfile.InodeOf(info).UID != 0 {
		t.Fatalf("a link has given a file of root away: %v", err)
	}
	must(t, os.Remove(filepath.Join(data, "count.tmp")))
	must(t, os.Remove(filepath.Join(data, "api.crt.tmp")))

	s := f.service(t).start()
	s.await("STATUS=Serving")
	s.stop()
	wantParts(t, s.log.String(), "root runs a node")
	s = asUser()
	s.await("STATUS=Sealed")
	s.stop()

	for _, name := range []string{"audit.log", "shards", "."} {
		must(t, os.Chown(filepath.Join(data, name), 0, 0))
		s = asUser()
		s.ends(cli.ExitPermanent)
		wantParts(t, s.log.String(), "sudo chown -R ")
		must(t, os.Chown(filepath.Join(data, name), user, user))
	}
}
