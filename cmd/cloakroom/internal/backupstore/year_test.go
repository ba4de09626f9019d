package backupstore

import (
	"cmp"
	"context"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"cloakroom/internal/backup"
	"cloakroom/internal/sysapi"
)

// TestTheBackupFolderStopsGrowingDuringASimulatedYear saves to one folder for 400 days, with the calendar of the year in package node.
// SEED chooses another year.
func TestTheBackupFolderStopsGrowingDuringASimulatedYear(t *testing.T) {
	if testing.Short() {
		t.Skip("long: it writes thousands of files")
	}
	t.Parallel()
	seed, err := strconv.ParseUint(cmp.Or(os.Getenv("SEED"), "1"), 10, 64)
	must(t, err)
	synctest.Test(t, func(t *testing.T) {
		y := &year{fakeLogs: newFakeLogs(t), random: rand.New(rand.NewPCG(seed, 0)), begun: map[string]uint64{}, until: map[string]int{}, trimmed: map[string]int{}}
		y.folder, y.series = newBackupFolder(t, y.at, nil), Series{Location: y.at, MaxAge: 30 * day}
		y.Members, y.state.people, y.Return = []string{"n1", "n2", "n3"}, [2]uint64{500, 500}, y.takeBack
		defer func() { t.Logf("SEED=%d ended on day %d", seed, y.day) }()
		events, sizes := y.calendar(), map[int][2]int64{}
		for y.day = 1; y.day <= 400 && !t.Failed(); y.day++ {
			if event := events[y.day]; event != nil {
				event()
			}
			for _, wait := range []time.Duration{18 * time.Hour, 6 * time.Hour} {
				y.saveBackup()
				<-time.After(wait)
			}
			y.writeLogs()
			y.saveLogs()
			if y.day%30 == 0 {
				y.checkMonth()
				sizes[y.day/30] = y.measure()
			}
		}
		t.Logf("files and bytes: %v in the eighth month, %v in the twelfth", sizes[8], sizes[12])
		if sizes[12][0] > sizes[8][0] || sizes[12][1] > sizes[8][1]*102/100 {
			t.Error("the folder grows")
		}
	})
}

// year is a cluster, its folder of backups, and a model of that folder.
type year struct {
	*fakeLogs
	folder    *backupFolder
	series    Series
	random    *rand.Rand
	day       int
	state     state
	warnUntil int               // the last day on which the job must warn of a file that was deleted by hand
	off       string            // the node that is switched off
	begun     map[string]uint64 // how many files each member has begun

	backups []string       // two of each day
	spared  []int          // the indexes of those before a large change
	until   map[string]int // the last day on which the folder keeps a file that no node has, and warns
	trimmed map[string]int // the same for a file that audit.keep has deleted, which causes no warning
}

func (y *year) calendar() map[int]func() {
	near := func(day int) int { return day + y.random.IntN(4) }
	rotateKey := func() {
		y.Epoch++
		must(y.T, y.open().Rewrap(y.Context(), y.round()))
		y.Lowest = y.Epoch
	}
	overwrite := func() { y.state.overwrites, y.spared = y.state.overwrites+900, append(y.spared, len(y.backups)-1) }
	return map[int]func(){
		3:         func() { y.folder.add(state{time: y.state.time + 1, other: true, people: y.state.people}) },
		near(5):   func() { y.replace("n2", "n4") },
		near(10):  overwrite,
		near(15):  func() { y.off = "n3" },
		near(111): func() { y.off = "" },
		near(116): func() { y.lose("n3", "n5") },
		near(122): func() { y.replace("n1", "n2") },
		near(128): rotateKey,
		near(140): y.restore,
		near(190): y.deleteByHand,
		near(245): overwrite,
		near(275): rotateKey,
		near(361): func() { y.lose("n5", "n6") }, // with the logs of all earlier machines
	}
}

// deleteByHand deletes the oldest file of a running node. The job warns of that until audit.keep deletes a later one.
func (y *year) deleteByHand() {
	y.until[y.deleteOldest("n4")] = y.day + 30
	y.warnUntil = y.day
}

