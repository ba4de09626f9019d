package node_test

import (
	"time"

	"cloakroom/internal/wait"

	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
)

var scanQueries = flag.Int("search.queries", 120, "how many queries are compared with a plain scan")

var linearizable = []string{"Cloakroom-Consistency", "linearizable"}

// plainTable holds the names in plaintext, by id.
type plainTable struct {
	random *rand.Rand
	names  map[string]string
	ids    []string
}

// name makes a name of few letters, so that many are alike.
func (p *plainTable) name() string {
	word := func() (w string) {
		for range 2 + p.random.IntN(3) {
			w += []string{"an", "be", "mü", "Mu", "ß", "ss", "li", "ko", "É", "山", "田", "r"}[p.random.IntN(12)]
		}
		return w
	}
	return word() + " " + word()
}

var withoutAccents = strings.NewReplacer("ü", "u", "ß", "ss", "é", "e")

func (p *plainTable) add(h *testNode, n int) {
	bodies, names := make([]string, n), make([]string, n)
	for i := range n {
		names[i] = p.name()
		bodies[i] = withName(names[i])
	}
	for i, id := range h.depositAll(bodies) {
		p.names[id], p.ids = names[i], append(p.ids, id)
	}
}

// change adds, renames or erases somebody.
func (p *plainTable) change(h *testNode) {
	at := p.random.IntN(len(p.ids))
	switch d := (deposited{ID: p.ids[at]}); p.random.IntN(8) {
	case 0:
		h.callSubject("DELETE", d, "", "").want(h.t, 200, "")
		delete(p.names, d.ID)
		p.ids = slices.Delete(p.ids, at, at+1)
	case 1, 2:
		p.add(h, 1+p.random.IntN(5))
	default:
		p.names[d.ID] = p.name()
		h.callSubject("PUT", d, "", withName(p.names[d.ID])).want(h.t, 200, "")
	}
}

// query returns a random query, and the ids that a scan finds.
func (p *plainTable) query() (members string, want []string) {
	some := p.names[p.ids[p.random.IntN(len(p.ids))]]
	exact := func(s string) string { return strings.ReplaceAll(strings.ToLower(s), "ß", "ss") }
	members = `"field":"display_name","equals":` + quoted(strings.ToLower(some))
	matches := func(name string) bool { return exact(name) == exact(some) }
	if p.random.IntN(4) > 0 {
		letters := []rune(some + p.name())
		from := p.random.IntN(len(letters) - 5)
		text := string(letters[from:min(from+5+p.random.IntN(5), len(letters))])
		words := strings.Fields(withoutAccents.Replace(strings.ToLower(text)))
		members, matches = contains(text), func(name string) bool {
			plain := withoutAccents.Replace(strings.ToLower(name))
			return !slices.ContainsFunc(words, func(w string) bool { return !occursIn(plain, w) })
		}
	}
	for id, name := range p.names {
		if matches(name) {
			want = append(want, id)
		}
	}
	slices.Sort(want)
	return members + fmt.Sprint(`,"limit":`, 10+p.random.IntN(200)), want
}

// occursIn reports whether a word occurs in a name of two words. It may span both from the start, or where an
// ideograph follows the space.
func occursIn(name, word string) bool {
	joined := strings.Replace(name, " ", "", 1)
	return strings.Contains(name, word) || strings.HasPrefix(joined, word) ||
		(strings.Contains(name, " 山") || strings.Contains(name, " 田")) && strings.Contains(joined, word)
}

// keepWriting stores names that no query matches, so that segments are built and merged.
func keepWriting(ctx context.Context, h *testNode) {
	for wait.For(ctx, 5*time.Millisecond) == nil {
		req, _ := http.NewRequestWithContext(ctx, "POST", h.url+"/v1/subjects", strings.NewReader(withName("0")))
		req.Header = http.Header{"Authorization": {"Bearer " + allToken}, "Content-Type": {"application/json"}}
		if resp, err := h.client.Do(req); err == nil {
			resp.Body.Close()
		}
	}
}

func compareWithScan(t *testing.T, nodes []*testNode, people, queries int, halfway func() []*testNode) {
	p := &plainTable{random: rand.New(rand.NewPCG(28, 1)), names: map[string]string{}}
	for range people / 1000 {
		p.add(nodes[0], 1000)
	}
	ctx, stop := context.WithCancel(t.Context())
	var writer sync.WaitGroup
	defer writer.Wait()
	defer stop()
	first := nodes[0]
	writer.Go(func() { keepWriting(ctx, first) })
	for i := range queries {
		if i == queries/2 && halfway != nil {
			nodes = halfway()
		}
		if i%3 == 0 {
			p.change(nodes[p.random.IntN(len(nodes))])
		}
		members, want := p.query()
		if got := nodes[p.random.IntN(len(nodes))].searchAll(members, linearizable...); !slices.Equal(got, want) {
			t.Fatalf("query %d, %s: %d hits, and a scan finds %d", i, members, len(got), len(want))
		}
	}
}

func TestSearchEqualsAPlainScanOverSeveralBlocks(t *testing.T) {
	if testing.Short() {
		t.Skip("long: a further case of TestSearchEqualsAPlainScanOnFiveNodes")
	}
	bubble(t, func(t *testing.T) {
		h := mustStart(t, withSearch, withShards(1))
		compareWithScan(t, []*testNode{h}, 9000, *scanQueries/4, nil)
	})
}

func TestSearchEqualsAPlainScanOnFiveNodes(t *testing.T) {
	bubble(t, func(t *testing.T) {
		nodes := mustStartCluster(t, 5, withShards(4), withSearch)
		queries := *scanQueries
		if testing.Short() {
			queries = 30
		}
		compareWithScan(t, nodes, 1000, queries, func() []*testNode {
			query := contains("an") + `,"limit":100`
			want := nodes[4].searchAll(query, linearizable...)
			page := nodes[4].search(query, linearizable...)
			nodes[4].crash() // between two pages
			if rest := nodes[1].searchAll(query+`,"cursor":"`+page.Cursor+`"`, linearizable...); page.Complete && len(page.IDs)+len(rest) != len(want) {
				t.Errorf("%d and %d hits, want %d", len(page.IDs), len(rest), len(want))
			}
			return nodes[:4]
		})

		written := nodes[0].callWithRetry("PUT", "/v1/subjects/"+newID(), withName("Zed")).want(t, 201, "")
		for _, h := range nodes[:4] {
			if got := h.searchAll(contains("zed"), "Cloakroom-Index", written.header.Get("Cloakroom-Index")); len(got) != 1 {
				t.Errorf("with the index of the write: %d hits", len(got))
			}
		}
	})
}
