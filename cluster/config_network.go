package cluster

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"

	"cloakroom/cluster/directory"
	"cloakroom/cluster/peer"
)

// Network is a node's place among others.
type Network struct {
	Listen    string   // host:port of the cluster port
	Advertise string   // what others dial; default: what Listen came to
	Zone      string   // what fails together with this node; may be empty
	Seeds     []string // addresses of nodes to join; none: found a new cluster
	// Moved returns the address that a node has moved to, or "". It may be nil.
	Moved func(node string) string
	// Found returns further addresses at which nodes were met. It may be nil.
	Found func() []string
	// Retire has this node finish its callers' requests, because it is about to be removed.
	// It returns when that is done or ctx ends. It may be nil.
	Retire func(ctx context.Context) error

	Certificate tls.Certificate // of this node
	Roots       *x509.CertPool  // the cluster's CA
	Carrier     peer.Carrier    // default: TCP

	// Gossip has nodes tell each other whom they hear: hints, and nothing
	// depends on them. Simulations leave it out.
	Gossip bool
	Gate   Gate // how others get in here

	API  string // host:port of the node's front door, for lists; may be empty
	Boot uint64 // of the node's folder, Disk's if there is one; 0: it has none, and a TLS key for this life only
}

// check returns the faults of a network.
func (n *Network) validate() []error {
	var errs []error
	if n.Listen == "" {
		errs = append(errs, errors.New("cluster: Network.Listen is missing"))
	}
	if len(n.Certificate.Certificate) == 0 || n.Roots == nil {
		errs = append(errs, errors.New("cluster: Network.Certificate and Network.Roots are needed"))
	}
	if n.Gate.Prove == nil {
		errs = append(errs, errors.New("cluster: Network.Gate.Prove is missing"))
	}
	return errs
}

// self returns what a node says of itself when it founds a cluster.
func (n *Network) nodeInfo(node directory.NodeInfo, addr string) (directory.NodeInfo, error) {
	node.Address, node.Zone, node.API, node.Boot = addr, n.Zone, n.API, n.Boot
	if n.Boot == 0 {
		return node, nil
	}
	leaf, err := x509.ParseCertificate(n.Certificate.Certificate[0])
	if err != nil {
		return node, fmt.Errorf("read certificate: %w", err)
	}
	node.Key = directory.Digest(peer.KeyOf(leaf))
	return node, nil
}

// Gate is how others get in at this node: it answers those that are not
// members, or not yet in this life. What is nil is refused.
type Gate struct {
	// Welcome answers a caller that has no certificate yet; see [peer.Config].
	Welcome func(ctx context.Context, from Stranger, request []byte) (reply []byte)
	// Keys, Renew, Meet and Beckon answer the methods of these names. The caller has a
	// certificate of the cluster, and the key that is registered for its node.
	Keys, Renew, Meet, Beckon func(ctx context.Context, from Peer, request []byte) (reply []byte, err error)
	// Pin returns the digest of a node's TLS key as this node remembers it. It
	// counts only while the directory is not here.
	Pin func(node string) (key [32]byte, ok bool)
	// Prove returns what nobody without the keys can make of a statement; see [peer.Config].
	// It must be set: a caller that cannot prove that it has the keys is a guest.
	Prove func(statement []byte) (proof [32]byte, ok bool)
	// Unregistered lets in nodes that have the keys and that nobody registered:
	// for those of one process, which hand each other the keys. Everywhere else
	// a node is registered by its join token first.
	Unregistered bool
}

// Peer is the node at the other end of a connection.
type Peer = peer.Peer

// Stranger is a caller without a certificate.
type Stranger = peer.Stranger

// Origin returns what connections from one host have in common.
func Origin(addr net.Addr) string { return peer.Origin(addr) }

// Knock is what somebody without a certificate asks a cluster with.
type Knock = peer.Knock

// ErrPin means that whoever answered a [Knock] is of another cluster.
var ErrPin = peer.ErrPin

// ErrRefused means that something answered at an address, and the handshake failed.
var ErrRefused = peer.ErrRefused
