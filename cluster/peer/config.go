package peer

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"time"

	"cloakroom/cluster/cert"
)

// Peer identifies the other end of a connection. Node is proven by its certificate. Incarnation is the
// incarnation that the node reports. Admitted means that the node has proven that it has the cluster's
// keys, and that Config.Admit accepted its name and incarnation.
type Peer struct {
	Node, Incarnation string
	Admitted          bool
	Waiting           bool   // the peer has the certificate of a node awaiting admission, and cannot be called
	Boot              uint64 // its reported boot number, which grows at each start and while it runs; 0: no data folder
	// Key is the digest of its TLS key; see [KeyOf].
	Key [32]byte
	// Bound is a TLS exporter value: both ends of this connection have it, and no other connection does.
	Bound [32]byte
}

// AnonymousCaller identifies an unauthenticated caller: one that has no certificate.
type AnonymousCaller struct {
	Addr  string
	Bound [32]byte // see [Peer.Bound]
}

// Config configures a [Port].
type Config struct {
	Cluster     [16]byte
	Node        string // this node's name, as in its certificate
	Incarnation string // this incarnation's ID: 32 hex digits, new at every start
	Boot        uint64 // boot number of the node's data folder; 0: it has none

	// Certificate is this node's certificate, signed by the cluster's CA. If HandleAnonymous is set, the chain
	// must end with the root. Roots holds the cluster's CA. Port.Trust replaces both.
	Certificate tls.Certificate
	Roots       *x509.CertPool

	Listen    string           // host:port
	Advertise string           // the address that other nodes dial; default: the listener's address
	Carrier   Carrier          // default: TCP
	Now       func() time.Time // wall clock, for certificates
	Logger    *slog.Logger     // default: none

	// Resolve returns the address and the registered incarnation of a node.
	// It is called for every Call, so it must be fast.
	Resolve func(node string) (addr, incarnation string, ok bool)
	// Admit returns nil if the node is registered with that incarnation, and otherwise the reason to
	// refuse it. A certificate alone does not prove membership, because nodes get removed.
	Admit func(node, incarnation string) error
	// Handle answers a call. ctx ends with the caller's deadline or the
	// connection. body is valid until Handle returns. An error that wraps one
	// of the sentinels ErrUnavailable, ErrOverloaded, ErrMalformed,
	// ErrDenied or ErrStarting of the root package promises that nothing was
	// done, and the caller gets that sentinel; any other reaches the caller as
	// an unknown outcome.
	Handle func(ctx context.Context, from Peer, method uint8, body []byte) ([]byte, error)
	// Gossip takes ownership of a gossip connection that another node opened, and may keep it after
	// returning. The port cuts the connection when that node stops being a member, or the port is
	// closed; reads and writes then fail. nil: this node does not gossip.
	Gossip func(conn net.Conn, from Peer)
	// Prove returns a MAC of the statement under a key of the cluster. One MAC
	// reveals nothing about others. A peer without a proof is a guest, whatever its
	// certificate says. Prove is called once or twice for each connection, and
	// returns false while this node has no keys.
	Prove func(statement []byte) (proof [32]byte, ok bool)
	// Lineage returns the lineage of this node's cluster, or false while the node has no directory.
	// Superseded is called with the name of a node that has proven a newer lineage. If both are nil,
	// lineages are neither sent nor compared.
	Lineage    func() (Lineage, bool)
	Superseded func(by string)
	// Guests lists the methods open to a caller that has only a certificate. Newcomers lists the methods
	// open to a caller that also has the cluster's keys, but is not admitted as a member.
	Guests, Newcomers []uint8
	// Pin returns the digest of a node's registered TLS key. The node's certificate must have that key,
	// whether it dials or is dialled. If Pin is nil or returns false, any key is accepted.
	Pin func(node string) (key [32]byte, ok bool)
	// LateMethods lists the methods open to a guest whose certificate has expired, provided that it has
	// the key that Pin returns.
	LateMethods []uint8
	// HandleAnonymous answers an unauthenticated caller, so it must expect hostile input. Request and reply are at
	// most MaxAnonymousMessage bytes, and at most maxUnauthenticated calls run at a time. ctx ends with the
	// connection, or after a timeout. nil: unauthenticated callers are refused.
	HandleAnonymous func(ctx context.Context, from AnonymousCaller, request []byte) (reply []byte)

	// Handshake bounds a caller's wait for a new connection, and each of the three steps of an incoming handshake;
	// default 2 s.
	Handshake time.Duration
	// Stall is how long a write may make no progress, and how long a peer that owes
	// an answer may be silent, before its connection is cut; default 3 s.
	Stall time.Duration
	// NonMembers bounds the accepted connections that have not proven the cluster's keys; default 256.
	NonMembers int

	bodies, backlog int // default maxBodies and maxBacklog; tests set lower limits
}

