package cluster

import (
	"bytes"
	"context"
	"log/slog"
	"sync"
	"testing"
	"time"

	"cloakroom/securemem"
)

// Two of three logs that are damaged at once are the directory's end, and no
// reason to wait in silence.
func TestADirectoryThatLostItsMajoritySaysSo(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		f := newFolders(t)
		h := newHouse(t, 3, 1, f.change)
		f.settle(h)
		for _, name := range h.names() {
			h.kill(name)
		}
		h.damage(f, "n2")
		h.damage(f, "n3")
		told := &alarm{word: []byte("came back without their logs"), rung: make(chan struct{})}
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
				if c, err := New(ctx, cfg); err == nil {
					t.Errorf("%s came back", name)
					c.Close()
				}
			})
		}
		select {
		case <-told.rung:
		case <-time.After(60 * time.Second):
			t.Error("nobody says what is wrong")
		}
		cancel()
		all.Wait()
	})
}

// alarm is a log that rings when it has a word in it.
type alarm struct {
	word []byte
	rung chan struct{}
	once sync.Once
}

func (a *alarm) Write(line []byte) (int, error) {
	if bytes.Contains(line, a.word) {
		a.once.Do(func() { close(a.rung) })
	}
	return len(line), nil
}
