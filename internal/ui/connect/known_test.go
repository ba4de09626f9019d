package connect

import (
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"testing/fstest"
)

func TestAFingerprintFileThatOthersCanWriteIsIgnored(t *testing.T) {
	folder := t.TempDir()
	t.Setenv("RUNTIME_DIRECTORY", folder)
	t.Setenv("XDG_CONFIG_HOME", t.TempDir())
	const own, far = "127.0.0.1:1", "n9.example.org:1"
	path, servers := filepath.Join(folder, FingerprintsPrefix+"1"), map[string]Identity{own: {"n1", "c"}, far: {"n1", "c"}}
	for _, mode := range []fs.FileMode{0o666, 0o664, 0o644} {
		must(t, WriteKnown(path, servers, mode))
		if trusted := LocalPeer(own) != nil; trusted != (mode == 0o644) {
			t.Fatalf("mode %o: trusted is %v", mode, trusted)
		}
	}
	if LocalPeer(own)("n2", "c") == nil {
		t.Error("another node passes at this node's address")
	}
	k, err := ReadKnown()
	must(t, err)
	must(t, k.Peer("n2.example.org:1", "")("n2", "c"))
	must(t, k.Remember(far, "n9", "d"))
	if LocalPeer(far) != nil || k.Peer(far, "")("n1", "c") == nil {
		t.Error("a notice overrides what is known of another machine")
	}
}

func TestARuntimeFolderIsTrustedOnlyIfNoOtherUserCanWriteItsPath(t *testing.T) {
	uid := os.Geteuid() + 1
	folder := func(uid int, mode fs.FileMode) *fstest.MapFile {
		return &fstest.MapFile{Mode: fs.ModeDir | mode, Sys: &syscall.Stat_t{Uid: uint32(uid)}}
	}
	tree := fstest.MapFS{
		"r": folder(0, 0o755), "r/run": folder(0, 0o755), "r/run/own": folder(uid, 0o755),
		"r/run/open": folder(uid, 0o775), "r/run/other": folder(uid+1, 0o755), "r/run/other/own": folder(uid, 0o755),
		"r/tmp": folder(0, fs.ModeSticky|0o777), "r/tmp/own": folder(uid, 0o755),
	}
	lstat := func(path string) (fs.FileInfo, error) { return tree.Lstat(filepath.Join("r", path)) }
	for name := range tree {
		if got := isTrustedFolder(uid, name[1:], lstat); got != (name == "r/run/own") {
			t.Errorf("%s: got %v", name[1:], got)
		}
	}
}

// `health --wait` may start before the node runs, or while an empty node presents a temporary key.
func TestAWaitingCommandRereadsTheFingerprintFile(t *testing.T) {
	folder := t.TempDir()
	t.Setenv("RUNTIME_DIRECTORY", folder)
	t.Setenv("XDG_CONFIG_HOME", t.TempDir())
	const own = "127.0.0.1:1"
	k, err := ReadKnown()
	must(t, err)
	checks := []func(node, cluster string) error{k.Peer(own, "")}
	for _, key := range []string{"temporary", "lasting"} {
		must(t, WriteKnown(filepath.Join(folder, FingerprintsPrefix+"1"), map[string]Identity{own: {Node: key}}, 0o644))
		checks = append(checks, LocalPeer(own))
		for i, check := range checks {
			if check(key, "") != nil || check("other", "") == nil {
				t.Errorf("check %d does not accept exactly the %s key", i, key)
			}
		}
	}
}

// A known address is pinned to its node. A known cluster is accepted only at addresses that it has
// certified; otherwise the client passes "" as the cluster.
func TestKnownServersPinAnAddressToItsNodeAndTrustCertifiedPeers(t *testing.T) {
	t.Setenv("XDG_CONFIG_HOME", t.TempDir())
	const at, other = "n1.example.org:8201", "n2.example.org:8201"
	servers, err := ReadKnown()
	if err != nil {
		t.Fatal(err)
	}
	for i, step := range []struct {
		addr, given, node, cluster string
		good                       bool
	}{
		{at, "", "n1", "c", false},    // nobody is known
		{at, "n1", "n1", "c", true},   // given once
		{at, "", "n1", "c", true},     // and known from then on
		{at, "", "n1", "", true},      // also while its certificate is expired
		{at, "n1", "n1", "", true},    // or given once more
		{at, "", "n2", "c", false},    // another node of the cluster at the pinned address
		{at, "c", "n2", "", false},    // one that is not certified for this address
		{other, "", "n2", "", false},  // likewise at an address that is not known yet
		{other, "", "n2", "d", false}, // of another cluster
		{other, "", "n2", "c", true},  // certified for it
		{other, "", "n1", "c", false}, // the address is now pinned to n2's key
		{at, "n1b", "n1b", "c", true}, // a rebuilt node whose fingerprint is given
		{at, "", "n1", "c", false},    // the replaced node
	} {
		servers.lookUp = func(string) []string { return nil }
		if err := servers.Peer(step.addr, step.given)(step.node, step.cluster); (err == nil) != step.good {
			t.Errorf("step %d: %v", i, err)
		}
		if servers, err = ReadKnown(); err != nil {
			t.Fatal(err)
		}
	}
}

func TestANameForSeveralNodesIsPinnedToTheirCluster(t *testing.T) {
	t.Setenv("XDG_CONFIG_HOME", t.TempDir())
	const name = "cloakroom.test:8201"
	servers, err := ReadKnown()
	must(t, err)
	servers.lookUp = func(string) []string { return []string{"127.0.0.2", "127.0.0.3"} }
	must(t, servers.Remember("other.test:8201", "m1", "d"))
	for i, step := range []struct {
		given, node, cluster string
		share, good          bool
	}{
		{"n1", "n1", "c", false, true},
		{"", "n4", "c", false, true},
		{"", "n4", "", false, false},    // not certified for the name
		{"", "m1", "d", false, false},   // of another known cluster
		{"n1", "n4", "c", false, false}, // not the node that was asked for
		{"", "n4", "c", true, false},
		{"", "n1", "c", true, true},
		{"n4", "n4", "c", true, true},
	} {
		servers.onlyPinned = step.share
		if err := servers.Peer(name, step.given)(step.node, step.cluster); (err == nil) != step.good {
			t.Errorf("step %d: %v", i, err)
		}
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// Without a runtime folder, a node notes its fingerprint only in known.json.
func TestAWaitingCommandRereadsKnownServers(t *testing.T) {
	t.Setenv("XDG_CONFIG_HOME", t.TempDir())
	const own = "127.0.0.1:1"
	command, err := ReadKnown()
	must(t, err)
	node, err := ReadKnown()
	must(t, err)
	must(t, node.Remember(own, "n1", "c"))
	if command.Peer(own, "")("n2", "c") == nil {
		t.Error("another node passes at this node's address")
	}
	must(t, command.Peer(own, "")("n1", "c"))
}
