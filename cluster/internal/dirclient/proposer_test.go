package dirclient

import (
	"testing"

	"cloakroom/cluster/directory"
)

func TestOldTokensCanEndOnAFullDisk(t *testing.T) {
	cmd := directory.Command{EndOldTokens: &directory.EndOldTokens{Name: "web", By: "access-1"}}
	if data, err := cmd.Append(nil); err != nil || !isUrgent(data) {
		t.Error("the command must wait for room", err)
	}
}
