package node_test

import (
	"context"
	"io"
	"math/rand/v2"
	"net/http"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"cloakroom/cluster/disk"
	"cloakroom/internal/sysapi"
	"cloakroom/internal/test/uniquetest"
	"cloakroom/node"
)

const uniqueWriters = 8

// Writers at all nodes compete for the same addresses, while one node is late, loses all that arrives, or dies. A node
// that returns is handed leads again. HISTORIES runs that many, on the real clock and TCP.
func TestHistoriesOfUniqueValues(t *testing.T) {
	if n, _ := strconv.Atoi(os.Getenv("HISTORIES")); n > 0 {
		checkUniqueHistories(t, n)
		return
	}
	if testing.Short() {
		t.Skip("long: thousands of writes")
	}
	bubble(t, func(t *testing.T) { checkUniqueHistories(t, 16) })
}

func checkUniqueHistories(t *testing.T, n int) {
	machines := make([]*slowMachine, 4)
	for i := range machines {
		machines[i] = &slowMachine{FS: disk.OS()}
	}
	s := startFaultCluster(t, len(machines), func(i int, cfg *node.Config) {
		withUniqueEmail(cfg)
		cfg.FS = machines[i]
	})
	race := newUniqueRace(t, s.rng, s.alive)
	for i := range n {
		machine := machines[s.rng.IntN(len(machines))]
		stop := race.Start(uniqueWriters)
		<-time.After(100 * time.Millisecond)
		switch {
		case i%4 == 3 || s.address != "":
			s.killOrRestart("00000000-0000-4000-8000-000000000001")
		case i%4 == 1:
			machine.deaf.Store(true)
			<-time.After(time.Duration(s.rng.Int64N(int64(2 * time.Second))))
			machine.deaf.Store(false)
		default:
			machine.latency.Store(s.rng.Int64N(int64(4 * time.Millisecond)))
		}
		<-time.After(400 * time.Millisecond)
		machine.latency.Store(0)
		stop()
		if i%20 == 19 || i == n-1 {
			wantNoDuplicate(t, race)
		}
	}
	t.Logf("%d histories with %d kills, %d values given", n, s.kills, race.Given())
	if race.Given() < n {
		t.Error("too few writers get a value")
	}
}

// The backup is taken during the race, so its shards may be of different moments.
func TestHistoriesOfUniqueValuesAcrossARestore(t *testing.T) {
	if testing.Short() {
		t.Skip("long: two clusters on disk")
	}
	bubble(t, func(t *testing.T) {
		l := newCluster(t, options{nodes: 3, shards: 3, disk: "continuous"})
		l.changeField("email", map[string]any{"unique": true}).want(t, 200, "")
		nodes := l.list()
		race := newUniqueRace(t, rand.New(rand.NewPCG(1, 1)), func() []*testNode { return nodes })
		stop := race.Start(uniqueWriters)
		await(t, "values are given", func() bool { return race.Given() >= 20 })
		backup := takeBackup(t, l.node, sysapi.BackupOrder{})
		await(t, "values are given after the backup", func() bool { return race.Given() >= 40 })
		stop()
		wantNoDuplicate(t, race)
		l.kill("n1", "n2", "n3")

		restored := l.restore(backup).accept()
		_, err := restored.node.Operators().AcceptLoss(t.Context(), "operator", nil, true)
		l.must(err)
		restored.join("new2").waitReady()
		nodes = restored.list()
		await(t, "the restored people are read", race.Restored)
		before := race.Given()
		stop = race.Start(uniqueWriters)
		await(t, "values are given after the restore", func() bool { return race.Given() >= before+40 })
		stop()
		wantNoDuplicate(t, race)
	})
}

// newUniqueRace returns a race for addresses at the nodes that are alive.
func newUniqueRace(t *testing.T, rng *rand.Rand, alive func() []*testNode) *uniquetest.Race {
	client := httpClient(t, nil)
	send := func(at int, method, path, body string) (int, []byte) {
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
		defer cancel()
		nodes := alive()
		req := must[*http.Request](t)(http.NewRequestWithContext(ctx, method, nodes[at%len(nodes)].url+path, strings.NewReader(body)))
		req.Header.Set("Authorization", "Bearer "+allToken)
		req.Header.Set("Content-Type", "application/json")
		if method == "POST" {
			req.Header.Set("Cloakroom-Consistency", "linearizable")
		}
		resp, err := client.Do(req)
		if err != nil {
			return 0, nil
		}
		defer resp.Body.Close()
		answer, _ := io.ReadAll(resp.Body) // the status says enough about a write, and a cut page does not decode
		return resp.StatusCode, answer
	}
	return &uniquetest.Race{Send: send, Field: "email", Pause: 10 * time.Millisecond, Rand: rng}
}

func wantNoDuplicate(t *testing.T, race *uniquetest.Race) {
	t.Helper()
	var faults []string
	await(t, "all people are read", func() (ok bool) {
		faults, ok = race.Check()
		return ok
	})
	if len(faults) > 0 {
		t.Fatalf("%d faults, the first: %s", len(faults), faults[0])
	}
}
