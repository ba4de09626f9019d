package peer

import (
	"context"
	"errors"
	"net"
	"sync"
	"testing"
	"time"
)

// stuck is a carrier on which every dial hangs until its context ends.
type stuck struct {
	Carrier
	mu   sync.Mutex
	now  map[string]int
	most map[string]int
}

func (s *stuck) Dial(ctx context.Context, addr string) (net.Conn, error) {
	s.mu.Lock()
	s.now[addr]++
	s.most[addr] = max(s.most[addr], s.now[addr])
	s.mu.Unlock()
	<-ctx.Done()
	s.mu.Lock()
	s.now[addr]--
	s.mu.Unlock()
	return nil, ctx.Err()
}

func (s *stuck) at(addr string) (now, most int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.now[addr], s.most[addr]
}

// With little CPU, a hundred simultaneous handshakes would all time out, so only a few run at a time. Dials to another address do not
// wait for them.
func TestDialsToOneAddressQueue(t *testing.T) {
	carrier := &stuck{Carrier: TCP(), now: map[string]int{}, most: map[string]int{}}
	r := newRig(t, nil)
	p := r.start("a", func(cfg *Config) { cfg.Carrier, cfg.Handshake = carrier, time.Minute })
	ctx, cancel := context.WithCancel(t.Context())
	var dialling sync.WaitGroup
	for range 100 {
		dialling.Go(func() {
			if _, err := p.dial(ctx, "silent:1", hello{kind: calls}); !errors.Is(err, ErrUnreachable) {
				t.Errorf("got %v", err)
			}
		})
	}
	dialling.Go(func() { p.dial(ctx, "other:1", hello{kind: calls}) })
	deadline := time.After(10 * time.Second)
	for {
		_, other := carrier.at("other:1")
		now, _ := carrier.at("silent:1")
		p.mu.Lock()
		waiting := p.dialLimiters["silent:1"] != nil && p.dialLimiters["silent:1"].users == 100
		p.mu.Unlock()
		if now == maxDialling && other == 1 && waiting {
			break
		}
		select {
		case <-deadline:
			t.Fatalf("%d dials at work, and %d to the other address", now, other)
		case <-time.NewTimer(time.Millisecond).C:
		}
	}
	cancel()
	dialling.Wait()
	if _, most := carrier.at("silent:1"); most != maxDialling {
		t.Errorf("%d concurrent dials, want %d", most, maxDialling)
	}
	if n := len(p.dialLimiters); n != 0 {
		t.Errorf("%d addresses are remembered that nobody dials", n)
	}
}

// unreadCarrier is a carrier whose connections nobody reads.
type unreadCarrier struct {
	Carrier
	dialled bool
}

func (d *unreadCarrier) Dial(context.Context, string) (net.Conn, error) {
	d.dialled = true
	conn, _ := net.Pipe()
	return conn, nil
}

// After a stall, nodes that were short of CPU used to keep starting handshakes and never finish one.
func TestAHandshakeTimeoutLowersTheDialLimitForItsAddress(t *testing.T) {
	carrier := &unreadCarrier{Carrier: TCP()}
	p := newRig(t, nil).start("a", func(cfg *Config) { cfg.Carrier, cfg.Handshake = carrier, time.Hour })
	acquireDialSlot := func(limit time.Duration) error {
		ctx, cancel := context.WithTimeout(t.Context(), limit)
		defer cancel()
		leave, err := p.acquireDialSlot(ctx, "busy:1")
		if err == nil {
			t.Cleanup(leave)
		}
		return err
	}
	if err := acquireDialSlot(time.Hour); err != nil { // keeps the address in use
		t.Fatal(err)
	}
	for !carrier.dialled {
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
		_, err := p.dial(ctx, "busy:1", hello{kind: calls})
		if cancel(); !errors.Is(err, ErrUnreachable) {
			t.Fatalf("got %v", err)
		}
	}
	for range maxDiallingSlow {
		if err := acquireDialSlot(time.Hour); err != nil {
			t.Fatal(err)
		}
	}
	if acquireDialSlot(40*time.Millisecond) == nil {
		t.Errorf("more than %d dials got a place", maxDiallingSlow)
	}
}
