package connect

import (
	"cmp"
	"encoding/json"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"cloakroom/client"
	"cloakroom/internal/osfile"
)

// FingerprintsPrefix begins the name of a node's fingerprint file, which has the format of
// known.json. Package daemon writes it.
const FingerprintsPrefix = "fingerprints-"

// RuntimeFolders returns the folders that may hold fingerprint files. A node writes into the first.
func RuntimeFolders() []string {
	return append(filepath.SplitList(os.Getenv("RUNTIME_DIRECTORY")), "/run/cloakroom")
}

// localServers returns the nodes that run on this machine, by address.
func localServers() map[string]Identity {
	servers := map[string]Identity{}
	for _, folder := range slices.Backward(RuntimeFolders()) {
		entries, _ := os.ReadDir(folder) // most machines run no node
		for _, entry := range entries {
			if strings.HasPrefix(entry.Name(), FingerprintsPrefix) {
				maps.Copy(servers, readFingerprintFile(filepath.Join(folder, entry.Name())))
			}
		}
	}
	return servers
}

// readFingerprintFile returns the servers in a fingerprint file, or nil if it is untrusted. Tokens are
// sent to these servers, so only root, this user, or the folder's owner may have written the file.
// The folder's owner counts only if [isTrustedFolder] accepts the folder.
func readFingerprintFile(path string) map[string]Identity {
	in, err := os.OpenFile(path, os.O_RDONLY|osfile.NoFollow|syscall.O_NONBLOCK, 0)
	if err != nil {
		return nil
	}
	defer in.Close()
	info, err := in.Stat()
	if err != nil || !info.Mode().IsRegular() {
		return nil
	}
	author := osfile.InodeOf(info).UID
	if !onlyWrittenBy(info, 0, os.Geteuid()) && !(onlyWrittenBy(info, author) && isTrustedFolder(author, filepath.Dir(path), os.Lstat)) {
		return nil
	}
	var file serversFile
	if json.NewDecoder(io.LimitReader(in, maxFileSize)).Decode(&file) != nil || file.Format != 1 {
		return nil
	}
	return file.Servers
}

// isTrustedFolder reports whether only uid can write in folder, and only root or this user can write
// in any folder above it.
func isTrustedFolder(uid int, folder string, lstat func(string) (fs.FileInfo, error)) bool {
	for owners := []int{uid}; filepath.IsAbs(folder); owners = []int{0, os.Geteuid()} {
		info, err := lstat(folder)
		if err != nil || !info.IsDir() || !onlyWrittenBy(info, owners...) {
			return false
		}
		if folder == "/" {
			return true
		}
		folder = filepath.Dir(folder)
	}
	return false
}

func onlyWrittenBy(info fs.FileInfo, uids ...int) bool {
	return info.Mode()&0o022 == 0 && slices.Contains(uids, osfile.InodeOf(info).UID)
}

// LocalPeer returns a function that verifies the local node at a loopback address, or nil if no node
// runs there. The node's fingerprint file is newer than known.json, which is neither read nor written.
func LocalPeer(addr string) func(node, cluster string) error {
	first, there := localServers()[addr]
	if !there || !IsLoopback(addr) {
		return nil
	}
	return func(node, cluster string) error { // read again: an empty node gets a new key when it joins
		return client.Pin(addr, cmp.Or(localServers()[addr].Node, first.Node))(node, cluster)
	}
}
