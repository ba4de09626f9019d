package keyring

import (
	"strings"
	"testing"
)

func TestTheDataKeyCanBeRotated65534Times(t *testing.T) {
	k := newTestKeyring(t, testConfig(t))
	const rotations = 65_534
	skipAhead := func(old *ring) (*ring, error) { // to the epoch before the last rotation; the first epoch is 1
		r := old.next()
		return r, r.addEpoch(k.cfg, rotations)
	}
	if err := k.change("skip epochs", skipAhead); err != nil {
		t.Fatal(err)
	}
	if err := k.Rotate(); err != nil {
		t.Fatalf("the last rotation: %v", err)
	}
	if epoch, _, _, err := k.Sealing(1); err != nil || epoch != rotations+1 {
		t.Errorf("got epoch %d, %v; want %d", epoch, err, rotations+1)
	}
	if err := k.Rotate(); err == nil || !strings.Contains(err.Error(), "all epochs are used up") {
		t.Errorf("one more rotation: got %v", err)
	}
}
