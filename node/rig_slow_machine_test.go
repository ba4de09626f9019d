package node_test

import (
	"context"
	"net"
	"sync/atomic"
	"time"

	"cloakroom/cluster/disk"
	"cloakroom/cluster/peer"
)

// slowMachine is a node's file system with a delay in place of each fsync. It can also make the node's network stutter.
type slowMachine struct {
	disk.FS
	fsync    atomic.Int64 // a time.Duration
	stutters atomic.Bool
	deaf     atomic.Bool  // what arrives is discarded
	latency  atomic.Int64 // a time.Duration, by which what arrives is late
}

type slowMachineFile struct {
	disk.File
	machine *slowMachine
}

func (m *slowMachine) Create(name string) (disk.File, error) {
	f, err := m.FS.Create(name)
	return slowMachineFile{f, m}, err
}

func (m *slowMachine) Edit(name string) (disk.File, error) {
	f, err := m.FS.Edit(name)
	return slowMachineFile{f, m}, err
}

func (m *slowMachine) SyncDir(string) error {
	if delay := time.Duration(m.fsync.Load()); delay > 0 {
		<-time.After(delay)
	}
	return nil
}

func (f slowMachineFile) Sync() error { return f.machine.SyncDir("") }

type stutteringCarrier struct {
	peer.Carrier
	machine *slowMachine
}

type stutteringListener struct {
	net.Listener
	machine *slowMachine
}

type stutteringConn struct {
	net.Conn
	machine *slowMachine
}

func (c stutteringCarrier) Listen(addr string) (net.Listener, error) {
	l, err := c.Carrier.Listen(addr)
	return stutteringListener{l, c.machine}, err
}

func (c stutteringCarrier) Dial(ctx context.Context, addr string) (net.Conn, error) {
	conn, err := c.Carrier.Dial(ctx, addr)
	return stutteringConn{conn, c.machine}, err
}

func (l stutteringListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	return stutteringConn{conn, l.machine}, err
}

// Read holds back what arrives in the first 2.2 s of every 5 s, while the machine stutters.
func (c stutteringConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	for err == nil && c.machine.deaf.Load() {
		n, err = c.Conn.Read(p)
	}
	if latency := time.Duration(c.machine.latency.Load()); err == nil && latency > 0 {
		<-time.After(latency)
	}
	if err == nil && c.machine.stutters.Load() {
		<-time.After(time.Until(time.Now().Truncate(5 * time.Second).Add(2200 * time.Millisecond)))
	}
	return n, err
}
