//go:build linux

package hosts

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"
)

// deposit stores that many subjects, in batches.
func (f *Fleet) deposit(t *testing.T, token string, subjects int) {
	t.Helper()
	const batch = 5000
	client, nodes := f.Client(), f.Serving()
	defer client.CloseIdleConnections()
	client.Timeout = 2 * time.Minute
	var all sync.WaitGroup
	work := make(chan int)
	for range 4 {
		all.Go(func() { // ends when work is closed
			for from := range work {
				var body strings.Builder
				body.WriteString(`{"subjects":[`)
				for i := from; i < min(from+batch, subjects); i++ {
					fmt.Fprintf(&body, `{"fields":{"display_name":"Person %d"}},`, i)
				}
				text := strings.TrimSuffix(body.String(), ",") + "]}"
				if a := nodes[from/batch%len(nodes)].send(client, token, "POST", "/v1/subjects/batch", text); a.code != 200 {
					t.Errorf("deposit %d subjects: %v", batch, a)
				}
			}
		})
	}
	for from := 0; from < subjects; from += batch {
		work <- from
	}
	close(work)
	all.Wait()
}

// joinsAndLeaves repeatedly adds nodes and removes them, drained or dead. A remaining node's
// descriptors, locked memory and goroutines must not grow. JOINS sets the number of rounds.
func joinsAndLeaves(t *testing.T, f *Fleet, n1 *Node) {
	f.deposit(t, f.Principal(n1, "worker", workerGrant...), 1000)
	const warm = 1 // warm-up rounds, after which all one-time allocations have happened
	var before Resources
	begun, joins := time.Now(), rounds("JOINS", 2)
	for i := range warm + joins {
		if i == warm {
			before = n1.resources(t)
		}
		name := fmt.Sprintf("guest%d", i)
		f.Join(n1, name)
		if guest := f.Node(name); i%2 == 0 {
			n1.Do("operator", "nodes", "drain", name)
			n1.Do("operator", "nodes", "remove", name)
			guest.Process().AwaitEnd(t, defaultTimeout)
		} else {
			guest.Process().Kill()
			n1.Do("operator", "nodes", "remove", name, "--dead")
		}
		f.AwaitSettled(3, time.Minute)
	}
	t.Logf("%d joins and leaves in %v", warm+joins, time.Since(begun).Round(time.Second))
	Await(t, time.Minute, func() error {
		now := n1.resources(t)
		if !now.Within(before) {
			return fmt.Errorf("before %+v, now %+v", before, now)
		}
		t.Logf("before %+v, now %+v", before, now)
		return nil
	})
}

func (n *Node) resources(t *testing.T) Resources {
	t.Helper()
	r, err := n.Resources()
	must(t, err)
	return r
}
