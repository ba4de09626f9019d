package node_test

import (
	"encoding/hex"
	"os"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strings"
	"testing"
	"time"
)

// The test knows the pseudonyms only as text, so each one in binary is the node's. It is not parallel, because it
// stops the garbage collector, and a dump then has the lists that nothing uses any more.
func TestCallsLeaveNoListOfPseudonymsOnTheHeap(t *testing.T) {
	const people = 100
	resolve := func(h *testNode, ids []string) {
		h.call("POST", "/v1/resolve", resolveBody(`"display_name"`, ids...)).want(h.t, 200, "")
	}
	post := func(path, members string) func(*testNode, []string) {
		return func(h *testNode, ids []string) {
			h.call("POST", path, `{"ids":["`+strings.Join(ids, `","`)+`"]`+members+`}`).want(h.t, 200, "")
		}
	}
	calls := []struct {
		name   string
		stored bool
		call   func(*testNode, []string)
	}{
		{"a page with one unknown id", true, func(h *testNode, ids []string) { resolve(h, append(ids, newID())) }},
		{"a page of unknown ids", false, resolve},
		{"an arrange of unknown ids", false, post("/v1/arrange", `,"field":"display_name"`)},
		{"a claim", true, post("/v1/subjects/claim", "")},
	}
	sequentialBubble(t, func(t *testing.T) {
		h := newCluster(t, options{}).testNode
		lists := make([][]string, len(calls))
		for i, c := range calls {
			if c.stored {
				lists[i] = h.depositAll(slices.Repeat([]string{withName("Ada")}, people))
			}
			for len(lists[i]) < people {
				lists[i] = append(lists[i], newID())
			}
		}
		<-time.After(time.Second) // for the collections that follow the start
		defer debug.SetGCPercent(debug.SetGCPercent(-1))
		for i, c := range calls {
			c.call(h, lists[i])
		}
		h.call("GET", "/v1/sys/status", "").want(t, 200, "") // counts everybody's values

		heap := dumpHeap(t)
		for i, c := range calls {
			if left := countBinary(t, heap, lists[i]); left > people/10 { // single ones remain on stacks
				t.Errorf("%s leaves %d of %d pseudonyms", c.name, left, people)
			}
		}
	})
}

func dumpHeap(t *testing.T) []byte {
	file := must[*os.File](t)(os.Create(filepath.Join(t.TempDir(), "heap")))
	defer file.Close()
	debug.WriteHeapDump(file.Fd())
	return must[[]byte](t)(os.ReadFile(file.Name()))
}

// countBinary returns how many of the pseudonyms are in memory in their binary form.
func countBinary(t *testing.T, memory []byte, ids []string) int {
	var prefixes [1 << 16]bool // saves nearly all look-ups in the map
	missing := map[string]bool{}
	for _, text := range ids {
		id := must[[]byte](t)(hex.DecodeString(strings.ReplaceAll(text, "-", "")))
		prefixes[int(id[0])<<8|int(id[1])] = true
		missing[string(id)] = true
	}
	for i := 0; i+16 <= len(memory); i++ {
		if prefixes[int(memory[i])<<8|int(memory[i+1])] {
			delete(missing, string(memory[i:i+16]))
		}
	}
	return len(ids) - len(missing)
}
