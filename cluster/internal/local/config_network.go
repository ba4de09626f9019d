package local

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"

	"cloakroom/cluster/peer"
)

// Network configures how a node connects to the other nodes.
type Network struct {
	Listen    string   // host:port of the cluster port
	Advertise string   // the address that other nodes dial; default: the address bound for Listen
	Zone      string   // failure domain; may be empty
	Seeds     []string // addresses of nodes to join; none: found a new cluster
	// Moved returns the address that a node has moved to, or "". It may be nil.
	Moved func(node string) string
	// Found returns further addresses at which nodes were discovered. It may be nil.
	Found func() []string
	// Retire finishes the requests of this node's callers, because the node is about to be removed.
	// It returns when they are finished or ctx ends. It may be nil.
	Retire func(ctx context.Context) error

	Certificate tls.Certificate // this node's TLS certificate
	Roots       *x509.CertPool  // the cluster's CA
	Carrier     peer.Carrier    // default: TCP
	NonMembers  int             // see [peer.Config]

	// Gossip lets nodes tell each other which nodes they hear. That gives only hints, and
	// simulations leave it out.
	Gossip bool
	Hooks  PeerHooks // authenticates and admits other nodes

	API  string // host:port of the node's API server, for display; may be empty
	Boot uint64 // boot number, taken from Disk if set; 0: no folder, and a TLS key for this incarnation only
}

// validate returns an error for each invalid setting.
func (n *Network) validate() []error {
	var errs []error
	if n.Listen == "" {
		errs = append(errs, errors.New("cluster: Network.Listen is missing"))
	}
	if len(n.Certificate.Certificate) == 0 || n.Roots == nil {
		errs = append(errs, errors.New("cluster: Network.Certificate and Network.Roots are needed"))
	}
	if n.Hooks.Prove == nil {
		errs = append(errs, errors.New("cluster: Network.Hooks.Prove is missing"))
	}
	return errs
}

// PeerHooks holds the handlers for callers that are not members, or whose current incarnation is not
// registered yet. A call to a nil handler is refused.
type PeerHooks struct {
	// HandleAnonymous answers a caller that has no certificate yet; see [peer.Config].
	HandleAnonymous func(ctx context.Context, from peer.AnonymousCaller, request []byte) (reply []byte)
	// Keys, Renew, ExchangeAddresses, OfferKeys, Seal and Stall answer the RPCs of these names. The caller has a
	// certificate of the cluster, and the TLS key that is registered for its node.
	Keys, Renew, ExchangeAddresses, OfferKeys, Seal, Stall func(ctx context.Context, from peer.Peer, request []byte) (reply []byte, err error)
	// Pin returns the remembered digest of a node's TLS key. It is used only while this node
	// has no copy of the directory.
	Pin func(node string) (key [32]byte, ok bool)
	// Prove returns a proof over statement that only a holder of the keys can compute; see
	// [peer.Config]. It is required. A caller without such a proof may use only the guest methods.
	Prove func(statement []byte) (proof [32]byte, ok bool)
	// Rotation and NewKeys answer the RPCs of these names. The caller has proven that it has the keys.
	Rotation, NewKeys func(ctx context.Context, from peer.Peer, request []byte) (reply []byte, err error)
	// Unregistered admits nodes that have the keys but were never registered. It is for nodes in
	// one process, which share the keys. Otherwise a node must register with a join token first.
	Unregistered bool
}
