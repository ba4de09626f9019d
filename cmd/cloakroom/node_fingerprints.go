package main

import (
	"errors"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
)

// fingerprintFile publishes a running node's fingerprints to the commands on this machine. It writes
// them into the runtime folder for all users, and into known.json for the node's own user.
type fingerprintFile struct {
	daemon *daemon
	path   string

	mu      sync.Mutex
	written serverIdentity
}

func (h *daemon) newFingerprintFile() *fingerprintFile {
	// The API address is unique among the nodes on this machine.
	name := fingerprintFilePrefix + strings.NewReplacer(":", "-", "[", "", "]", "").Replace(h.file.API.Listen) + ".json"
	return &fingerprintFile{daemon: h, path: filepath.Join(runtimeFolders()[0], name)}
}

// update writes the fingerprints if they have changed. Failures are only logged, because the runtime
// folder or the home folder may be missing.
func (n *fingerprintFile) update() {
	n.mu.Lock()
	defer n.mu.Unlock()
	f, own := n.daemon.file, serverIdentity{n.daemon.node.Fingerprint(), n.daemon.node.ClusterFingerprint()}
	if own == n.written {
		return
	}
	n.written = own
	addrs := ownAddresses(f.Operator.Listen, f.Cluster.Advertise)
	mine, err := readKnown()
	if err == nil && len(addrs) > 0 {
		err = mine.remember(addrs[0], own.Node, own.Cluster)
	}
	if f.API.TLS == "internal" {
		addrs = append(addrs, ownAddresses(f.API.Listen, f.Cluster.Advertise)...) // api.advertise may be a load balancer
	}
	servers := map[string]serverIdentity{}
	for _, addr := range addrs {
		servers[addr] = own
	}
	if err := errors.Join(err, writeServers(n.path, servers, 0o644)); err != nil {
		n.daemon.log.Debug("own fingerprint not noted everywhere", "error", err)
	}
}

// remove deletes the file in the runtime folder, but only if update has written it. If this node
// could not open its ports, the file may belong to another node.
func (n *fingerprintFile) remove() {
	if n.written != (serverIdentity{}) {
		_ = os.Remove(n.path) // there may be no runtime folder
	}
}

// ownAddresses returns the addresses by which this machine reaches a listener, the most common first.
// advertised is the node's cluster address. It returns nil for a unix socket, which needs no fingerprint.
func ownAddresses(listen, advertised string) (addrs []string) {
	host, port, err := net.SplitHostPort(listen)
	if err != nil || isPlain(listen) {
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
	if name, _, err := net.SplitHostPort(advertised); err == nil && !isLoopback(listen) {
		hosts = append(hosts, name)
	}
	for _, host := range hosts {
		addrs = append(addrs, net.JoinHostPort(host, port))
	}
	return addrs
}
