package httpspec

import (
	"errors"
	"net"
	"os"
	"time"
)

// The bounds of [Drain].
const (
	drainBytes = 256 << 20
	drainStep  = 500 * time.Millisecond // equals net/http's rstAvoidanceDelay
	drainSteps = 60
	stallSteps = 10 // steps in a row that may pass without a byte
)

// Drain reads and wipes what a client still sends after the answer. Closing with
// unread input would reset the connection, and a client that writes its whole
// body before it reads would never see the answer (RFC 9112, 9.6).
//
// Drain takes up to 256 MiB. It reads for half a second, and goes on for up to 30
// seconds while patient returns true and the client does not pause for five. raw
// is the connection below TLS, so nothing is decrypted.
func Drain(raw net.Conn, patient func() bool) {
	drop := make([]byte, 16<<10)
	read, lastHeard := 0, 0
	for step := 1; step <= drainSteps; step++ {
		err := raw.SetReadDeadline(time.Now().Add(drainStep))
		for err == nil && read < drainBytes {
			var n int
			if n, err = raw.Read(drop); n > 0 {
				clear(drop[:n])
				read, lastHeard = read+n, step
			}
		}
		if !errors.Is(err, os.ErrDeadlineExceeded) || step-lastHeard >= stallSteps || !patient() {
			return
		}
	}
}
