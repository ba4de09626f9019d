//go:build linux

package hosts

import (
	"os/exec"
	"strings"
	"testing"
	"time"
)

// In a container with little memory, a node detects its limit. It refuses deposits before the kernel kills it, keeps answering, and
// restarts with all its data.
func TestANodeInASmallContainerRefusesDepositsBeforeItIsOOMKilled(t *testing.T) {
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
	inside()
	if err := n.Settled(1); err != nil {
		t.Error(err)
	}
}
