package daemon

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"cloakroom/cmd/internal/failure"
	"cloakroom/cmd/internal/systemd"
	"cloakroom/internal/nodefile"
	"cloakroom/internal/ui/cli"
	"cloakroom/internal/ui/connect"
	"cloakroom/node"
)

// unitWarnings returns what the systemd unit would deny the node, once for each key. found is false if no unit runs this file.
func unitWarnings(ctx context.Context, f *nodefile.File, flags *Options) (list []nodefile.Fault, found bool) {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	u := systemd.ReadUnit(ctx, f.Path)
	if u == nil {
		return nil, false
	}
	warn := func(key, text string) {
		if line, _ := f.Given(key); text != "" && !slices.ContainsFunc(list, func(w nodefile.Fault) bool { return w.Key == key }) {
			list = append(list, nodefile.Fault{Line: line, Key: key, Text: text})
		}
	}
	need := func(key, access string, paths ...string) {
		for _, path := range paths {
			warn(key, u.CheckPath(ctx, access, path))
		}
	}
	need("--config", "read", f.Path)
	need("node.data", "write", f.Node.Data)
	if _, given := f.Given("audit.file"); given {
		need("audit.file", "write", filepath.Dir(f.Audit.File), f.Audit.File)
	}
	if socket := f.OperatorSocket(); socket != "" {
		need("operator.listen", "write", filepath.Dir(socket))
	}
	need("api.tls", "read", f.API.Cert, f.API.Key)
	need("browser.tls", "read", f.Browser.Cert, f.Browser.Key)
	need("--share-file", "read", append(u.Flag("share-file"), flags.Shares...)...)
	if lacking, _ := node.CheckFolder(f.Node.Data, f.Node.Name); lacking != nil {
		need("--join-token-file", "read", u.Flag("join-token-file")...)
	} else {
		need("node.data", "read", filepath.Join(f.Node.Data, "node.json"), filepath.Join(f.Node.Data, "node.key"))
	}
	for _, command := range append(u.Flag("share-command"), flags.ShareCommands...) {
		warn("--share-command", u.CheckCommand(ctx, command))
	}
	warn("api.listen", u.CheckPort(f.API.Listen))
	warn("browser.listen", u.CheckPort(f.Browser.Listen))
	warn("operator.listen", u.CheckPort(f.Operator.Listen))
	warn("cluster.listen", u.CheckPort(f.Cluster.Listen))
	return list, true
}

// withUnitAdvice gives the warnings of check-config as the hint of a node that has failed under systemd.
func withUnitAdvice(ctx context.Context, dialer *connect.Dialer, flags *Options, err error) error {
	if err == nil || !systemd.Listens() || os.Getenv("INVOCATION_ID") == "" {
		return err
	}
	file, unread := nodefile.Read(flags.Config)
	if unread != nil {
		file = &nodefile.File{Path: flags.Config}
	}
	list, found := unitWarnings(ctx, file, flags)
	if !found && errors.Is(err, syscall.EROFS) { // systemctl needs D-Bus, and the unit may have another name
		list = []nodefile.Fault{{Text: "If the disk is writable, the unit makes that folder read-only: " + systemd.Edit + "ReadWritePaths=FOLDER"}}
	}
	if len(list) == 0 {
		return err
	}
	return cli.WithHint(err, strings.TrimSpace(strings.Join(nodefile.Faults{List: list}.Lines(), ". ")+". "+failure.Hint(dialer, err, cli.ExitFailed)))
}
