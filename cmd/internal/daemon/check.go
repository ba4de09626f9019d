package daemon

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"time"

	"cloakroom/internal/nodefile"
	"cloakroom/internal/ui/cli"
	"cloakroom/node"
	nodefolder "cloakroom/node/folder"
)

// checkFilesAndFolders returns the files that `node run` could not read on this machine, and the
// places where it could not write. It changes nothing and opens no port, because the node may be running.
func checkFilesAndFolders(f *nodefile.File) (faults []nodefile.Fault) {
	check := func(key string, err error) {
		if err != nil {
			line, _ := f.Given(key)
			faults = append(faults, nodefile.Fault{Line: line, Key: key, Text: err.Error()})
		}
	}
	check("node.data", checkDataFolder(f.Node.Data, f.Node.Name))
	if f.TLSFiles() {
		check("api.tls", (&certReloader{cert: f.API.Cert, key: f.API.Key}).loadAndCheck())
	}
	if f.Browser.Cert != "" {
		check("browser.tls", (&certReloader{setting: "browser.tls", cert: f.Browser.Cert, key: f.Browser.Key}).loadAndCheck())
	}
	if socket := f.OperatorSocket(); socket != "" {
		check("operator.listen", checkSocketPath(socket))
	}
	if _, given := f.Given("audit.file"); given {
		check("audit.file", checkAuditFile(f.Audit.File))
	}
	return faults
}

// checkDataFolder returns the first reason why the named node could not use dir.
func checkDataFolder(dir, nodeName string) error {
	_, folderErr := node.CheckFolder(dir, nodeName)
	if errors.Is(folderErr, fs.ErrPermission) {
		return folderErr // reported first, because its text names the remedy
	}
	if err := checkWritableFolder(dir); err != nil {
		return err
	}
	for _, name := range []string{"node.json", "node.key"} {
		if err := checkOpenable(filepath.Join(dir, name), os.O_RDONLY); err != nil {
			return err
		}
	}
	return folderErr
}

// checkAuditFile returns the first reason why a node could not write its audit log at path.
func checkAuditFile(path string) error {
	if err := checkWritableFolder(filepath.Dir(path)); err != nil {
		return err
	}
	return checkOpenable(path, os.O_RDWR)
}

// checkShareCommands runs the share commands, and returns those that give no valid share.
func checkShareCommands(ctx context.Context, env *cli.Env, f *nodefile.File, commands []string) (faults []nodefile.Fault) {
	cfg := node.Config{Folder: f.Node.Data, ShareCommands: commands, KeepDumpable: env.KeepDumpable}
	if len(commands) == 0 || cfg.LimitMemory(f.Memory.Lock, 1<<20) != nil { // nodefile has validated memory.lock
		return nil
	}
	for _, err := range cfg.CheckShareCommands(ctx) {
		faults = append(faults, nodefile.Fault{Text: err.Error()})
	}
	return faults
}

// checkOpenable checks that a file can be opened with flag. A missing file is no error.
func checkOpenable(path string, flag int) error {
	file, err := os.OpenFile(path, flag, 0)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	return file.Close()
}

// checkWritableFolder checks that files can be created in a folder, or that a missing folder can
// be created.
func checkWritableFolder(path string) error {
	info, err := os.Stat(path)
	switch {
	case errors.Is(err, fs.ErrNotExist) && path != filepath.Dir(path):
		return checkWritableFolder(filepath.Dir(path))
	case err != nil:
		return err
	case !info.IsDir():
		return fmt.Errorf("%s is not a folder", path)
	}
	if err := writable(path); err != nil {
		return fmt.Errorf("this user can't write in %s: %w", path, err)
	}
	return nil
}

// checkSocketPath checks that a socket can be created at path.
func checkSocketPath(path string) error {
	folder := filepath.Dir(path)
	if _, err := os.Stat(folder); err != nil {
		return err // `node run` does not create this folder
	}
	info, err := os.Lstat(path)
	if err == nil && info.Mode()&os.ModeSocket == 0 {
		return fmt.Errorf("%s exists and is not a socket", path)
	}
	return checkWritableFolder(folder)
}

// reportMissingNode says so if the folder holds no node that could start. An empty folder gets only a note,
// because the package creates one on every new machine.
func reportMissingNode(env *cli.Env, f *nodefile.File) {
	lacking, _ := node.CheckFolder(f.Node.Data, f.Node.Name)
	if lacking == nil {
		return
	}
	severity := "warning"
	if errors.Is(lacking, nodefolder.ErrEmpty) {
		severity = "note"
	}
	const advice = ". A node that ran here before has its folder elsewhere: is its disk mounted? A new one needs `node init`, or `node run --join-token-file`"
	line, _ := f.Given("node.data")
	fault := nodefile.Fault{Line: line, Key: "node.data", Text: lacking.Error() + advice}
	fmt.Fprintf(env.Err, "%s: %s\n", severity, cli.Printable(fault.String()))
}

