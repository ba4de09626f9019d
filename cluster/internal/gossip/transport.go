package gossip

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/memberlist"
)

const (
	// streamTimeout bounds a full state exchange, and each dial.
	streamTimeout = 3 * time.Second
	// maxStreamBytes is the most bytes that are read in one state exchange. A member's state takes about 200.
	maxStreamBytes = 1 << 20
	// idleTimeout is how long an unused packet connection stays open.
	idleTimeout = time.Minute
	// writeTimeout bounds the write of one packet.
	writeTimeout = time.Second
	// sendQueueLen bounds the outgoing packets queued for one member, and receiveQueueLen the incoming
	// packets queued for memberlist.
	sendQueueLen, receiveQueueLen = 32, 256
	// waitingStreams bounds the incoming state exchanges queued for memberlist.
	waitingStreams = 16
)

// transport implements memberlist's network on top of the cluster port. Like UDP, it drops a packet that
// it cannot queue immediately.
type transport struct {
	cfg     *Config
	packets chan *memberlist.Packet
	streams chan net.Conn
	sent    atomic.Uint64
	dropped atomic.Uint64
	ctx     context.Context // ends with Shutdown
	cancel  context.CancelFunc
	running sync.WaitGroup

	mu         sync.Mutex // guards what follows
	closed     bool
	sendQueues map[Member]*sendQueue
}

var _ memberlist.NodeAwareTransport = (*transport)(nil)

func newTransport(cfg *Config) *transport {
	t := &transport{cfg: cfg, sendQueues: map[Member]*sendQueue{},
		packets: make(chan *memberlist.Packet, receiveQueueLen), streams: make(chan net.Conn, waitingStreams)}
	t.ctx, t.cancel = context.WithCancel(context.Background())
	return t
}

// virtual is the address of a member in the gossip: a private IPv6 address derived from its incarnation.
type virtual Member

func (virtual) Network() string  { return "cloakroom-gossip" }
func (v virtual) String() string { return net.JoinHostPort(v.ip().String(), "1") }
func (v virtual) ip() (ip net.IP) {
	ip = make(net.IP, net.IPv6len)
	incarnation, _ := hex.DecodeString(v.Incarnation) // parseName has validated it
	copy(ip[1:], incarnation)
	ip[0] = 0xfd
	return ip
}

// FinalAdvertiseAddr returns the address that is gossiped.
func (t *transport) FinalAdvertiseAddr(string, int) (net.IP, int, error) {
	return virtual(t.cfg.Self).ip(), 1, nil
}

var errNameless = errors.New("gossip goes to names only")

// WriteTo and DialTimeout always fail, because this transport routes by name, not by address.
func (t *transport) WriteTo([]byte, string) (time.Time, error) { return time.Time{}, errNameless }
func (t *transport) DialTimeout(string, time.Duration) (net.Conn, error) {
	return nil, errNameless
}

func (t *transport) PacketCh() <-chan *memberlist.Packet { return t.packets }
func (t *transport) StreamCh() <-chan net.Conn           { return t.streams }

// WriteToAddress queues a packet, or drops it. It never blocks.
func (t *transport) WriteToAddress(b []byte, to memberlist.Address) (time.Time, error) {
	now := t.cfg.Now()
	m, ok := parseName(to.Name)
	if !ok {
		return now, errNameless
	}
	if len(b) > maxPacket {
		return now, fmt.Errorf("packet of %d bytes: %w", len(b), errPacket)
	}
	if !t.cfg.registered(m) || !t.push(m, b) {
		t.dropped.Add(1)
		return now, nil
	}
	t.sent.Add(1)
	return now, nil
}

// DialAddressTimeout opens a connection for a full state exchange.
func (t *transport) DialAddressTimeout(to memberlist.Address, timeout time.Duration) (net.Conn, error) {
	m, ok := parseName(to.Name)
	if !ok {
		return nil, errNameless
	}
	if !t.cfg.registered(m) {
		return nil, errUnknown
	}
	ctx, cancel := context.WithTimeout(t.ctx, timeout)
	defer cancel()
	conn, err := t.connect(ctx, m, streams)
	if err != nil {
		return nil, err
	}
	return &stream{Conn: conn, left: maxStreamBytes}, nil
}

// connect dials a member, and sends the byte that gives the connection's purpose.
func (t *transport) connect(ctx context.Context, m Member, purpose byte) (net.Conn, error) {
	conn, err := t.cfg.Dial(ctx, m.Node)
	if err != nil {
		return nil, err
	}
	if err := writeInTime(ctx, conn, []byte{purpose}); err != nil {
		conn.Close()
		return nil, err
	}
	return conn, nil
}

// writeInTime writes b, and closes the connection if ctx ends first.
func writeInTime(ctx context.Context, conn net.Conn, b []byte) error {
	stop := context.AfterFunc(ctx, func() { conn.Close() })
	defer stop()
	_, err := conn.Write(b)
	return err
}

// Shutdown drops all queued packets and exchanges, and waits for the sending goroutines.
// Both Close and memberlist call it.
func (t *transport) Shutdown() error {
	t.mu.Lock()
	t.closed = true
	t.mu.Unlock()
	t.cancel()
	t.running.Wait()
	for {
		select {
		case conn := <-t.streams:
			conn.Close()
		default:
			return nil
		}
	}
}

// stream is the connection of a state exchange. It limits how many bytes are read.
type stream struct {
	net.Conn
	left int // bytes
}

var errLong = errors.New("more than an exchange may have")

func (s *stream) Read(b []byte) (int, error) {
	if s.left == 0 {
		return 0, errLong
	}
	n, err := s.Conn.Read(b[:min(len(b), s.left)])
	s.left -= n
	return n, err
}
