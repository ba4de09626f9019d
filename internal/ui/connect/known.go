package connect

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net"
	"os"
	"path/filepath"
	"sync"
	"syscall"

	"cloakroom/client"
	"cloakroom/internal/wholefile"
)

// KnownServers is the file known.json, with the fingerprints of earlier servers by address. It holds
// no secret. Only its owner may access it, because a changed entry could send a token to the wrong server.
type KnownServers struct {
	path  string              // "" if the user has no configuration folder
	local map[string]Identity // from localServers; used for addresses that the file lacks

	lookUp func(addr string) []string // nodeAddresses; tests replace it
	// onlyPinned refuses the other nodes behind a shared DNS name. It protects shares, because the disk of a
	// removed node holds both the encrypted keyring and a certificate for that name.
	onlyPinned bool

	mu      sync.Mutex
	servers map[string]Identity
}

// Identity holds the fingerprints seen at an address. Node pins the address to the node's key,
// which is the same in all its certificates. Cluster lets the client accept that cluster's other addresses.
type Identity struct {
	Node    string `json:"node,omitempty"`
	Cluster string `json:"cluster,omitempty"`
}

// serversFile is the format on disk.
type serversFile struct {
	Format  int                 `json:"format"` // 1
	Servers map[string]Identity `json:"servers"`
}

const maxFileSize = 1 << 20 // bytes

// ReadKnown reads known.json. A missing file counts as empty.
func ReadKnown() (*KnownServers, error) {
	k := &KnownServers{local: localServers(), lookUp: nodeAddresses, servers: map[string]Identity{}}
	folder, err := os.UserConfigDir()
	if err != nil {
		return k, nil // a system service may have no home folder
	}
	k.path = filepath.Join(folder, "cloakroom", "known.json")
	info, err := os.Stat(k.path)
	if errors.Is(err, fs.ErrPermission) { // systemd's ProtectHome hides the whole folder
		k.path = ""
	}
	if k.path == "" || errors.Is(err, fs.ErrNotExist) {
		return k, nil
	}
	if err != nil {
		return nil, fmt.Errorf("read known servers: %w", err)
	}
	if info.Size() > maxFileSize {
		return nil, fmt.Errorf("read known servers: %s is too large", k.path)
	}
	text, err := os.ReadFile(k.path)
	if err != nil {
		return nil, fmt.Errorf("read known servers: %w", err)
	}
	var file serversFile
	if err := json.Unmarshal(text, &file); err != nil || file.Format != 1 {
		return nil, fmt.Errorf("read known servers: %s is not what this program writes; move it away and give --fingerprint once more", k.path)
	}
	for addr, s := range file.Servers {
		k.servers[addr] = s
	}
	return k, nil
}

// Peer returns a function that verifies the server at addr, and saves its fingerprints. The server must
// match the given fingerprint. Without one, it must be the node seen there before. At a new address, it must
// be a node of this machine, or have a certificate for that address from a known cluster. If addr is a DNS
// name for several nodes, Peer accepts every node that has a certificate for it from the same cluster.
func (k *KnownServers) Peer(addr, given string) func(node, cluster string) error {
	several := false // addr is a DNS name for several nodes; remembered in case a later lookup fails
	return func(node, cluster string) error {
		k.mu.Lock()
		defer k.mu.Unlock()
		if now, err := ReadKnown(); err == nil { // the node may have started while this command waited
			k.local = now.local
			maps.Copy(now.servers, k.servers)
			k.servers = now.servers
		}
		met := Identity{node, cluster}
		before, there := k.servers[addr]
		switch {
		case given != "":
			if err := client.Pin(addr, given)(node, cluster); err != nil {
				return err
			}
		case there && node != before.Node && cluster != "" && cluster == before.Cluster && !k.onlyPinned && (several || k.lookUp(addr) != nil):
			several = true
			return nil
		case there:
			if node == "" || node != before.Node {
				return &client.FingerprintError{Host: addr, Node: node, Cluster: cluster, Want: before.Node}
			}
		case node != "" && node == k.local[addr].Node:
			return nil
		case cluster == "" || !k.hasCluster(cluster):
			return client.Pin(addr, "")(node, cluster)
		}
		if cluster == "" && node == before.Node { // the same node, but its certificate is expired or names another host
			met.Cluster = before.Cluster
		}
		if met == before {
			return nil
		}
		k.servers[addr] = met
		return k.save()
	}
}

func (k *KnownServers) hasCluster(fingerprint string) bool {
	for _, servers := range []map[string]Identity{k.servers, k.local} {
		for _, s := range servers {
			if s.Cluster == fingerprint {
				return true
			}
		}
	}
	return false
}

// Replaced reports whether a refused server has a new key, but a certificate for its address from
// the same cluster as before.
func (k *KnownServers) Replaced(e *client.FingerprintError) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return e.Cluster != "" && k.servers[e.Host] == Identity{e.Want, e.Cluster}
}

// Has reports whether anything is known of addr.
func (k *KnownServers) Has(addr string) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	_, there := k.servers[addr]
	return there || k.local[addr] != Identity{}
}

// HasHost reports whether a cluster is known for the host of addr, on any port.
func (k *KnownServers) HasHost(addr string) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	host, _, err := net.SplitHostPort(addr)
	for at, s := range k.servers {
		other, _, bad := net.SplitHostPort(at)
		if err == nil && bad == nil && other == host && s.Cluster != "" {
			return true
		}
	}
	return false
}

// Remember saves the fingerprints of a node that this user runs.
func (k *KnownServers) Remember(addr, node, cluster string) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	met := Identity{node, cluster}
	if node == "" || k.servers[addr] == met {
		return nil
	}
	k.servers[addr] = met
	return k.save()
}

// save writes known.json. It does nothing if the home folder is not writable, as in a container.
func (k *KnownServers) save() error {
	if k.path == "" {
		return nil
	}
	err := os.MkdirAll(filepath.Dir(k.path), 0o700)
	if errors.Is(err, fs.ErrPermission) || errors.Is(err, syscall.EROFS) {
		return nil
	}
	if err == nil {
		err = WriteKnown(k.path, k.servers, 0o600)
	}
	if err != nil {
		return fmt.Errorf("write known servers: %w", err)
	}
	return nil
}

// WriteKnown replaces a file atomically, so that nobody reads half of it.
func WriteKnown(path string, servers map[string]Identity, mode fs.FileMode) error {
	text, err := json.MarshalIndent(serversFile{1, servers}, "", "  ")
	if err != nil {
		return err
	}
	return wholefile.Replace(path, mode, append(text, '\n'))
}
