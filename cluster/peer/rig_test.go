package peer

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"go.uber.org/goleak"

	"cloakroom/cluster/peer/peertest"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

var testCluster = [16]byte{0: 0xc1, 15: 0x0a}

// testKeys are the cluster's keys, which every genuine node has.
const testKeys = peertest.Keys("the cluster's")

// rig is a cluster of ports that share one registry of nodes.
type rig struct {
	t       testing.TB
	ca      *peertest.CA
	carrier Carrier // nil: TCP
	log     *logged

	mu           sync.Mutex
	nodes        map[string]entry
	incarnations int
}

type entry struct{ addr, incarnation string }

func newRig(t testing.TB, carrier Carrier) *rig {
	return &rig{t: t, ca: peertest.NewCA(t, testCluster), carrier: carrier, log: &logged{}, nodes: map[string]entry{}}
}

func (r *rig) newIncarnation() string {
	r.incarnations++
	return fmt.Sprintf("%032x", r.incarnations)
}

// config returns the Config of a node that echoes calls.
func (r *rig) config(node string) Config {
	r.mu.Lock()
	defer r.mu.Unlock()
	cfg := Config{
		Cluster: testCluster, Node: node, Incarnation: r.newIncarnation(),
		Certificate: r.ca.Node(node), Roots: r.ca.Roots(),
		Listen: "127.0.0.1:0", Carrier: r.carrier, Now: time.Now,
		Logger:  slog.New(slog.NewTextHandler(r.log, &slog.HandlerOptions{Level: slog.LevelDebug})),
		Resolve: r.resolve, Admit: r.admit, Prove: testKeys.Prove,
		Handle: func(_ context.Context, _ Peer, _ uint8, body []byte) ([]byte, error) { return body, nil },
	}
	if r.carrier != nil {
		cfg.Listen = node + ":1"
	} else { // in real time the test machine may stall for longer than the default timeouts
		cfg.Handshake, cfg.Stall = time.Minute, time.Minute
	}
	return cfg
}

// start opens a port and registers its node.
func (r *rig) start(node string, change ...func(*Config)) *Port {
	r.t.Helper()
	cfg := r.config(node)
	for _, f := range change {
		f(&cfg)
	}
	p, err := Open(cfg)
	if err != nil {
		r.t.Fatal(err)
	}
	r.t.Cleanup(p.Close)
	r.register(node, p.Addr(), cfg.Incarnation)
	return p
}

func (r *rig) register(node, addr, incarnation string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.nodes[node] = entry{addr, incarnation}
}

func (r *rig) remove(node string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.nodes, node)
}

func (r *rig) resolve(node string) (addr, incarnation string, ok bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	e, ok := r.nodes[node]
	return e.addr, e.incarnation, ok
}

func (r *rig) admit(node, incarnation string) error {
	if _, registered, ok := r.resolve(node); !ok || registered != incarnation {
		return errors.New("not registered")
	}
	return nil
}

// wrapping is a listener that passes each accepted connection through wrap.
type wrapping struct {
	net.Listener
	wrap func(net.Conn) net.Conn
}

func (l wrapping) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return l.wrap(conn), nil
}

// logged keeps what was logged.
type logged struct {
	mu  sync.Mutex
	all []byte
}

func (l *logged) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.all = append(l.all, b...)
	return len(b), nil
}

func (l *logged) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return string(l.all)
}

func contains(err error, text string) bool {
	return err != nil && strings.Contains(err.Error(), text)
}
