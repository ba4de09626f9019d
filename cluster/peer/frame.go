package peer

import (
	"bufio"
	"encoding/binary"
	"errors"
	"io"
	"time"

	"cloakroom"
)

// Frames of a connection that carries calls. Integers are big-endian.
//
//	offset  size  content
//	0       4     length of what follows, 10 to 10 + MaxMessage
//	4       4     id of the call; 0 for all but request, reply, failure and void
//	8       1     kind
//	9       1     request: method; failure: outcome; else 0
//	10      4     request: milliseconds the caller waits, at least 1; else 0
//	14      …     request and reply: body; else empty
//
// The dialler sends the kinds request, ping, void and last. The other side sends reply, failure, pong
// and goAway. A void frame is a request that was cancelled before it was written; the server answers
// it with a failure, and ignores its method, time and body. A goAway frame asks the dialler to stop
// sending requests, and a last frame confirms that no request follows.
const (
	frameHead  = 14
	lengthSize = 4
	minFrame   = frameHead - lengthSize
)

type frameKind uint8

const (
	request frameKind = 1 + iota
	reply
	failure
	ping
	pong
	void
	goAway
	last
)

const kindOffset = 8

type frame struct {
	id     uint32
	kind   frameKind
	detail uint8 // method or outcome
	millis uint32
	size   int // bytes of body that follow
}

// outcome is the error code of a failure frame. The numbers are part of the protocol.
type outcome uint8

const (
	outcomeUnknown outcome = 1
	firstSentinel  outcome = 2 // this and higher codes stand for sentinels: the server did nothing
)

// sentinels lists the errors of Handle that reach the caller unchanged, in the order of their codes.
var sentinels = [...]error{
	cloakroom.ErrUnavailable,
	cloakroom.ErrOverloaded,
	cloakroom.ErrMalformed,
	cloakroom.ErrDenied,
	cloakroom.ErrStarting,
}

// outcomeOf returns the code for an error of Handle.
func outcomeOf(err error) outcome {
	if errors.Is(err, cloakroom.ErrOutcomeUnknown) {
		return outcomeUnknown
	}
	for i, sentinel := range sentinels {
		if errors.Is(err, sentinel) {
			return firstSentinel + outcome(i)
		}
	}
	return outcomeUnknown
}

func (o outcome) known() bool {
	return o >= outcomeUnknown && int(o) < int(firstSentinel)+len(sentinels)
}

func (o outcome) err() error {
	if o < firstSentinel {
		return cloakroom.ErrOutcomeUnknown
	}
	return sentinels[o-firstSentinel]
}

func (f *frame) append(dst, body []byte) []byte {
	dst = binary.BigEndian.AppendUint32(dst, uint32(minFrame+len(body)))
	dst = binary.BigEndian.AppendUint32(dst, f.id)
	dst = append(dst, byte(f.kind), f.detail)
	dst = binary.BigEndian.AppendUint32(dst, f.millis)
	return append(dst, body...)
}

var errFrame = errors.New("malformed frame")

// parseFrame parses a header of frameHead bytes. fromDialler says which side sent it.
func parseFrame(head []byte, fromDialler bool) (f frame, err error) {
	length := binary.BigEndian.Uint32(head)
	f = frame{
		id:     binary.BigEndian.Uint32(head[4:]),
		kind:   frameKind(head[kindOffset]),
		detail: head[9],
		millis: binary.BigEndian.Uint32(head[10:]),
	}
	if length < minFrame || length > minFrame+MaxMessage {
		return f, errFrame
	}
	f.size = int(length) - minFrame
	if f.kind.fromDialler() != fromDialler || !f.valid() {
		return f, errFrame
	}
	return f, nil
}

func (k frameKind) fromDialler() bool { return k == request || k == ping || k == void || k == last }

// valid reports whether the frame's fields are allowed for its kind.
func (f *frame) valid() bool {
	switch f.kind {
	case request:
		return f.millis > 0 && f.millis <= uint32(MaxCall/time.Millisecond)
	case reply:
		return f.millis == 0 && f.detail == 0
	case failure:
		return f.millis == 0 && outcome(f.detail).known() && f.size == 0
	case ping, pong, goAway, last:
		return *f == frame{kind: f.kind}
	case void:
		return true
	}
	return false
}

// readFrame reads a frame's header, but not its body.
func readFrame(r *bufio.Reader, fromDialler bool) (frame, error) {
	head, err := r.Peek(frameHead)
	if err != nil {
		return frame{}, err
	}
	f, err := parseFrame(head, fromDialler)
	if err == nil {
		_, err = r.Discard(frameHead)
	}
	return f, err
}

// readBody reads n bytes and appends them to dst. It grows dst as the bytes arrive, so that a false
// length in a header cannot make it allocate much memory.
func readBody(r io.Reader, dst []byte, n int) ([]byte, error) {
	const piece = 256 << 10
	for n > 0 {
		some := min(n, max(piece, len(dst)))
		from := len(dst)
		if cap(dst)-from < some {
			dst = append(make([]byte, 0, from+some), dst...)
		}
		dst = dst[:from+some]
		if _, err := io.ReadFull(r, dst[from:]); err != nil {
			return dst, err
		}
		n -= some
	}
	return dst, nil
}
