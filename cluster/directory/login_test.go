package directory

import (
	"bytes"
	"math/rand/v2"
	"runtime"
	"slices"
	"testing"

	"cloakroom"
	"cloakroom/internal/test/golden"
)

func putLogins(links ...Login) *Command { return &Command{SetLogins: &SetLogins{Put: links}} }

// wantDone applies a command that publishes no view.
func (l *feeder) wantDone(cmd *Command) {
	l.t.Helper()
	before := l.Load()
	if got := l.do(cmd); got.Code != Done || l.Load() != before {
		l.t.Fatalf("got %+v, want it done without a new view", got)
	}
}

func (l *feeder) links() []Login {
	list := l.logins.all()
	sortLogins(list, func() {})
	return list
}

func TestLoginsNeedLevel11AndOutliveASnapshot(t *testing.T) {
	link := Login{Key: ID{1}, Person: ID{2}, Issuer: 3}
	newSharer(t, 10).want(Invalid, putLogins(link))
	l := newSharer(t, 11)
	l.want(Invalid, putLogins(Login{Key: ID{1}}))
	l.want(Invalid, putLogins(Login{Key: ID{1}, Person: ID{2}, Domain: 9}))
	l.wantDone(putLogins(Login{Key: ID{4}, Person: ID{2}}, link))
	data := image(t, l.Machine)
	golden.Check(t, "testdata/snapshot-5.golden", data)
	m := New()
	if err := m.Restore(bytes.NewReader(data)); err != nil {
		t.Fatal(err)
	}
	if got, found := m.Login(cloakroom.RecordToken{1}); !found || got != link || !bytes.Equal(image(t, m), data) {
		t.Errorf("got %+v, want %+v and the same snapshot", got, link)
	}
}

func TestTheLinksOfLoginsMatchAPlainList(t *testing.T) {
	for seed := range uint64(20) {
		l := newSharer(t, 11)
		random := rand.New(rand.NewPCG(seed, 0))
		var want []Login
		erased := map[ID]bool{}
		forget := func(pseudonym ID) {
			if at := slices.IndexFunc(want, func(o Login) bool { return o.Key == pseudonym }); at >= 0 {
				pseudonym = want[at].Person
			}
			want = slices.DeleteFunc(want, func(o Login) bool { return o.Person == pseudonym })
		}
		// Few first bytes make the IDs collide, also around the end of an index.
		draw := func(kind byte) ID {
			return ID{byte(62 + random.IntN(4)), 14: kind, 15: byte(random.IntN(1 + int(seed)))}
		}
		for range 120 {
			link := Login{Key: draw(1), Person: draw(2), Issuer: random.Uint64N(3)}
			switch random.IntN(10) {
			case 0:
				l.wantDone(&Command{SetLogins: &SetLogins{Forget: []ID{link.Person}}})
				forget(link.Person)
			case 1:
				pseudonym := []ID{link.Person, link.Key}[random.IntN(2)]
				if !erased[pseudonym] {
					l.wantDone(recordErasures(Erasure{Subject: cloakroom.RecordToken(pseudonym), Generation: 1, Index: 1}))
					erased[pseudonym] = true
					forget(pseudonym)
				}
			default:
				l.wantDone(putLogins(link))
				if !erased[link.Person] {
					isReplaced := func(o Login) bool { return o.Key == link.Key || (o.Person == link.Person && o.Issuer == link.Issuer) }
					want = append(slices.DeleteFunc(want, isReplaced), link)
				}
			}
			sortLogins(want, func() {})
			if got := l.links(); !slices.Equal(got, want) {
				t.Fatalf("seed %d: got %v, want %v", seed, got, want)
			}
			for _, link := range want {
				got, _ := l.Login(cloakroom.RecordToken(link.Key))
				if got != link || !slices.Contains(l.LoginsOf(cloakroom.RecordToken(link.Person)), link) {
					t.Fatalf("seed %d: an index lacks %v", seed, link)
				}
			}
		}
	}
}

// BenchmarkAMillionLogins gives the figures for the links of logins in the manual.
func BenchmarkAMillionLogins(b *testing.B) {
	l := newSharer(b, 11)
	random := rand.NewChaCha8([32]byte{})
	before := heapBytes()
	for range 1_000_000 {
		link := Login{Issuer: 1}
		random.Read(link.Key[:])
		random.Read(link.Person[:])
		l.logins.put(link)
	}
	heap := heapBytes() - before
	var size int
	for b.Loop() {
		size = len(image(b, l.Machine))
	}
	b.ReportMetric(float64(heap)/1e6, "MB-in-memory")
	b.ReportMetric(float64(size)/1e6, "MB-in-a-snapshot")
}

func heapBytes() uint64 {
	var stats runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&stats)
	return stats.HeapAlloc
}
