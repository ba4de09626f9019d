package folder

import (
	"strings"
	"testing"
)

func TestShardLogsThatWereSetAsideCountAsTheNodesOwnFiles(t *testing.T) {
	log := "r-" + strings.Repeat("0", 32)
	for name, want := range map[string]bool{
		"shards/aside":                   true,
		"shards/aside/" + log:            true,
		"shards/aside/" + log + "/term":  true,
		"shards/aside/" + log + "/notes": false,
		"shards/aside/notes":             false,
		"directory/aside":                false,
	} {
		if got := ownPath(name); got != want {
			t.Errorf("%s: got %v, want %v", name, got, want)
		}
	}
}
