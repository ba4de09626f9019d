//go:build linux

package hosts

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestANodeThatWaitsJoinsWithEachNewTokenAndOnlyAPodOutlivesItsRemoval(t *testing.T) {
	t.Parallel()
	f := newFleet(t, nil)
	n1 := f.BootstrapThree()
	served := f.depositPeople(n1, 20)
	n4 := f.Node("n4")
	path := filepath.Join(t.TempDir(), "n4")
	mount := func(token string) {
		must(t, os.WriteFile(path+".new", []byte(token), 0o600))
		must(t, os.Rename(path+".new", path))
	}
	p := n4.start(n4.Place.Command(t.Context(), "env", "KUBERNETES_SERVICE_HOST=kubernetes",
		f.Program, "node", "run", "--config", n4.Config(), "--wait", "--join-token-file", path))
	awaitLog := func(text string, count int) {
		t.Helper()
		Await(t, defaultTimeout, func() error {
			if got := strings.Count(p.Log(), text); got != count {
				return fmt.Errorf("the log has %q %d times, want %d", text, got, count)
			}
			return nil
		})
	}
	awaitLog("when a token appears", 1)
	mount("two words")
	awaitLog("holds more than one token", 1)

	gone := newFleet(t, nil).Bootstrap("n1")
	unreachable := gone.Do("operator", "join-token", "create")
	gone.Process().Kill()
	mount(unreachable)
	p.AwaitLine(t, "was not let in", defaultTimeout)

	removeWhenReady := func(count int) {
		t.Helper()
		awaitLog("node ready", count)
		n1.Do("operator", "health", "--wait", "--nodes", "4")
		served(n4)
		n1.Do("operator", "nodes", "drain", "n4")
		n1.Do("operator", "nodes", "remove", "n4")
	}
	awaitWaiting := func() {
		t.Helper()
		awaitLog("by lowering replicas", 1)
		if out, _, code := f.Try(append([]string{"health", "--node"}, n4.At("operator")[:2]...)...); code != 3 || !strings.Contains(out, "was removed") {
			t.Errorf("health at the removed node: exit code %d: %s", code, out)
		}
	}
	mount(n1.Do("operator", "join-token", "create"))
	awaitLog("node ready", 1)
	mount(n1.Do("operator", "join-token", "create")) // it must not undo the removal
	removeWhenReady(1)
	awaitWaiting()
	mount(n1.Do("operator", "join-token", "create"))
	awaitLog("node ready", 2)

	// Outside a pod, a removal ends the process, and only the next start waits.
	n4.stop()
	p = n4.startWith("--wait", "--join-token-file", path)
	for _, join := range []func(){
		func() { mount(n1.Do("operator", "join-token", "create")) },
		func() { f.Do("node", "join", "--config", n4.Config(), "--join-token-file", f.JoinToken(n1, "n4")) },
		nil,
	} {
		removeWhenReady(1)
		if code := p.AwaitEnd(t, defaultTimeout); code != 1 {
			t.Errorf("a removed node outside a pod: exit code %d, want 1", code)
		}
		p = n4.startWith("--wait", "--join-token-file", path)
		awaitWaiting()
		if join != nil {
			join()
		}
	}
	n4.stop()
	if code := n4.Start(path).AwaitEnd(t, defaultTimeout); code != 1 {
		t.Errorf("without --wait: exit code %d, want 1", code)
	}
}
