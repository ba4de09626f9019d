package cluster

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"testing"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/internal/replicas"
	"cloakroom/securemem"
)

// BenchmarkAMillionErasures measures the start-up time that the ledger adds: the directory loads it, and a shard that starts over
// copies its erasures.
func BenchmarkAMillionErasures(b *testing.B) {
	const erasures = 1_000_000
	memory, err := securemem.Open(securemem.Config{Lock: securemem.LockOff, Limit: 1 << 30})
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { memory.Close() })
	h := newTestClusterOver(b, nil, 1, 1, func(_ string, cfg *nodeConfig) { cfg.Settings.Level = 1 })
	n := h.node("n1")
	for from := 0; from < erasures; from += 250 {
		var rows directory.RecordErasures
		for i := from; i < from+250; i++ {
			token := sha256.Sum256(fmt.Append(nil, i))
			rows.Entries = append(rows.Entries, directory.Erasure{Subject: cloakroom.Token(token[:]), Generation: 1, Index: 1, At: 1e12})
		}
		h.order("n1", &directory.Command{RecordErasures: &rows})
	}
	ledger := n.groups.Dir.Member().DirState
	var image bytes.Buffer
	if _, err := ledger.Snapshot().WriteTo(&image); err != nil {
		b.Fatal(err)
	}
	b.Run("read", func(b *testing.B) {
		for b.Loop() {
			if err := directory.New().Restore(bytes.NewReader(image.Bytes())); err != nil {
				b.Fatal(err)
			}
		}
	})
	b.Run("apply", func(b *testing.B) {
		for b.Loop() {
			machine, err := StateMachine(StateConfig{Slab: memory.Arena().NewSlab("shard")})
			if err != nil {
				b.Fatal(err)
			}
			p := &replicas.Copy{SeedableMachine: machine.(replicas.SeedableMachine)}
			if err := n.replicas.ApplyErasures(p, 0, ledger); err != nil || p.Stats().Erased != erasures {
				b.Fatal(p.Stats().Erased, err)
			}
			p.Close()
		}
	})
}
