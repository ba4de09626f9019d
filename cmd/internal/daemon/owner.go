package daemon

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"cloakroom/internal/nodefile"
	"cloakroom/internal/osfile"
	"cloakroom/internal/ui/cli"
)

// ownerWarnings names the files that root can use, but the owner of the node's folder cannot. It asks the kernel as that user,
// so that groups and ACLs count. If a unit runs the node, [unitWarnings] covers the files outside the folder.
func ownerWarnings(ctx context.Context, f *nodefile.File, flags *Options, hasUnit bool) (list []nodefile.Fault) {
	info, err := os.Stat(f.Node.Data)
	if err != nil || os.Geteuid() != 0 || osfile.InodeOf(info).UID == 0 {
		return nil
	}
	uid, gid := strconv.Itoa(osfile.InodeOf(info).UID), strconv.Itoa(osfile.InodeOf(info).GID)
	name, groups := uid, "--clear-groups"
	if account, err := user.LookupId(uid); err == nil {
		name, gid, groups = account.Username, account.Gid, "--init-groups"
	}
	const script = `[ -x "$1" ] || echo "$1"; find "$1/" -name lost+found -prune -o ! -readable -print -prune -o ! -uid "$(id -u)" ! -writable -print; shift
		for file; do [ -r "$file" ] || echo "$file"; done`
	args := []string{"--reuid", uid, "--regid", gid, groups, "sh", "-c", script, "sh"}
	paths := []string{f.Node.Data, f.Audit.File}
	if !hasUnit {
		paths = slices.Concat(paths, []string{f.Path, f.API.Cert, f.API.Key, f.Browser.Cert, f.Browser.Key, flags.JoinToken}, flags.Shares)
	}
	for _, path := range paths {
		if info, err := os.Stat(path); err == nil && (info.IsDir() || info.Mode().IsRegular()) {
			path, _ = filepath.Abs(path)
			args = append(args, path)
		}
	}
	command := exec.CommandContext(ctx, "setpriv", args...)
	command.Dir = "/"
	out, err := command.Output()
	if err != nil {
		return []nodefile.Fault{{Text: fmt.Sprintf("the access of the user %s, who owns node.data, was not checked (%v): run this command as that user", name, err)}}
	}
	denied := slices.Compact(slices.Sorted(strings.Lines(string(out))))
	for _, line := range denied[:min(len(denied), 10)] {
		path := cli.ShellQuote(strings.TrimSuffix(line, "\n"))
		list = append(list, nodefile.Fault{Text: fmt.Sprintf("the user %s, who owns node.data, cannot use %s. Run `chown %[1]s %[2]s`, and check the folders above it with `namei -l %[2]s`", name, path)})
	}
	return list
}
