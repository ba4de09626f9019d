package node_test

import (
	"bytes"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"filippo.io/age"

	"cloakroom"
	"cloakroom/node"
	"cloakroom/node/record"
	"cloakroom/securemem"
	"cloakroom/securemem/keyring"
)

// oldKeys is a copy of a keyring with one epoch, as somebody has who took it before a rotation.
type oldKeys struct {
	t       *testing.T
	ring    *keyring.Keyring
	codec   *record.Codec
	epoch   cloakroom.Epoch
	scratch [128 << 10]byte
}

func must[T any](t *testing.T) func(T, error) T {
	return func(value T, err error) T {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return value
	}
}

// copyKeys returns a copy of a node's keyring, which ends with the test.
func copyKeys(t *testing.T, n *node.Node) *oldKeys {
	memory, cluster := must[*securemem.Memory](t)(securemem.Open(unlockedMemory(4<<20))), n.DirectoryView().ClusterID
	blob := must[*securemem.Secret](t)(n.Keyring().Encode())
	defer blob.Destroy()
	k := &oldKeys{t: t}
	cfg := keyring.Config{Memory: memory, Cluster: cluster, NextSealingNumber: func() (cloakroom.SealingNumber, error) { return 0, cloakroom.ErrDenied }}
	blob.Use(func(b []byte) {
		k.ring = must[*keyring.Keyring](t)(keyring.Decode(cfg, b))
	})
	k.codec = must[*record.Codec](t)(record.New(record.Config{Keyring: k.ring, Memory: memory, Cluster: cluster}))
	k.epoch, _ = k.ring.Epochs()
	t.Cleanup(func() { k.codec.Close(); k.ring.Close(); _ = memory.Close() })
	return k
}

// search tries the keys at every offset of every file of a folder. It trusts no file name and
// no framing. It returns the kinds of things that they decrypt, each with one of its files. If kinds are
// given, it looks only for those.
func (k *oldKeys) search(folder string, only ...string) map[string]string {
	found := map[string]string{}
	err := filepath.WalkDir(folder, func(path string, d fs.DirEntry, err error) error {
		if err != nil || !d.Type().IsRegular() {
			return nil // the node has just removed it
		}
		data, _ := os.ReadFile(path)
		try := func(kind, begins string, opens func([]byte) bool) {
			for at := 0; found[kind] == "" && (only == nil || slices.Contains(only, kind)); at++ {
				next := bytes.Index(data[at:], []byte(begins))
				if next < 0 {
					return
				}
				at += next
				rest := data[at:]
				if end := bytes.Index(rest[min(len(rest), 64):], []byte(begins)); end >= 0 {
					rest = rest[:64+end] // the next one begins there
				}
				if opens(rest) {
					found[kind] = path
				}
			}
		}
		entry := string([]byte{1, 0, byte(k.epoch)}) // format and epoch
		try("records", entry, k.opensBatch)
		try("directory entries", entry, k.opensEntry)
		try("snapshots", "age-encryption.org/v1\n", k.opensSnapshot)
		return nil
	})
	if err != nil {
		k.t.Fatal(err)
	}
	return found
}

func (k *oldKeys) opensBatch(b []byte) bool {
	const overhead = 7 + 12 + 16
	for size := overhead + 256; size <= min(len(b), 128<<10); size += 64 { // it refuses most lengths at once
		for i := range uint32(2 * 4) {
			if _, err := k.codec.OpenBatch(k.scratch[:0], 1+i%2, i/2, b[:size]); err == nil {
				return true
			}
		}
	}
	return false
}

func (k *oldKeys) opensEntry(b []byte) bool {
	const overhead = 3 + 24 + 16
	for size := overhead + 256; size <= min(len(b), 8<<10); size += 256 {
		for generation := range uint32(3) {
			if _, err := k.ring.OpenDirectory(nil, 0, generation, b[:size]); err == nil {
				return true
			}
		}
	}
	return false
}

func (k *oldKeys) opensSnapshot(b []byte) bool {
	_, err := age.Decrypt(bytes.NewReader(b), must[age.Identity](k.t)(k.ring.SnapshotIdentity(k.epoch)))
	return err == nil
}

// wantFound fails unless the search finds these kinds in a folder.
func (k *oldKeys) wantFound(folder string, kinds ...string) {
	k.t.Helper()
	found := k.search(folder, kinds...)
	for _, kind := range kinds {
		if found[kind] == "" {
			k.t.Fatalf("the search finds no %s in %s, only %v", kind, folder, found)
		}
	}
}

// wantNothing fails if the keys decrypt anything in a node's folder, or one of its current records.
func (k *oldKeys) wantNothing(folder string, n *node.Node) {
	k.t.Helper()
	for kind, path := range k.search(folder) {
		k.t.Errorf("a retired key opens %s in %s", kind, path)
	}
	if left := n.RecordsBelow(k.epoch + 1); left > 0 {
		k.t.Errorf("%d records have the retired epoch", left)
	}
	file := must[[]byte](k.t)(os.ReadFile(filepath.Join(folder, "keyring.age")))
	if lowest, _ := n.Keyring().Epochs(); lowest == k.epoch || must[keyring.FileHeader](k.t)(keyring.ReadFileHeader(file)).Version < 3 {
		k.t.Errorf("the keyring of %s still has the retired key", folder)
	}
}
