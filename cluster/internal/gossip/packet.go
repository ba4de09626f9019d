package gossip

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"net"

	"github.com/hashicorp/memberlist"
)

// A connection begins with one byte that gives its purpose. After 's', memberlist uses the connection for
// a full state exchange. After 'p', the dialler sends packets, each in this format:
//
//	offset  size  content
//	0       2     length n of the packet, 1 to 8192, big-endian
//	2       n     memberlist's packet
const (
	packets = 'p'
	streams = 's'

	maxPacket = 8 << 10 // bytes
)

var errPacket = errors.New("packet of a length that is not allowed")

func appendPacket(dst, b []byte) []byte {
	return append(binary.BigEndian.AppendUint16(dst, uint16(len(b))), b...)
}

// readPacket reads the next packet into a new buffer.
func readPacket(r io.Reader) ([]byte, error) {
	var head [2]byte
	if _, err := io.ReadFull(r, head[:]); err != nil {
		return nil, err
	}
	n := int(binary.BigEndian.Uint16(head[:]))
	if n == 0 || n > maxPacket {
		return nil, errPacket
	}
	b := make([]byte, n)
	if _, err := io.ReadFull(r, b); err != nil {
		return nil, err
	}
	return b, nil
}

// serve handles a connection that a member opened. It hands a state exchange to memberlist, or forwards
// packets until the connection fails or the transport is closed.
func (t *transport) serve(conn net.Conn, from Member) {
	purpose, err := t.readPurpose(conn)
	switch {
	case err != nil:
	case purpose == streams && t.offer(&stream{Conn: conn, left: maxStreamBytes}):
		return // memberlist closes it
	case purpose == packets:
		stop := context.AfterFunc(t.ctx, func() { conn.Close() })
		defer stop()
		t.receive(conn, from)
	}
	conn.Close()
}

// readPurpose reads the first byte of a connection, which gives its purpose.
func (t *transport) readPurpose(conn net.Conn) (byte, error) {
	ctx, cancel := context.WithTimeout(t.ctx, streamTimeout)
	defer cancel()
	stop := context.AfterFunc(ctx, func() { conn.Close() })
	defer stop()
	var purpose [1]byte
	_, err := io.ReadFull(conn, purpose[:])
	return purpose[0], err
}

// offer queues a state exchange for memberlist. It returns false if the queue is full or closed.
func (t *transport) offer(conn net.Conn) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.closed {
		return false
	}
	select {
	case t.streams <- conn:
		return true
	default:
		return false
	}
}

// receive forwards packets to memberlist until a read fails. It drops them while memberlist's queue is full.
func (t *transport) receive(conn net.Conn, from Member) {
	for {
		b, err := readPacket(conn)
		if err != nil {
			return
		}
		select {
		case t.packets <- &memberlist.Packet{Buf: b, From: virtual(from), Timestamp: t.cfg.Now()}:
		default:
			t.dropped.Add(1)
		}
	}
}