// replace drains a node, which hands its logs over.
func (y *year) replace(old, name string) {
	for i, f := range y.Files {
		if f.Node == old {
			y.Files[i].Node, y.Files[i].Removed = name, cmp.Or(f.Removed, old)
		}
	}
	y.Members[slices.Index(y.Members, old)], y.begun[old], y.Retired[old] = name, 0, nil
	y.chainOf(old).End = "lost"
}

// lose replaces a dead node. Its logs must return, except those with the name of a member whose own log is trimmed.
func (y *year) lose(old, name string) {
	y.Files = slices.DeleteFunc(y.Files, func(f sysapi.AuditFile) bool {
		if f.Node == old {
			y.until[f.Handle] = 1000
		}
		return f.Node == old
	})
	y.replace(old, name)
}

// restore gives the first node all logs. The new machines take the old names.
func (y *year) restore() {
	for i, f := range y.Files {
		y.Files[i].Node, y.Files[i].Removed = "n5", cmp.Or(f.Removed, f.Node)
	}
	for _, node := range y.Members {
		y.chainOf(node).End = "lost"
	}
	clear(y.begun)
	clear(y.Retired)
	y.state.lineage, y.state.restoredAt = 1, uint64(y.state.epoch)
}

func (y *year) saveBackup() {
	y.state.time, y.state.epoch = int(time.Now().UnixMilli()), y.state.epoch+1
	y.state.overwrites += uint64(4 - y.state.epoch%2*3) // steady edits, in 18 or 6 hours
	y.folder.add(y.state)
	at := y.folder.files[len(y.folder.files)-1]
	y.backups = append(y.backups, at.name)
	own, err := at.skim(y.Context())
	must(y.T, err)
	got, err := y.series.Thin(y.Context(), own)
	if err != nil || got.Predecessor != nil || got.Diverged > 0 || got.Unbounded != (got.Earlier > 0) {
		y.Fatalf("got %+v, %v", got, err)
	}
	if got.Earlier > 0 { // as health advises
		_, err := y.at.ExpireOld(y.Context(), "", own)
		must(y.T, err)
	}
}

// writeLogs lets each node begin a file every tenth day, and keep three.
func (y *year) writeLogs() {
	for _, node := range slices.DeleteFunc(slices.Clone(y.Members), func(n string) bool { return n == y.off }) {
		if y.begun[node] == 0 || y.day%10 == 5 {
			y.begun[node]++
			y.rotate(node, y.begun[node])
			if y.begun[node] == 1 {
				y.Chains = append(y.Chains, sysapi.AuditChain{Node: node, End: "open", Began: time.Now(), FromStart: true})
			}
		}
		if y.oldestOwn(node).First+3 == y.begun[node] {
			handle := y.deleteOldest(node)
			y.Retired[node] = append(y.Retired[node], handle)
			y.trimmed[handle] = y.day + 30
			y.chainOf(node).KeptSince = y.oldestOwn(node).Start
		}
		at := slices.IndexFunc(y.Files, func(f sysapi.AuditFile) bool { return f.Node == node && f.Removed == "" && f.First == y.begun[node] })
		f := y.Files[at]
		y.Files = append(slices.Delete(y.Files, at, at+1), f)
		y.grow(8000 + y.random.IntN(1000))
	}
}

func (y *year) chainOf(node string) *sysapi.AuditChain {
	return &y.Chains[slices.IndexFunc(y.Chains, func(c sysapi.AuditChain) bool { return c.Node == node && c.IsOpen() })]
}

func (y *year) deleteOldest(node string) string {
	oldest := y.oldestOwn(node).Handle
	y.Files = slices.DeleteFunc(y.Files, func(f sysapi.AuditFile) bool { return f.Handle == oldest })
	return oldest
}

