package rotation

import (
	"strings"
	"testing"

	"cloakroom/cluster/directory"
)

func TestARotationAsksForNoBackupAtARemovedLoader(t *testing.T) {
	view := &directory.View{
		Nodes:        []directory.NodeInfo{{Name: "n1", State: directory.Removed}},
		Loader:       &directory.Loader{Node: "n1", Folder: "/backups", Backup: &directory.Backup{Began: 1}},
		BackupStores: []directory.BackupStore{{Name: "/backups"}},
	}
	view.Keys.Phase = directory.Forget
	view.Keys.Step = 2
	if got := awaitedBackup(view); strings.Contains(got, "n1") || !strings.Contains(got, "another node takes over") {
		t.Errorf("got %q, want advice for the members", got)
	}
}
