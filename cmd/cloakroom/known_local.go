package main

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

// noticePrefix begins the name of a node's [notice], which has the format of known.json.
const noticePrefix = "fingerprints-"

// runtimeFolders lists where commands look for notices. A node writes into the first.
func runtimeFolders() []string {
	return append(filepath.SplitList(os.Getenv("RUNTIME_DIRECTORY")), "/run/cloakroom")
}

// localServers returns the nodes that run on this machine, by address.
func localServers() map[string]server {
	servers := map[string]server{}
	for _, folder := range slices.Backward(runtimeFolders()) {
		entries, _ := os.ReadDir(folder) // most machines run no node
		for _, entry := range entries {
			if strings.HasPrefix(entry.Name(), noticePrefix) {
				maps.Copy(servers, readNotice(filepath.Join(folder, entry.Name())))
			}
		}
	}
	return servers
}

// readNotice returns the servers in a notice. Tokens go to them, so it must come from root,
// from this user, or from the user to whom one of these has given the folder.
func readNotice(path string) map[string]server {
	in, err := os.OpenFile(path, os.O_RDONLY|osfile.NoFollow|syscall.O_NONBLOCK, 0)
	if err != nil {
		return nil
	}
	defer in.Close() //nolint:errcheck // it was read only
	info, err := in.Stat()
	if err != nil || !info.Mode().IsRegular() {
		return nil
	}
	author := ownerOf(info)
	if !onlyWrittenBy(info, 0, os.Geteuid()) && !(onlyWrittenBy(info, author) && givenTo(author, filepath.Dir(path), os.Lstat)) {
		return nil
	}
	var file knownFile
	if json.NewDecoder(io.LimitReader(in, maxKnown)).Decode(&file) != nil || file.Format != 1 {
		return nil
	}
	return file.Servers
}

// givenTo reports whether only uid can write in a folder, and only root or this user can
// have put the folder there.
func givenTo(uid int, folder string, lstat func(string) (fs.FileInfo, error)) bool {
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
	return info.Mode()&0o022 == 0 && slices.Contains(uids, ownerOf(info))
}

func ownerOf(info fs.FileInfo) int { return osfile.InodeOf(info).UID }

// localPeer returns the check for a node of this machine at a loopback address, nil if there
// is none. Its notice is newer than known.json, which is then neither read nor written.
func localPeer(addr string) func(node, cluster string) error {
	first, there := localServers()[addr]
	if !there || !isLoopback(addr) {
		return nil
	}
	return func(node, cluster string) error { // an empty node gets another key when it joins
		return client.Pin(addr, cmp.Or(localServers()[addr].Node, first.Node))(node, cluster)
	}
}
