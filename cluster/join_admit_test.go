package cluster

import (
	"context"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"cloakroom/securemem"
)

// If two of the directory's three logs are damaged, it has lost its majority. The nodes must report that instead of just waiting.
func TestADirectoryThatLostItsMajoritySaysSo(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		f := newCrashDisks(t)
		h := newTestCluster(t, 3, 1, f.directoryOnly)
		f.settle(h)
		for _, name := range h.names() {
			h.kill(name)
		}
		f.damage(t, "n2")
		f.damage(t, "n3")
		told := &journal{}
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		var all sync.WaitGroup
		for _, name := range []string{"n1", "n2", "n3"} {
			memory, err := securemem.Open(securemem.Config{Lock: securemem.LockOff, Limit: 32 << 20})
			if err != nil {
				t.Fatal(err)
			}
			defer memory.Close()
			cfg := h.config(name, memory)
			for other, addr := range f.port {
				if other != name {
					cfg.Network.Seeds = append(cfg.Network.Seeds, addr)
				}
			}
			cfg.Logger = slog.New(slog.NewTextHandler(told, nil))
			all.Go(func() {
				if c, err := cfg.enter(ctx); err == nil {
					t.Errorf("%s came back", name)
					c.Close()
				}
			})
		}
		said := func() bool { return strings.Contains(told.String(), "came back without their logs") }
		for second := 0; second < 60 && !said(); second++ {
			advance(time.Second)
		}
		if !said() {
			t.Error("nobody says what is wrong")
		}
		cancel()
		all.Wait()
	})
}
