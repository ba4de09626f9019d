package main

import (
	"errors"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
)

// notice tells the commands on this machine a running node's fingerprints. It writes them
// into the runtime folder for all users, and into known.json for the node's own user.
type notice struct {
	host *host
	path string

	mu   sync.Mutex
	told server
}

func (h *host) newNotice() *notice {
	// No other node that runs here has the same API address.
	name := noticePrefix + strings.NewReplacer(":", "-", "[", "", "]", "").Replace(h.file.API.Listen) + ".json"
	return &notice{host: h, path: filepath.Join(runtimeFolders()[0], name)}
}

// update writes the fingerprints if they have changed. Either place may be missing.
func (n *notice) update() {
	n.mu.Lock()
	defer n.mu.Unlock()
	f, own := n.host.file, server{n.host.node.Fingerprint(), n.host.node.ClusterFingerprint()}
	if own == n.told {
		return
	}
	n.told = own
	addrs := ownAddresses(f.Operator.Listen, f.Cluster.Advertise)
	mine, err := readKnown()
	if err == nil && len(addrs) > 0 {
		err = mine.remember(addrs[0], own.Node, own.Cluster)
	}
	if f.API.TLS == "internal" {
		addrs = append(addrs, ownAddresses(f.API.Listen, f.Cluster.Advertise)...) // api.advertise may be a load balancer
	}
	servers := map[string]server{}
	for _, addr := range addrs {
		servers[addr] = own
	}
	if err := errors.Join(err, writeServers(n.path, servers, 0o644)); err != nil {
		n.host.log.Debug("own fingerprint not noted everywhere", "error", err)
	}
}

// remove deletes what update has written. If this node did not get its ports, the file
// may be another node's.
func (n *notice) remove() {
	if n.told != (server{}) {
		_ = os.Remove(n.path) // there may be no runtime folder
	}
}

// ownAddresses lists how this machine reaches a listener, the usual way first. advertised is
// the node's cluster address. A unix socket needs no fingerprint, and has none.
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
