package cluster

import (
	"context"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"cloakroom/cluster/directory"
	"cloakroom/cluster/peer"
	"cloakroom/cluster/replica"
	"cloakroom/internal/test/simnet"
)

// Each attempt at the ledger used to be given up after a second, and proposed again.
func TestAnErasureIsRecordedOnceWhenACommitTakesOverASecond(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		var slow atomic.Bool
		var proposed atomic.Int64
		f := newCrashDisks(t)
		h := newTestCluster(t, 3, 1, func(name string, cfg *nodeConfig) {
			f.directoryOnly(name, cfg)
			cfg.SealDirectory = func(dst []byte, group, generation uint32, data []byte) ([]byte, error) {
				var cmd directory.Command
				if slow.Load() && directory.Decode(data, &cmd) == nil && cmd.RecordErasures != nil {
					proposed.Add(1)
					<-time.After(2500 * time.Millisecond)
				}
				return seal(dst, group, generation, data)
			}
		})
		slow.Store(true)
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		for i, name := range h.names() {
			if err := h.node(name).RecordErasure(ctx, erased(uint64(i+1))); err != nil {
				t.Errorf("at %s: %v", name, err)
			}
		}
		if got := proposed.Load(); got != 3 {
			t.Errorf("got %d proposals, want 3", got)
		}
	})
}

// onOwnHosts starts three nodes, each on its own host of a network. wrap returns a host's carrier.
func onOwnHosts(t *testing.T, shards int, wrap func(*simnet.Host) peer.Carrier) (*testCluster, *simnet.Net) {
	network, err := simnet.New(simnet.Config{Seed: 1})
	if err != nil {
		t.Fatal(err)
	}
	return newTestClusterOver(t, nil, 3, shards, func(name string, cfg *nodeConfig) {
		host, err := network.Start(name)
		if err != nil {
			t.Fatal(err)
		}
		cfg.Network.Carrier = wrap(host)
		cfg.Network.Listen = name + ":1"
	}), network
}

// The connection to a hung node is cut only after three seconds.
func TestAnErasureStopsWaitingForAHungLeaderOnceANewOneIsElected(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		h, network := onOwnHosts(t, 1, func(host *simnet.Host) peer.Carrier { return host })
		network.Pause("n1") // the founder leads
		defer network.Heal()
		recorded := make(chan error, 1)
		go func() { recorded <- h.node("n2").RecordErasure(t.Context(), erased(1)) }() // ends with the test
		h.await("another node leads", func() (bool, string) {
			leader := h.node("n2").Status().Directory.Leader
			return leader == "n2" || leader == "n3", leader
		})
		select {
		case err := <-recorded:
			if err != nil {
				t.Error(err)
			}
		case <-time.After(1200 * time.Millisecond):
			t.Error("the erasure still waits")
		}
	})
}

// starvedHost is a host that needs a long time to answer a handshake while starved is set.
type starvedHost struct {
	peer.Carrier
	starved *atomic.Bool
}

func (s starvedHost) Listen(addr string) (net.Listener, error) {
	l, err := s.Carrier.Listen(addr)
	return starvedListener{l, s.starved}, err
}

type starvedListener struct {
	net.Listener
	starved *atomic.Bool
}

func (l starvedListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil || !l.starved.Load() {
		return conn, err
	}
	return &starvedConn{Conn: conn}, nil
}

// starvedConn delays its first two writes, which belong to the handshake.
type starvedConn struct {
	net.Conn
	writes atomic.Int64
}

func (c *starvedConn) Write(b []byte) (int, error) {
	if c.writes.Add(1) <= 2 {
		<-time.After(1200 * time.Millisecond)
	}
	return c.Conn.Write(b)
}

// Every handshake used to be cut shortly before its end, and begun again.
func TestAStarvedClusterRecoversFromAPartition(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		var starved atomic.Bool
		h, network := onOwnHosts(t, 2, func(host *simnet.Host) peer.Carrier { return starvedHost{host, &starved} })
		starved.Store(true)
		network.Break("n1", "n2")
		network.Break("n1", "n3")
		network.Break("n2", "n3")
		h.await("the leader steps down", func() (bool, string) {
			return !h.node("n1").groups.Dir.Member().Replica.Leads(), "it leads"
		})
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		for i, name := range h.names() {
			if err := h.node(name).depositWithRetry(ctx, 0, uint64(i+1), "value"); err != nil {
				t.Fatalf("at %s: %v", name, err)
			}
		}
		h.awaitTolerance(1)
	})
}

// pipeStream is a replica's stream on which only a test connects.
type pipeStream struct {
	replica.Stream
	conns  chan net.Conn
	closed chan struct{}
}

func (s *pipeStream) Accept() (net.Conn, error) {
	select {
	case conn := <-s.conns:
		return conn, nil
	case <-s.closed:
		return nil, net.ErrClosed
	}
}

func (s *pipeStream) Close() error {
	close(s.closed)
	return s.Stream.Close()
}

// callElection sends the message by which an only voter starts its own election.
func (s *pipeStream) callElection() error {
	near, far := net.Pipe()
	defer near.Close()
	s.conns <- far
	transport := raft.NewNetworkTransport(oneConn{conn: near}, 1, time.Second, io.Discard)
	defer transport.Close()
	header := raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax}
	return transport.TimeoutNow("", "", &raft.TimeoutNowRequest{RPCHeader: header}, new(raft.TimeoutNowResponse))
}

// oneConn is a raft.StreamLayer with one outgoing connection.
type oneConn struct{ conn net.Conn }

func (o oneConn) Dial(raft.ServerAddress, time.Duration) (net.Conn, error) { return o.conn, nil }
func (o oneConn) Addr() net.Addr                                           { return o.conn.LocalAddr() }
func (oneConn) Accept() (net.Conn, error)                                  { return nil, net.ErrClosed }
func (oneConn) Close() error                                               { return nil }

// On a busy machine a new shard can elect itself by its timeout, before its own call for an election arrives. The
// founder then used to exit with "start shards: no leader here".
func TestAFounderStartsThoughALateElectionDeposesIt(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		stream := &pipeStream{conns: make(chan net.Conn), closed: make(chan struct{})}
		var late sync.Once
		h := newTestCluster(t, 1, 1, func(_ string, cfg *nodeConfig) {
			cfg.rewire = func(c *Cluster) {
				c.replicas.NewReplica = func(conf replica.Config) (*replica.Replica, error) {
					if conf.Group == directory.DirectoryGroup.String() {
						return replica.New(conf)
					}
					stream.Stream = conf.Stream
					conf.Stream = stream
					conf.Intercept = func(steps *replica.Steps) {
						steps.BeforeStore = func() { <-time.After(100 * time.Millisecond) }
					}
					return replica.New(conf)
				}
			}
			cfg.SealBatch = func(dst []byte, group, generation uint32, data []byte) ([]byte, error) {
				late.Do(func() {
					if err := stream.callElection(); err != nil {
						t.Error(err)
					}
				})
				return seal(dst, group, generation, data)
			}
		})
		if err := h.node("n1").deposit(t.Context(), 0, 1, "value"); err != nil {
			t.Error(err)
		}
	})
}
