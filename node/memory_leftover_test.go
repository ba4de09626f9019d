package node_test

import (
	"encoding/hex"
	"os"
	"path/filepath"
	"runtime"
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
		runtime.GC()              // under the race detector, newID leaves its binary pseudonyms on the heap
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

// These calls find pseudonyms through the people's sources or other pseudonyms.
func TestCallsLeaveNoListOfFoundPseudonymsOnTheHeap(t *testing.T) {
	const people = 40
	var h *testNode
	each := func(ids []string, item func(id string) string) string {
		var items []string
		for _, id := range ids {
			items = append(items, item(id))
		}
		return `"subjects":[` + strings.Join(items, ",") + `]`
	}
	subject := func(id string) string { return `"subject":"` + id + `"` } // each person's source is named after them
	tie := func(ids []string) {
		ties := each(ids, func(id string) string { return `{"id":"` + id + `",` + subject(id) + `}` })
		h.call("POST", "/v1/subjects/sources", `{"issuer":"`+issuer+`",`+ties+`}`).want(h.t, 200, "")
	}
	secondaries := map[string]string{}
	calls := map[string]func(ids []string){
		"a repeated batch of ties": tie,
		"a check of sources": func(ids []string) {
			sources := each(ids, func(id string) string { return `{` + subject(id) + `}` })
			h.call("POST", "/v1/subjects/check", `{"issuer":"`+issuer+`",`+sources+`}`).want(h.t, 200, "")
		},
		"a batch of secondary pseudonyms": func(ids []string) {
			items := each(ids, func(id string) string {
				return `{"id":"` + secondaries[id] + `","domain":"shop","fields":{"display_name":"Grace"}}`
			})
			h.call("POST", "/v1/subjects/batch", `{`+items+`}`).want(h.t, 200, "")
		},
		"a login of each in a further domain": func(ids []string) {
			for _, id := range ids {
				h.upsert(201, upsertBody(id, "clinic", "Ada"))
			}
		},
		"a page of secondary pseudonyms": func(ids []string) {
			var page []string
			for _, id := range ids {
				page = append(page, secondaries[id])
			}
			h.resolve(page, `["display_name"]`)
		},
	}
	sequentialBubble(t, func(t *testing.T) {
		h = mustStart(t, withTwoShops)
		lists := map[string][]string{}
		for name := range calls {
			lists[name] = h.depositAll(slices.Repeat([]string{withName("Ada")}, people))
			tie(lists[name])
			for _, id := range lists[name] {
				secondaries[id] = h.upsert(201, upsertBody(id, "shop", "Ada")).ID
			}
		}
		<-time.After(time.Second) // for the collections that follow the start
		runtime.GC()
		defer debug.SetGCPercent(debug.SetGCPercent(-1))
		for name, call := range calls {
			call(lists[name])
		}

		heap := dumpHeap(t)
		for name, ids := range lists {
			if left := countBinary(t, heap, ids); left > people/4 { // single ones remain on stacks
				t.Errorf("%s leaves %d of %d pseudonyms", name, left, people)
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
