package bench

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"cloakroom/internal/people"
)

func testRun(t *testing.T) *run {
	t.Helper()
	population, err := people.New(people.Config{Seed: 1})
	if err != nil {
		t.Fatal(err)
	}
	return &run{Config: Config{People: 5000, Seed: 1, Rounds: 2, Round: time.Millisecond, WarmUp: time.Millisecond, Log: t.Output()}, population: population}
}

func TestRandomPagesReachTheWholeGroupAndNeverRepeat(t *testing.T) {
	r := testRun(t)
	for _, g := range []group{everybody(r.People), {r.People / 4, 4}} {
		w, counts, pages := r.random(g, page), map[uint32]int{}, map[[page]uint32]bool{}
		for n := range g.size { // 100 draws for each person
			who := w.who(nil, n)
			if pages[[page]uint32(who)] || !slices.Equal(who, w.who(nil, n)) {
				t.Fatalf("%+v: page %d repeats another, or changes", g, n)
			}
			pages[[page]uint32(who)] = true
			for _, one := range who {
				counts[one]++
			}
		}
		for one, count := range counts {
			if int(one)%g.step != 0 || int(one) >= r.People || count < 50 || count > 150 {
				t.Errorf("%+v: person %d was drawn %d times", g, one, count)
			}
		}
		if len(counts) != g.size {
			t.Errorf("%+v: %d people were drawn", g, len(counts))
		}
	}
}

// The generator shares its cores with the server.
func TestBuildingARequestAllocatesNothing(t *testing.T) {
	r := testRun(t)
	for _, p := range []protocol{&cloakroomProtocol{population: r.population}, &redisProtocol{population: r.population}} {
		plan, buf := resolvePlan(&target{reader: p}, r.random(everybody(r.People), page)), []byte(nil)
		if got := testing.AllocsPerRun(10, func() { buf = plan.Build(buf[:0], 7) }); got != 0 {
			t.Errorf("%T: %v allocations", p, got)
		}
	}
}

func TestRedisRequestsAreEncodedAsRESPAndRepliesAreChecked(t *testing.T) {
	p := &redisProtocol{population: testRun(t).population}
	id := p.population.ID(3).String()
	if got, want := string(p.resolve(nil, []uint32{3})), "*2\r\n$3\r\nGET\r\n$36\r\n"+id+"\r\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	if got := string(p.resolve(nil, []uint32{3, 4})); !strings.HasPrefix(got, "*3\r\n$4\r\nMGET\r\n$36\r\n"+id) {
		t.Errorf("got %q", got)
	}
	if got := string(p.store(nil, 3, 2)); !strings.HasPrefix(got, "*5\r\n$4\r\nMSET\r\n$36\r\n"+id) {
		t.Errorf("got %q", got)
	}
	reply := p.appendName(nil, 3)
	if err := p.checkResolve([]uint32{3}, reply); err != nil {
		t.Error(err)
	}
	if err := p.checkResolve([]uint32{4}, reply); err == nil {
		t.Error("took the name of another person")
	}
}