func (y *year) takeBack(_ context.Context, name string, _ []byte, _ bool) error {
	if p, _ := backup.ParsePiece(name); p.To == int64(len(y.text[p.File])) {
		y.Files = append(y.Files, sysapi.AuditFile{Node: y.Members[0], Removed: p.Node, Handle: p.File, Start: time.Unix(p.Start, 0), Size: p.To, Needed: p.To})
		delete(y.until, p.File)
	}
	return nil
}

func (y *year) round() AuditRound {
	r := y.AuditRound
	r.Node, r.Gaps = y.Members[0], strings.Fields(y.off)
	r.Files = slices.DeleteFunc(slices.Clone(y.Files), func(f sysapi.AuditFile) bool { return f.Node == y.off })
	return r
}

func (y *year) saveLogs() {
	logs := y.open()
	_, err := logs.Return(y.Context(), y.round())
	must(y.T, err)
	only, err := logs.Save(y.Context(), y.round())
	lost := slices.Contains(slices.Collect(maps.Values(y.until)), 1000)
	mustWarn := lost || y.day <= y.warnUntil
	if err != nil || (mustWarn && len(only) == 0) || (len(only) > 0 && len(y.until) == 0) || slices.ContainsFunc(only, func(n string) bool { return !slices.Contains(y.Members, n) }) {
		y.Fatalf("only the folder has the logs of %v, %v, want the files %v", only, err, y.until)
	}
	maps.DeleteFunc(y.until, func(_ string, last int) bool { return last < y.day })
	maps.DeleteFunc(y.trimmed, func(_ string, last int) bool { return last < y.day })
	y.checkPieces()
}

func (y *year) checkMonth() {
	all, err := y.at.store.list(y.Context())
	must(y.T, err)
	for i, name := range y.backups {
		age, restored := len(y.backups)-1-i, int(y.state.restoredAt)
		want := age <= 60 && (i%2 == 1 || age <= 2 || i == restored-2 || slices.Contains(y.spared, i+1))
		if slices.Contains(all, name) != want || slices.Contains(all, name+sparedSuffix) != (want && slices.Contains(y.spared, i)) {
			y.Errorf("%s or its marker is wrong; the model keeps it: %v", name, want)
		}
	}
	got, want := map[string]string{}, map[string]string{}
	for _, p := range y.open().Pieces(y.Context()) {
		data, err := p.Read()
		must(y.T, err)
		if got[p.File] += string(data[:p.To-p.From]); p.Epoch != y.Epoch {
			y.Errorf("%s has an old key", p.Name())
		}
	}
	for handle, text := range y.text {
		if y.keeps(handle) {
			want[handle] = text
		}
	}
	if !maps.Equal(got, want) {
		y.Errorf("the pieces of %d files differ from the model's %d", len(got), len(want))
	}
}

// keeps reports whether the folder must have a file of a log.
func (y *year) keeps(handle string) bool {
	onNode := slices.ContainsFunc(y.Files, func(f sysapi.AuditFile) bool { return f.Handle == handle })
	return onNode || y.until[handle] > 0 || y.trimmed[handle] > 0
}

// checkPieces checks that no file leaves the folder a day early or late, and that no trimmed one returns to a node.
func (y *year) checkPieces() {
	saved := map[string]bool{}
	for _, p := range y.open().Pieces(y.Context()) {
		saved[p.File] = true
	}
	for handle := range y.text {
		if saved[handle] != y.keeps(handle) {
			y.Fatalf("the folder has the file %s: %v, want the opposite", handle, saved[handle])
		}
	}
	if slices.ContainsFunc(y.Files, func(f sysapi.AuditFile) bool { return y.trimmed[f.Handle] > 0 }) {
		y.Fatal("a trimmed file was returned")
	}
}

// measure counts files and bytes, with the markers.
func (y *year) measure() (sum [2]int64) {
	for _, in := range []store{y.at.store, y.open().store} {
		sizes, err := in.sizes(y.Context())
		must(y.T, err)
		for _, size := range sizes {
			sum[0], sum[1] = sum[0]+1, sum[1]+size
		}
	}
	return sum
}
