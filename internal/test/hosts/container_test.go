//go:build linux

package hosts

import (
	"fmt"
	"net/http"
	"os/exec"
	"strings"
	"testing"
	"time"
)

// In a container with little memory, a node detects its limit. It refuses deposits before the kernel kills it, keeps answering
// however many people its callers read, and restarts with all its data.
func TestANodeInASmallContainerIsNotOOMKilledByDepositsOrReads(t *testing.T) {
	t.Parallel()
	procs := Container(t, 160<<20)
	f := fleetAsRoot(t, nil)
	f.Memory, f.Shards = "lock: off", 16
	n := f.Bootstrap("n1")
	token := f.Principal(n, "worker", workerGrant...)
	inside := func() {
		must(t, n.Process().Stop(30*time.Second))
		run := "echo $$ > " + procs + " && exec " + f.Program + " node run --config " + n.Config()
		p := n.start(exec.Command("sh", "-c", run))
		p.AwaitLine(t, "stage=sealed", defaultTimeout)
		f.write("share", f.Shares[0])
		f.Do(append([]string{"unseal", "--share-file", f.token("share")}, n.At("operator")[:2]...)...)
		p.AwaitLine(t, readyLine, defaultTimeout)
	}
	inside()
	client := f.Client()
	defer client.CloseIdleConnections()
	person := `{"fields":{"display_name":"` + strings.Repeat("x", 200) + `"}}`
	batch := `{"subjects":[` + strings.Repeat(person+",", 499) + person + `]}`
	stored := 0
	for refused := 0; refused < 3; {
		a := n.send(client, token, "POST", "/v1/subjects/batch", batch)
		switch {
		case a.err != nil:
			t.Fatalf("after %d people: %v\n%s", stored, a.err, n.Process().Log())
		case a.code == 200:
			stored += 500
		case a.code == 503 || a.code == 507:
			refused++
		default:
			t.Fatal(a)
		}
		if stored > 2_000_000 {
			t.Fatal("it takes more than there is")
		}
	}
	t.Logf("%d people, then deposits are refused", stored)
	if stored < 50_000 {
		t.Error("that is not much")
	}
	for job := range 3 { // the sets of these twelve budgets would take about 160 MiB
		name := fmt.Sprint("job", job)
		grant := []string{"--action", "resolve", "--all-fields"}
		for _, window := range []string{"1h", "6h", "1d", "7d"} {
			grant = append(grant, "--budget", "20000000/"+window)
		}
		resolveUnknownPeople(t, n, client, f.Principal(n, name, grant...), 1_200_000)
	}
	inside()
	if err := n.Settled(1); err != nil {
		t.Error(err)
	}
}

// resolveUnknownPeople asks for that many different pseudonyms. They count against a budget although nobody has them.
func resolveUnknownPeople(t *testing.T, n *Node, client *http.Client, token string, count int) {
	t.Helper()
	var ids []string
	for i := range 1000 {
		ids = append(ids, fmt.Sprintf(`"PAGENUMB-0000-4000-8000-%012x"`, i))
	}
	page := `{"fields":["display_name"],"ids":[` + strings.Join(ids, ",") + `]}`
	for i := range count / len(ids) {
		a := n.send(client, token, "POST", "/v1/resolve", strings.ReplaceAll(page, "PAGENUMB", fmt.Sprintf("%08x", i)))
		if a.err != nil || a.code != 200 {
			t.Fatalf("page %d: %v\n%s", i, a, n.Process().Log())
		}
	}
}