const (
	defaultHandshake = 2 * time.Second
	defaultStall     = 3 * time.Second
)

// check fills defaults and reports every fault.
func (c *Config) check() error {
	if c.Carrier == nil {
		c.Carrier = TCP()
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	if c.Handshake == 0 {
		c.Handshake = defaultHandshake
	}
	if c.NonMembers <= 0 {
		c.NonMembers = maxNonMembers
	}
	if c.backlog == 0 {
		c.backlog = maxBacklog
	}
	if c.bodies == 0 {
		c.bodies = maxBodies
	}
	if c.Stall == 0 {
		c.Stall = defaultStall
	}
	faults := []error{cert.CheckNode(c.Node), checkIncarnation(c.Incarnation)}
	for _, field := range [...]struct {
		missing bool
		fault   string
	}{
		{c.Listen == "", "no address to listen on"},
		{c.Roots == nil, "no roots"},
		{c.Now == nil, "no clock"},
		{c.Resolve == nil || c.Admit == nil || c.Handle == nil || c.Prove == nil, "Resolve, Admit, Handle and Prove must be set"},
		{c.Handshake < 0 || c.Stall < 0, "negative time limit"},
	} {
		if field.missing {
			faults = append(faults, errors.New(field.fault))
		}
	}
	return errors.Join(append(faults, c.checkCertificate(&c.Certificate))...)
}

// checkCertificate reports a certificate of another node immediately, instead of
// at the first refused connection.
func (c *Config) checkCertificate(certificate *tls.Certificate) error {
	if len(certificate.Certificate) == 0 {
		return errors.New("no certificate")
	}
	leaf, err := x509.ParseCertificate(certificate.Certificate[0])
	if err != nil {
		return fmt.Errorf("read certificate: %w", err)
	}
	certificate.Leaf = leaf
	node, err := cert.NodeOf(leaf, c.Cluster)
	if err == nil && node != c.Node {
		err = fmt.Errorf("certificate: names node %q, this is %q", node, c.Node)
	}
	return err
}

func checkIncarnation(incarnation string) error {
	if raw, err := hex.DecodeString(incarnation); err != nil || len(raw) != 16 || incarnation != hex.EncodeToString(raw) {
		return errors.New("life: want 32 lower-case hex digits")
	}
	return nil
}

// StreamConfig configures the [Stream] of one raft replica.
type StreamConfig struct {
	Group, Generation uint32
	Replica           string // the replica's Raft server ID
	Address           string // the replica's virtual address, which Stream.Addr returns
	// Locate finds a replica of the group by its virtual address.
	Locate func(virtualAddr string) (node, addr, replica string, ok bool)
	// Admit returns the reason to refuse an incoming connection from the given replica, or nil.
	// It replaces Config.Admit, because the dialler's incarnation may not be registered yet.
	// nil: accept every replica of a node that Config.Admit accepts.
	Admit func(from Peer, replica string) error
	// CheckDialed is called after a dial with the node that answered. If it returns an error, the connection is
	// cut. nil: accept every node.
	CheckDialed func(at Peer) error
}

// virtual is the address of a replica.
type virtual string

func (virtual) Network() string  { return "cloakroom-raft" }
func (v virtual) String() string { return string(v) }

var _ net.Addr = virtual("")
