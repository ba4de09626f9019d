package peer

import (
	"errors"
	"io"
	"testing"
)

// A peer that sends pings and reads nothing is disconnected, like one that sends calls and reads nothing.
func TestPingsWithoutEndAreCut(t *testing.T) {
	s := &server{link: &link{port: &Port{cfg: Config{backlog: 100}}}, out: newSender(io.Discard, nil)}
	s.out.writing = true // as if a write were blocked
	for range 200 {
		if err := s.pong(); err != nil {
			if !errors.Is(err, errNotRead) {
				t.Errorf("got %v, want %v", err, errNotRead)
			}
			return
		}
	}
	t.Errorf("%d bytes of pongs wait", s.out.queued)
}

// A peer that kept sending farewells and read nothing used to fill its caller's memory.
func TestASecondGoAwayFrameIsAProtocolError(t *testing.T) {
	c := &caller{out: newSender(io.Discard, nil)}
	c.out.writing = true // as if a write were blocked
	for i, want := range []error{nil, errFrame} {
		if err := c.handleFrame(frame{kind: goAway}, nil); !errors.Is(err, want) {
			t.Errorf("farewell %d: got %v, want %v", i+1, err, want)
		}
	}
}
