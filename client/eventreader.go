package client

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"time"
)

// maxEventLine bounds one line of a stream, and the data of one event, in bytes.
const maxEventLine = 1 << 20

// eventReader reads server-sent events (HTML Living Standard, 9.2), as far as
// the server uses the format: lines end in \n, and an event has one line of
// data.
type eventReader struct {
	lines *bufio.Scanner
	heard func() // called for every line
}

func newEventReader(r io.Reader, heard func()) *eventReader {
	lines := bufio.NewScanner(r)
	lines.Buffer(make([]byte, 0, 4<<10), maxEventLine)
	return &eventReader{lines, heard}
}

// message is one server-sent event, not yet decoded.
type message struct {
	name, id string
	data     []byte // valid until the next message is read
}

// next returns the next message, or io.EOF after the last. It drops a message that the end of
// the stream cuts off.
func (r *eventReader) next() (message, error) {
	var m message
	for r.lines.Scan() {
		r.heard()
		line := r.lines.Bytes()
		if len(line) == 0 {
			if m.name != "" {
				return m, nil
			}
			m = message{}
			continue
		}
		field, value, _ := bytes.Cut(line, []byte(":"))
		value = bytes.TrimPrefix(value, []byte(" "))
		switch string(field) {
		case "event":
			m.name = string(value)
		case "id":
			m.id = string(value)
		case "data":
			if len(m.data)+len(value) > maxEventLine {
				return message{}, errReply
			}
			m.data = append(m.data, value...)
		}
	}
	if err := r.lines.Err(); err != nil {
		return message{}, err
	}
	return message{}, io.EOF
}

// event decodes the message. begun is a time before the request was sent, and now is when the
// message was read. It returns errSlept if this machine has slept since begun.
func (m *message) event(begun, now time.Time) (*Event, error) {
	elapsed, byWall := now.Sub(begun), now.Round(0).Sub(begun.Round(0))
	if byWall-elapsed > maxClockGap {
		return nil, errSlept
	}
	var data struct {
		Erased  []string `json:"erased"`
		Changed []string `json:"changed"`
		At      *int64   `json:"at_ms"`
		Lease   int64    `json:"lease_ms"`
	}
	if json.Unmarshal(m.data, &data) != nil {
		return nil, errReply
	}
	e := &Event{Cursor: m.id, Reset: m.name == "reset", hello: m.name == "hello"}
	var err1, err2 error
	e.Erased, err1 = appendIDs(nil, data.Erased)
	e.Changed, err2 = appendIDs(nil, data.Changed)
	if err1 != nil || err2 != nil || data.Lease < 0 || data.Lease > maxLease.Milliseconds() {
		return nil, errReply
	}
	e.lease = time.Duration(data.Lease) * time.Millisecond
	if data.At != nil {
		e.Known = now.Add(-ageOf(elapsed, byWall, time.Duration(*data.At)*time.Millisecond))
	}
	return e, nil
}

// maxLease is the longest read lease that the client accepts from a server.
const maxLease = time.Hour

// maxClockGap is how far the wall clock may gain on the monotonic clock during one connection.
// A larger gap suggests that the machine slept, and messages queued meanwhile would look current.
const maxClockGap = time.Second

// errSlept ends a connection, so that the client reconnects and measures from a new start.
var errSlept = errors.New("this machine slept, or its clock was set")

// ageOf returns an upper bound for the age of a message. at is the message's time since the
// server began the stream. elapsed and byWall are the time since the request was sent, on the
// monotonic and the wall clock. The stream began after the request was sent, so the bound holds
// however long the message was in transit. The result is never negative, which limits the effect
// of clocks that run at different rates.
func ageOf(elapsed, byWall, at time.Duration) time.Duration {
	return max(elapsed-at, byWall-at, 0)
}
