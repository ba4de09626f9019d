package daemon

import (
	"errors"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"

	"cloakroom/internal/ui/connect"
)

// fingerprintFile publishes a running node's fingerprints to the commands on this machine. It writes
// them into the runtime folder for all users, and into known.json for the node's own user.
type fingerprintFile struct {
	daemon *server
	path   string

	mu      sync.Mutex
	written connect.Identity
}

func (s *server) newFingerprintFile() *fingerprintFile {
	// The API address is unique among the nodes on this machine.
	name := connect.FingerprintsPrefix + strings.NewReplacer(":", "-", "[", "", "]", "").Replace(s.file.API.Listen) + ".json"
	return &fingerprintFile{daemon: s, path: filepath.Join(connect.RuntimeFolders()[0], name)}
}

// update writes the fingerprints if they have changed. Failures are only logged, because the runtime
// folder or the home folder may be missing.
func (n *fingerprintFile) update() {
	n.mu.Lock()
	defer n.mu.Unlock()
	f, own := n.daemon.file, connect.Identity{Node: n.daemon.node.Fingerprint(), Cluster: n.daemon.node.ClusterFingerprint()}
	if own == n.written {
		return
	}
	n.written = own
	addrs := ownAddresses(f.Operator.Listen, f.ClusterAddress())
	mine, err := connect.ReadKnown()
	if err == nil && len(addrs) > 0 {
		err = mine.Remember(addrs[0], own.Node, own.Cluster)
	}
	if f.API.TLS == "internal" {
		addrs = append(addrs, ownAddresses(f.API.Listen, f.ClusterAddress())...) // api.advertise may be a load balancer
	}
	servers := map[string]connect.Identity{}
	for _, addr := range addrs {
		servers[addr] = own
	}
	if err := errors.Join(err, connect.WriteKnown(n.path, servers, 0o644)); err != nil {
		n.daemon.log.Debug("own fingerprint not noted everywhere", "error", err)
	}
}

// remove deletes the file in the runtime folder, but only if update has written it. If this node
// could not open its ports, the file may belong to another node.
func (n *fingerprintFile) remove() {
	if n.written != (connect.Identity{}) {
		_ = os.Remove(n.path) // there may be no runtime folder
	}
}

// ownAddresses returns the addresses by which this machine reaches a listener, the most common first.
// advertised is the node's cluster address. It returns nil for a unix socket, which needs no fingerprint.
func ownAddresses(listen, advertised string) (addrs []string) {
	host, port, err := net.SplitHostPort(listen)
	if err != nil || connect.IsPlain(listen) {
		return nil
	}
	hosts := []string{host}
	switch {
	case host == "" || net.ParseIP(host).IsUnspecified():
		hosts = []string{"127.0.0.1", "localhost", "::1"}
	case host == "127.0.0.1" || host == "::1":
		hosts = append(hosts, "localhost")
	case host == "localhost":
		hosts = append(hosts, "127.0.0.1")
	}
	if name, _, err := net.SplitHostPort(advertised); err == nil && !connect.IsLoopback(listen) {
		hosts = append(hosts, name)
	}
	for _, host := range hosts {
		addrs = append(addrs, net.JoinHostPort(host, port))
	}
	return addrs
}
