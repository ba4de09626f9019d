package seal

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"log/slog"
	"os"
	"testing"
	"time"

	"cloakroom"
	"cloakroom/cluster"
	"cloakroom/cluster/cert"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/disk"
	"cloakroom/node/audit"
	"cloakroom/node/folder"
	"cloakroom/node/internal/self"
	"cloakroom/securemem"
	"cloakroom/securemem/keyring"
)

func TestTheSealFileAndItsSignedBytesKeepTheirFormat(t *testing.T) {
	data, err := os.ReadFile("testdata/seal-1.json")
	if err != nil {
		t.Fatal(err)
	}
	s, err := decode(data)
	if err != nil || !bytes.Equal(s.encode(), data) {
		t.Fatalf("got %s, %v", s.encode(), err)
	}
	want := "cloakroom/v1/seal\x00" + string(make([]byte, 16)) + "\x00\x00\x00\x00\x00\x00\x01\x02\x00\x00\x00\x00\x00\x00\x01\x01operator\x00n1"
	if got := s.signedBytes(directory.ID{}); string(got) != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func FuzzDecode(f *testing.F) {
	f.Fuzz(func(t *testing.T, data []byte) {
		if s, err := decode(data); err == nil && s.Order != nil && s.signedBy(directory.ID{}, data) {
			t.Error("an order without a certificate is valid")
		}
	})
}

func TestOnlyASignedNewerOrderSeals(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	memory, err := securemem.Open(securemem.Config{Lock: securemem.LockOff, Limit: 1 << 20})
	must(err)
	defer memory.Close()
	id := directory.ID{1}
	var rings [2]*keyring.Keyring
	for i := range rings {
		rings[i], err = keyring.New(keyring.Config{Memory: memory, Cluster: id, NextSealingNumber: func() (cloakroom.SealingNumber, error) { return 1, nil }})
		must(err)
		defer rings[i].Close()
	}
	root, err := cert.NewRoot(rings[0].CA(), id, time.Now(), time.Now().Add(time.Hour), rand.Reader)
	must(err)
	n := &self.Node{Name: "n1", ClusterID: id, Logger: slog.New(slog.DiscardHandler), Random: rand.Reader, Now: func() time.Time { return time.UnixMilli(1000) }}
	n.Folder, err = folder.Create(disk.OS(), t.TempDir(), folder.Node{Name: "n1", CA: root})
	must(err)
	defer n.Folder.Close()
	n.Audit, err = audit.New(audit.Config{})
	must(err)
	defer n.Audit.Close()
	stops := 0
	cfg := SealerConfig{Node: n, Stop: func(context.Context) { stops++ }}
	s := NewSealer(cfg)
	show := func(ring *keyring.Keyring, signed, shown uint64) error {
		o := state{Epoch: signed, Order: &order{By: "operator", Node: "n2"}}
		must(o.sign(id, ring))
		o.Epoch = shown
		_, err := s.Serve(t.Context(), cluster.Peer{}, o.encode())
		return err
	}
	must(s.Lift(0, true))
	s = NewSealer(cfg) // the epoch of the unseal outlasts a restart
	must(show(rings[0], 1000, 1000))
	if a, b := show(rings[1], 1001, 1001), show(rings[0], 1000, 1001); !errors.Is(a, cloakroom.ErrDenied) || !errors.Is(b, cloakroom.ErrDenied) || stops > 0 {
		t.Fatalf("another key: %v; a changed epoch: %v; %d stops", a, b, stops)
	}
	must(show(rings[0], 1001, 1001))
	must(show(rings[0], 1002, 1002))
	if err := s.Lift(0, true); stops != 1 || !errors.Is(err, ErrOrdered) {
		t.Fatalf("%d stops, and an unseal before the restart: %v", stops, err)
	}
	s.save()
	s = NewSealer(cfg)
	if err := s.Lift(1001, false); !errors.Is(err, ErrOrdered) {
		t.Errorf("keys from before the order: %v", err)
	}
	must(s.Lift(1002, false))
}
