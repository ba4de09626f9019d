package node_test

import (
	"strings"
	"testing"

	"cloakroom/node"
)

// fillWithNotes deposits people with a note of that size until memory is full.
func (h *testNode) fillWithNotes(size int) (people []deposited) {
	h.t.Helper()
	body := `{"fields":{"display_name":"Somebody","note":"` + strings.Repeat("x", size) + `"}}`
	for range 5000 {
		answer := h.call("POST", "/v1/subjects", body)
		if answer.problem() == "/problems/memory-full" {
			return people
		}
		var d deposited
		answer.want(h.t, 201, "").decode(h.t, &d)
		people = append(people, d)
	}
	h.t.Fatal("memory does not fill")
	return nil
}

func TestErasuresMakeRoomWhileTheNodeServesAndRotates(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t, withSearch, func(cfg *node.Config) {
			note := cfg.Schema[0]
			note.Name, note.Number, note.Search, note.MaxBytes = "note", 0, "", 16<<10
			cfg.Schema = append(cfg.Schema, note)
			cfg.Shards, cfg.Memory.Limit = 2, 8<<20
		})
		held := h.deposit(withName("Grace"))
		h.setFlags(held, `{"hold":true}`)
		first := h.fillWithNotes(13_000)
		var kept []deposited
		for i, d := range first {
			if i%3 == 0 {
				kept = append(kept, d)
			} else {
				h.callSubject("DELETE", d, "", "").want(t, 200, "")
			}
		}
		await(t, "compaction ends", func() bool { return h.node.Arena().Reclaimable() == 0 })
		second := h.fillWithNotes(15_000)
		if len(second) < len(first)/2 {
			t.Errorf("%d of %d people were erased, and only %d of another size fit", len(first)-len(kept), len(first), len(second))
		}
		for i, d := range second {
			if i%2 == 0 {
				kept = append(kept, d)
			} else {
				h.callSubject("DELETE", d, "", "").want(t, 200, "")
			}
		}
		rotate(t, h.node)
		h.awaitEpoch(2)
		await(t, "compaction ends", func() bool { return h.node.Arena().Reclaimable() == 0 })
		h.wantFound(contains("somebody"), kept)
		h.wantFound(contains("grace"), only(held))
	})
}
