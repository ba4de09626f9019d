package local

import (
	"bytes"
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"time"

	"cloakroom/cluster/directory"
	"cloakroom/cluster/disk"
)

// lastMember returns a node whose cluster has had two other members, and whose list of former members is at path.
func lastMember(path string) *Node {
	lo := &Node{Name: "n1", Incarnation: "a", Logger: slog.New(slog.DiscardHandler), Views: newViews(0),
		Config: Config{Disk: &Disk{FS: disk.OS(), Former: path}, Uptime: func() time.Duration { return time.Hour }}}
	lo.loadExpiredMembers()
	lo.Views.Publish(&directory.View{Epoch: 50, Nodes: []directory.NodeInfo{
		{Name: "n1", State: directory.Member, Incarnation: "a"},
		{Name: "n2", State: directory.Removed, Removed: 41, Last: "0123456789abcdef0123456789abcdef"},
		{Name: "n3", State: directory.Pending, Last: "fedcba9876543210fedcba9876543210"},
	}}, 0)
	return lo
}

// Release 0.6.0 wrote the golden file.
func TestTheFormatOfFormerMembers(t *testing.T) {
	const golden = "testdata/former-1.golden"
	want, err := os.ReadFile(golden)
	if err != nil {
		t.Fatal(err)
	}
	if !lastMember(golden).OnlyMember() {
		t.Error("the node waits for members that the file lists")
	}
	path := filepath.Join(t.TempDir(), "former")
	lo := lastMember(path)
	if lo.OnlyMember() {
		t.Error("without the file, the node does not wait for former members")
	}
	lo.SaveExpiredMembers()
	if got, err := os.ReadFile(path); err != nil || !bytes.Equal(got, want) {
		t.Errorf("got %q, %v, want %q", got, err, want)
	}
}
