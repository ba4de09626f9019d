package httpspec

import (
	"bytes"
	"net"
	"os"
	"testing"
	"time"
)

// sender is a connection that delivers perStep more bytes each time its deadline is set.
type sender struct {
	net.Conn
	perStep, left int
	steps, sent   int
	buffer        []byte
}

func (s *sender) SetReadDeadline(time.Time) error {
	s.steps, s.left = s.steps+1, s.perStep
	return nil
}

func (s *sender) Read(p []byte) (int, error) {
	n := min(len(p), s.left)
	if n == 0 {
		return 0, os.ErrDeadlineExceeded
	}
	p[0], p[n-1] = 'x', 'x'
	s.buffer, s.left, s.sent = p, s.left-n, s.sent+n
	return n, nil
}

func TestDrainIsBoundedAndWipes(t *testing.T) {
	for _, c := range []struct {
		what                 string
		patient              bool
		perStep, steps, sent int
	}{
		{"without a token", false, 9, 1, 9},
		{"silent", true, 0, stallSteps, 0},
		{"slow", true, 1, drainSteps, drainSteps},
		{"endless", true, 2 * drainBytes, 1, drainBytes},
	} {
		s := &sender{perStep: c.perStep}
		Drain(s, func() bool { return c.patient })
		if left := bytes.Count(s.buffer, []byte("x")); s.steps != c.steps || s.sent != c.sent || left > 0 {
			t.Errorf("%s: %d steps, %d bytes, %d not wiped", c.what, s.steps, s.sent, left)
		}
	}
}
