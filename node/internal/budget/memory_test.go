package budget

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"cloakroom/cluster/directory"
	"cloakroom/internal/actions"
	"cloakroom/node/internal/hashmap"
)

func TestTheCommonBoundFitsAndDoesNotSwing(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for range 2000 {
		highest := 16 << 20 << random.IntN(8)
		total := highest + random.IntN(4*highest)
		sizes := make([]int, 1+random.IntN(30))
		for i := range sizes {
			sizes[i] = random.IntN(highest >> random.IntN(8))
		}
		bound := commonBound(sizes, highest, total)
		sum := 0
		for i := range sizes {
			sizes[i] = min(sizes[i], bound)
			sum += sizes[i]
		}
		if sum > total || bound > highest || bound < min(highest, total/len(sizes)*7/8) {
			t.Fatalf("%d sets in %d bytes: got the bound %d, and %d bytes", len(sizes), total, bound, sum)
		}
		if again := commonBound(sizes, highest, total); again != bound {
			t.Fatalf("the bound was %d, and is %d once the sets have shrunk", bound, again)
		}
	}
	if got := commonBound(slices.Repeat([]int{1 << 20}, 5000), 16<<20, 16<<20); got > hashmap.MinBytes {
		t.Errorf("more sets than fit: got the bound %d", got)
	}
}

func TestJobsThatFillTheMemoryForgetNothingSpentAndLeaveASiteItsPeople(t *testing.T) {
	withCluster(t, "1000000000/1h", func(t *testing.T, w *testCluster) {
		const each, people, visitors = 256 << 10, 20_000, 2000
		limiter := w.nodes[0].limiter
		limiter.MaxBytes = each
		names := []string{"site", "job1", "job2", "job3"}
		for i, name := range names {
			grant := directory.Grant{Actions: []actions.Action{actions.Resolve}, Form: directory.FormPlain, Budgets: w.budgets}
			w.locked(func() {
				w.walk.Apply(&directory.Command{PutPrincipal: &directory.Principal{Name: name, Credential: directory.Digest{byte(100 + i)}, Grant: grant}})
			})
		}
		read := func(name string, count int) {
			for first := 0; first < count; first += 1000 {
				if err := limiter.Charge(t.Context(), name, w.budgets, hashes(first, 1000)); err != nil {
					t.Fatal(err)
				}
				limiter.Fit(each + each/8)
			}
		}
		used := func(name string) int {
			w.advance(70 * time.Second) // the node returns its lease
			n, _ := w.Spending().Used(name, w.budgets[0])
			return n
		}

		read("job1", people)
		read("job1", people)
		if got := used("job1"); got > people+people/100 {
			t.Errorf("a lone budget has counted %d people, want %d", got, people)
		}

		read("job2", people)
		read("job3", people)
		read("site", visitors)
		read("site", visitors)
		if got := limiter.Bytes(); got > each+each/8 {
			t.Errorf("the sets take %d bytes", got)
		}
		if got := used("site"); got != visitors {
			t.Errorf("the site has counted %d people, want %d", got, visitors)
		}
		if got := used("job1"); got < people {
			t.Errorf("a budget whose set has shrunk counts only %d people", got)
		}
		read("job1", people)
		if got := used("job1"); got < people*3/2 {
			t.Errorf("got %d people, want the forgotten ones counted again", got)
		}
	})
}
