package upcmd

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"

	"cloakroom"
	"cloakroom/cmd/internal/daemon"
	"cloakroom/internal/nodefile"
	"cloakroom/internal/ui/cli"
	"cloakroom/internal/ui/connect"
	"cloakroom/internal/wholefile"
)

const configTemplate = `# This node was set up by "cloakroom up". docs/reference/configuration.md describes every key.
node:     { name: %q, data: %s }
api:      { listen: %q%s }
operator: { listen: "127.0.0.1:%d" }
cluster:  { listen: "127.0.0.1:%d" }
memory:   { lock: %s }
log:      { level: warn }
`

// newUpConfig returns the configuration file of a node whose API is at listen. The API uses TLS unless
// it is on loopback. The operator and cluster ports are the next two ports, on loopback.
func newUpConfig(name, listen, memoryLock string) ([]byte, error) {
	host, digits, err := net.SplitHostPort(listen)
	port, bad := strconv.ParseUint(digits, 10, 16)
	if err != nil || bad != nil || port < 1 || port > 65533 {
		return nil, errors.New("--listen: want HOST:PORT with a port from 1 to 65533, such as 127.0.0.1:8200")
	}
	if !slices.Contains([]string{"auto", "required", "off"}, memoryLock) {
		return nil, errors.New("--memory-lock: want auto, required or off")
	}
	if !cloakroom.ValidName(name) {
		return nil, errors.New("--name: want 1 to 64 lower-case letters, digits, '_', '-' and '.', a letter first")
	}
	tls := ""
	if host != "localhost" && !net.ParseIP(host).IsLoopback() {
		tls = ", tls: internal"
	}
	return fmt.Appendf(nil, configTemplate, name, dataDir, listen, tls, port+1, port+2, memoryLock), nil
}

// nodeName returns the name of a new node. A node that joins is named after its host.
func (f upFlags) nodeName() string {
	if f.name != "" || f.joinToken == "" || f.advertise == "" {
		return cmp.Or(f.name, "n1")
	}
	if label, _, _ := strings.Cut(f.advertise, "."); cloakroom.ValidName(label) {
		return label
	}
	return "n-" + strings.NewReplacer(".", "-", ":", "-").Replace(f.advertise)
}

// withAddresses returns the text of the configuration file at path, with --advertise and --api-name applied.
func (f upFlags) withAddresses(path string, text []byte) ([]byte, error) {
	file, err := nodefile.Parse(path, text)
	if err != nil {
		return nil, err
	}
	if f.name != "" && f.name != file.Node.Name {
		return nil, fmt.Errorf("--name: this node is called %s, and cannot be renamed", file.Node.Name)
	}
	values := map[string]string{}
	if host, _, _ := net.SplitHostPort(file.Cluster.Advertise); f.advertise != "" && f.advertise != host {
		values = f.openPorts(file)
	}
	if len(f.apiNames) > 0 && !slices.Equal(f.apiNames, file.API.Names) {
		values["api.names"] = strings.Join(f.apiNames, " ")
	}
	if len(values) == 0 {
		return text, nil
	}
	if !file.TLSFiles() {
		values["api.tls"] = "internal"
	}
	return editConfig(text, values)
}

// openPorts returns the keys that open a node to other machines. Its listeners keep their ports. They move to the
// host of --listen, or else from loopback to all interfaces.
func (f upFlags) openPorts(file *nodefile.File) map[string]string {
	host, _, _ := net.SplitHostPort(f.listen)
	at := func(host, listen string) string {
		_, port, _ := net.SplitHostPort(listen)
		return net.JoinHostPort(host, port)
	}
	values := map[string]string{"cluster.advertise": at(f.advertise, file.ClusterAddress())}
	for key, listen := range map[string]string{"api.listen": cmp.Or(f.listen, file.API.Listen), "operator.listen": file.Operator.Listen, "cluster.listen": file.Cluster.Listen} {
		if connect.IsLoopback(listen) || f.listen != "" && !connect.IsPlain(listen) {
			values[key] = at(cmp.Or(host, "0.0.0.0"), listen)
		}
	}
	return values
}

// warnOfOpenPorts says that --advertise has opened the ports on all interfaces, if its loopback address suggests otherwise.
func (f upFlags) warnOfOpenPorts(env *cli.Env, file *nodefile.File) {
	advertisesLoopback := connect.IsLoopback(net.JoinHostPort(f.advertise, "0"))
	listensEverywhere := connect.LocalAddress(file.Cluster.Listen) != file.Cluster.Listen
	if advertisesLoopback && listensEverywhere && f.listen == "" {
		fmt.Fprintf(env.Err, "Warning: --advertise opens the node's three ports on all interfaces, although %s is a loopback address. "+
			"To close them to other machines, put that address into each `listen` in %s, and restart.\n", f.advertise, file.Path)
	}
}

// saveAddresses applies --advertise and --api-name to the file of an existing node. It saves nothing that the
// node cannot start with.
func (f upFlags) saveAddresses(env *cli.Env, path string) error {
	before, err := nodefile.ReadText(path)
	if err != nil {
		return err
	}
	text, err := f.withAddresses(path, before)
	if err != nil {
		return cli.UsageError(err)
	}
	if bytes.Equal(text, before) {
		return nil
	}
	file, err := tryConfig(path, text)
	if err != nil {
		return err
	}
	old, err := nodefile.Parse(path, before)
	if err != nil {
		return err
	}
	hosts := file.CertificateHosts()
	if dropped := slices.DeleteFunc(old.API.Names, func(name string) bool { return slices.Contains(hosts, name) }); len(dropped) > 0 {
		fmt.Fprintf(env.Err, "Warning: --api-name removes %s from api.names, so calls to that address may fail. To keep it, restart with --api-name %s\n",
			strings.Join(dropped, " and "), cli.ShellQuote(strings.Join(slices.Concat(dropped, f.apiNames), ",")))
	}
	return wholefile.Replace(path, 0o600, text)
}

// tryConfig parses a configuration and tries its ports, so that no address is saved that is in use.
func tryConfig(path string, text []byte) (*nodefile.File, error) {
	file, err := nodefile.Parse(path, text)
	if err != nil {
		return nil, cli.UsageError(err)
	}
	if err := daemon.CheckPorts(file); err != nil {
		return nil, fmt.Errorf("%w (up takes three ports in a row: name another first one with --listen)", errors.Unwrap(err))
	}
	return file, nil
}
