package cluster

import (
	"bytes"
	"context"
	"log/slog"
	"math/rand/v2"
	"os"
	"path"
	"strings"
	"sync"
	"testing"
	"time"
)

// journal is what a node logs.
type journal struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (j *journal) Write(p []byte) (int, error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.text.Write(p)
}

func (j *journal) String() string {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.text.String()
}

// A byte of a shard's log or snapshot is flipped while the only node is down. Either the node detects it and logs the file's name, or
// the byte makes no difference. No read returns a wrong value. FLIPS=all tries every byte that holds data.
func TestNothingIsServedFromAFlippedByte(t *testing.T) {
	seed := rand.Uint64()
	t.Logf("seed %d", seed)
	rng := rand.New(rand.NewPCG(seed, 1))
	inBubble(t, func(t *testing.T) {
		c, h := inMemoryFirst(t, 1, 1)
		said := map[uint64]string{1: "in the snapshot", 2: "in the log"}
		for serial := range uint64(2) {
			if err := h.node("n1").depositWithRetry(t.Context(), 0, serial+1, said[serial+1]); err != nil {
				t.Fatal(err)
			}
			if serial == 0 {
				h.continuous()
				h.awaitDurable()
			}
		}
		h.kill("n1")
		sound, boot, seen := c.disks["n1"].Image(), c.boots["n1"], c.seen["n1"]
		kinds, found := map[string]int{}, 0
		for _, name := range sound.Files() {
			if !strings.HasPrefix(name, "/shards/") {
				continue
			}
			for _, at := range sampleOffsets(rng, sound.Peek(name), 2) {
				c.disks["n1"], c.boots["n1"], c.seen["n1"] = sound.Image(), boot, seen
				c.disks["n1"].Poke(name, int64(at), []byte{sound.Peek(name)[at] ^ 1<<rng.IntN(8)})
				if h.flipped(name, said) {
					found++
				}
				kinds[path.Ext(name)]++
			}
		}
		t.Logf("flipped %v, %d found", kinds, found)
		if kinds[".snap"] == 0 || kinds[".seg"] == 0 || found == 0 {
			t.Error("there is no snapshot or no log: the test shows nothing")
		}
	})
}

// sampleOffsets returns a few offsets at which a file holds data, or all of them with FLIPS=all.
func sampleOffsets(rng *rand.Rand, data []byte, few int) (places []int) {
	for at, b := range data {
		if b != 0 {
			places = append(places, at)
		}
	}
	if os.Getenv("FLIPS") == "all" {
		return places
	}
	rng.Shuffle(len(places), func(i, j int) { places[i], places[j] = places[j], places[i] })
	return places[:min(few, len(places))]
}

// flipped starts the node and reads all subjects. It reports whether the node detected the flipped byte.
func (h *testCluster) flipped(name string, said map[uint64]string) (found bool) {
	h.t.Helper()
	j := &journal{}
	change := h.change
	h.change = func(node string, cfg *nodeConfig) {
		change(node, cfg)
		cfg.Logger = slog.New(slog.NewTextHandler(j, nil))
	}
	h.patience = time.Minute // it looks for other copies first
	n1 := h.start("n1")
	h.change = change
	for serial, value := range said {
		ctx, cancel := context.WithTimeout(h.t.Context(), 3*time.Second)
		got, err := n1.readLinearizable(ctx, 0, serial)
		cancel()
		switch {
		case err != nil:
			found = true
		case got != value:
			h.t.Errorf("%s: %d reads %q", name, serial, got)
		}
	}
	if file := path.Base(name); found {
		h.await("the log names "+file, func() (bool, string) {
			// A corrupted boot number looks like that of an older copy, and is reported as such.
			return strings.Contains(j.String(), file) || file == "identity.json" && strings.Contains(j.String(), "old copy"), j.String()
		})
	}
	h.kill("n1")
	return found
}
