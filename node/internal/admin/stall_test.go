package admin

import (
	"strings"
	"testing"
)

func TestAChangedAddressWarningHasItsAdviceOnlyInTheAction(t *testing.T) {
	const fact = "this node is registered at a:1 and runs at b:1"
	got := keptOut(fact+". Put cluster.advertise back, or run this at a node that has the keys (unseal one if none has): cloakroom nodes set-address n2=b:1", "n2")
	if got.Text != fact || !strings.Contains(got.Action, "`cloakroom nodes set-address n2=b:1` at a node that has the keys") {
		t.Errorf("got %q and %q", got.Text, got.Action)
	}
}

func TestALongStartShowsHowMuchItHasLoaded(t *testing.T) {
	for bytes, want := range map[int64]string{
		255 << 20:  "",
		256 << 20:  ", and has loaded over 256 MiB of records",
		1279 << 20: ", and has loaded over 1024 MiB of records",
	} {
		if got := loadedText(bytes); got != want {
			t.Errorf("%d MiB: got %q", bytes>>20, got)
		}
	}
}