// startWarnings returns the conditions on this machine that may stop `node run`. They are only
// warnings, because they depend on how and where the node is started.
func startWarnings(ctx context.Context, env *cli.Env, f *nodefile.File, budget *node.Budget) (list []nodefile.Fault) {
	warn := func(key, text string) {
		if text != "" {
			line, _ := f.Given(key)
			list = append(list, nodefile.Fault{Line: line, Key: key, Text: text})
		}
	}
	warn("node.data", lowDiskWarning(f.Node.Data, node.FreeSpace))
	warn("cluster.advertise", unresolvedHostWarning(ctx, f.Cluster.Advertise, net.DefaultResolver.LookupHost))
	warn("memory.lock", memoryLockWarning(f, budget))
	if cfg := (node.Config{}); cfg.LimitMemory(f.Memory.Lock, 1<<20) == nil {
		for _, w := range cfg.Memory.Warnings() {
			list = append(list, nodefile.Fault{Text: w.Text + ": " + w.Action})
		}
	}
	if f.Memory.Lock == "required" && !env.KeepDumpable {
		if err := node.CheckHardening(); err != nil {
			warn("memory.lock", "the node would refuse to run: "+err.Error())
		}
	}
	warn("memory.limit", memoryLimitWarning(f.Memory.Limit, budget))
	if certs := (&certReloader{cert: f.API.Cert, key: f.API.Key}); f.TLSFiles() && certs.load() == nil {
		warn("api.tls", certs.expiryWarning())
	}
	if certs := (&certReloader{cert: f.Browser.Cert, key: f.Browser.Key}); f.Browser.Cert != "" && certs.load() == nil {
		warn("browser.tls", certs.expiryWarning())
	}
	return list
}

// unresolvedHostWarning returns a warning if the host name in address does not resolve, or else "".
func unresolvedHostWarning(ctx context.Context, address string, lookup func(context.Context, string) ([]string, error)) string {
	host, _, _ := net.SplitHostPort(address)
	if _, err := netip.ParseAddr(host); err == nil || host == "" || host == "localhost" {
		return ""
	}
	ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()
	if _, err := lookup(ctx, host); err == nil {
		return ""
	}
	return host + " does not resolve on this machine. Check its spelling: the other nodes must reach this one by that name"
}

// lowDiskWarning returns a warning if the folder's disk is nearly full, or else "".
func lowDiskWarning(folder string, freeSpace func(folder string) (uint64, error)) string {
	for there := false; !there; {
		if _, err := os.Stat(folder); err == nil || folder == filepath.Dir(folder) {
			there = true
		} else {
			folder = filepath.Dir(folder) // the folder will be created on its parent's disk
		}
	}
	free, err := freeSpace(folder)
	if err != nil || free >= node.MinFreeSpace {
		return ""
	}
	return fmt.Sprintf("%s are free in %s: with less than %s the cluster may refuse changes, and with none the node stalls until there is room", cli.FormatBytes(int64(free)), folder, cli.FormatBytes(node.MinFreeSpace))
}

// memoryLockWarning returns a warning if a node with this process's limits could not lock
// its memory as configured, or else "".
func memoryLockWarning(f *nodefile.File, budget *node.Budget) string {
	var cfg node.Config
	if cfg.LimitMemory(f.Memory.Lock, f.Memory.Limit) != nil {
		return "" // nodefile has validated both settings
	}
	if f.Memory.Limit == 0 {
		cfg.FitMemory(*budget)
	}
	if err := cfg.Memory.CheckLock(); err != nil {
		return "started from here, the node would refuse to run: " + err.Error()
	}
	return ""
}

// memoryLimitWarning returns a warning if limit exceeds the available memory, or else "".
func memoryLimitWarning(limit int64, budget *node.Budget) string {
	if limit <= budget.There {
		return ""
	}
	return fmt.Sprintf("%s is more than the %s of %s: the kernel kills the node before it refuses deposits. Without memory.limit it would take %s",
		cli.FormatBytes(limit), cli.FormatBytes(budget.There), budget.Whose(), cli.FormatBytes(budget.Records))
}

// permissionWarnings lists the node's files that other users can read. flags are those of `node run`.
func permissionWarnings(f *nodefile.File, flags *Options) (list []nodefile.Fault) {
	token := cmp.Or(flags.JoinToken, filepath.Join(filepath.Dir(f.Path), "join.token")) // the path that the Debian package uses
	cfg := node.Config{Folder: f.Node.Data, ShareFiles: flags.Shares, SecretFiles: []string{f.API.Key, f.Browser.Key, token}}
	for _, text := range cfg.Exposed() {
		list = append(list, nodefile.Fault{Text: text})
	}
	return list
}
