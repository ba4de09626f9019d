package clustercmd

import (
	"strings"
	"testing"

	"cloakroom/client"
)

func TestJobAdviceListsOnceEachBackupFolderThatNoNodeSavesTo(t *testing.T) {
	nodes := []client.Node{{}, {Machine: &client.Machine{BackupTo: "/of-up/"}}}
	folders := []client.BackupStore{{Name: "/of-up/"}, {Name: "/nightly/"}, {Name: "/nightly/"}}
	got := strings.Join(jobAdvice(nodes, folders), "\n")
	if strings.Count(got, "/nightly/") != 1 || strings.Contains(got, "/of-up/") {
		t.Errorf("got %q, want only /nightly/", got)
	}
}

func TestMachineAdviceMentionsAConfiguredShareCommand(t *testing.T) {
	got := machineAdvice(&client.Machine{ShareCommands: 1})
	if len(got) != 1 || !strings.Contains(got[0], "--share-command") {
		t.Errorf("got %q, want advice on --share-command", got)
	}
}