func TestCheckResolveAcceptsOnlyTheRightNameForEveryPseudonym(t *testing.T) {
	p := &cloakroomProtocol{population: testRun(t).population}
	subject := func(i uint64, name string) string {
		return `"` + p.population.ID(i).String() + `":{"display_name":"` + name + `"}`
	}
	name := func(i uint64) string { return string(p.population.AppendName(nil, i)) }
	for _, tc := range []struct {
		label, body string
		ok          bool
	}{
		{"in order", `{"subjects":{` + subject(1, name(1)) + `,` + subject(2, name(2)) + `},"missing":[]}`, true},
		{"out of order", `{"subjects":{` + subject(2, name(2)) + `,` + subject(1, name(1)) + `},"missing":[]}`, true},
		{"spaced", `{ "subjects" : {` + strings.ReplaceAll(subject(2, name(2)), ":{", ": {") + `,` + subject(1, name(1)) + `}}`, true},
		{"swapped", `{"subjects":{` + subject(1, name(2)) + `,` + subject(2, name(1)) + `},"missing":[]}`, false},
		{"one missing", `{"subjects":{` + subject(1, name(1)) + `},"missing":["` + p.population.ID(2).String() + `"]}`, false},
		{"one left out", `{"subjects":{` + subject(1, name(1)) + `},"missing":[]}`, false},
		{"one unavailable", `{"subjects":{` + subject(1, name(1)) + `},"unavailable":["` + p.population.ID(2).String() + `"]}`, false},
		{"by position", `{"subjects":{},"values":[{"display_name":"` + name(1) + `"},{"display_name":"` + name(2) + `"}],"missing":[]}`, true},
		{"swapped by position", `{"subjects":{},"values":[{"display_name":"` + name(2) + `"},{"display_name":"` + name(1) + `"}],"missing":[]}`, false},
		{"no JSON", `<html>`, false},
	} {
		if err := p.checkResolve([]uint32{1, 2}, []byte("HTTP/1.1 200 OK\r\n\r\n"+tc.body)); (err == nil) != tc.ok {
			t.Errorf("%s: got %v", tc.label, err)
		}
	}
}

func TestCheckDepositRejectsMissingOrFailedResults(t *testing.T) {
	p := &cloakroomProtocol{}
	two := "HTTP/1.1 200 OK\r\n\r\n" + `{"results":[{"id":"a","version":"1"},{"id":"b","version":"2"}]}`
	refused := "HTTP/1.1 200 OK\r\n\r\n" + `{"results":[{"id":"a","version":"1"},{"id":"b","problem":{}}]}`
	if err := p.checkDeposit(2, []byte(two)); err != nil {
		t.Error(err)
	}
	if p.checkDeposit(3, []byte(two)) == nil || p.checkDeposit(0, []byte(refused)) == nil {
		t.Error("took a deposit that was not whole")
	}
}

func TestSpreadIsMedianMinMaxAndThousandsGetCommas(t *testing.T) {
	if got := *spreadOf([]float64{4, 1, 3, 2}); got != (Spread{2.5, 1, 4}) {
		t.Errorf("got %v", got)
	}
	if got := *spreadOf([]float64{3, 1, 2}); got != (Spread{2, 1, 3}) {
		t.Errorf("got %v", got)
	}
	for f, want := range map[float64]string{0: "0", 999.4: "999", 1000: "1,000", 1234567: "1,234,567", -1234: "-1,234"} {
		if got := thousands(f); got != want {
			t.Errorf("%v: got %s, want %s", f, got, want)
		}
	}
}

func TestASmallRatioIsNotPrintedAsZero(t *testing.T) {
	if got := ratio(1.41, 747); got != "< 0.01" {
		t.Errorf("got %q, want < 0.01", got)
	}
}

func TestEachOnceRequestsEveryPersonExactlyOnceInShuffledOrder(t *testing.T) {
	var shown []uint32
	w := eachOnce(testRun(t).shuffled(everybody(250)))
	for n := range w.requests {
		shown = w.who(shown, n)
	}
	if slices.IsSorted(shown) {
		t.Error("the order is not random")
	}
	slices.Sort(shown)
	if len(shown) != 250 || shown[0] != 0 || shown[249] != 249 || len(slices.Compact(shown)) != 250 {
		t.Errorf("got %v", shown)
	}
}

func TestFindPeerPrefersValkey(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("PATH", dir)
	for _, name := range []string{"Redis", "Valkey"} {
		path := filepath.Join(dir, strings.ToLower(name)+"-server")
		if err := os.WriteFile(path, nil, 0o700); err != nil {
			t.Fatal(err)
		}
		if got := FindPeer(); got != path {
			t.Errorf("got %s, want %s", got, path)
		}
		if got := peerName(name + " server v=9.1.0 sha=0:0"); got != name+" 9.1.0" {
			t.Errorf("got the name %q", got)
		}
	}
}
