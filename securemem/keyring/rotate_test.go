package keyring

import (
	"crypto/rand"
	"errors"
	"testing"

	"cloakroom"
)

// twoNodes returns two copies of a new keyring, which draw different keys from now on.
func twoNodes(t *testing.T) (a, b *Keyring) {
	cfg := testConfig(t)
	cfg.Rand = rand.Reader
	a = newTestKeyring(t, cfg)
	b, err := Decode(cfg, encoded(t, a))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(b.Close)
	return a, b
}

func succeed(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

func wantActive(t *testing.T, k *Keyring, want cloakroom.Epoch) {
	t.Helper()
	records, _, _, err := k.Sealing(1)
	snapshots, _ := k.SnapshotRecipient()
	entry, failed := k.SealDirectory(nil, 0, 1, nil)
	if succeed(t, err, failed); records != want || snapshots != want || entry[2] != byte(want) {
		t.Fatalf("got the epochs %d, %d and %d, want %d", records, snapshots, entry[2], want)
	}
}

func TestAStagedEpochOpensButDoesNotSeal(t *testing.T) {
	a, b := twoNodes(t)
	first := a.Hash()
	succeed(t, a.Stage(), b.Stage()) // b's version is abandoned
	succeed(t, b.Adopt(encoded(t, a)))
	if b.Hash() != a.Hash() || b.Previous() != first {
		t.Fatal("the adopted version differs")
	}
	wantActive(t, a, 1)
	a.Switch()
	wantActive(t, a, 2)
	wantActive(t, b, 1)
	entry, err := a.SealDirectory(nil, 0, 1, []byte("x"))
	_, failed := b.OpenDirectory(nil, 0, 1, entry)
	succeed(t, err, failed)
	a.Unswitch()
	wantActive(t, a, 1)
}

func TestARetiredEpochOpensNothing(t *testing.T) {
	a, b := twoNodes(t)
	entry, err := a.SealDirectory(nil, 0, 1, []byte("x"))
	identity, failed := a.SnapshotIdentity(1)
	succeed(t, err, failed, a.Rotate())
	before := encoded(t, a)
	want, err := a.RetiredHash()
	succeed(t, err, b.Adopt(before), a.Retire(), b.Retire())
	if a.Hash() != want || b.Hash() != want || a.Adopt(before) == nil {
		t.Fatal("two nodes retire to different versions, or one goes back")
	}
	wantActive(t, b, 2)
	_, err = a.Opening(1, 7)
	succeed(t, err) // a request may still hold a record
	a.WipeRetired()
	_, record := a.Opening(1, 7)
	_, directory := a.OpenDirectory(nil, 0, 1, entry)
	_, snapshot := a.SnapshotIdentity(1)
	_, unwrap := identity.Unwrap(nil)
	for i, err := range []error{record, directory, snapshot, unwrap} {
		if !errors.Is(err, ErrRetiredKey) || errors.Is(err, cloakroom.ErrNoKey) {
			t.Errorf("use %d: got %v, want a retired key", i, err)
		}
	}
}

func TestMergeAddsTheEpochsOfAnOlderVersion(t *testing.T) {
	a, old := twoNodes(t)
	succeed(t, a.Rotate(), a.Retire(), a.Merge(old), a.Merge(old))
	if lowest, highest := a.Epochs(); lowest != 1 || highest != 2 || a.Version() != 4 {
		t.Errorf("got the epochs %d to %d in version %d, want 1 to 2 in 4", lowest, highest, a.Version())
	}
	foreign, _ := twoNodes(t)
	succeed(t, old.Stage())
	if a.Merge(old) == nil || a.Merge(foreign) == nil || foreign.Adopt(encoded(t, a)) == nil {
		t.Error("another epoch 2, or other permanent keys, were accepted")
	}
	wantActive(t, a, 2)
}
