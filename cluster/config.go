package cluster

import (
	"net"

	"cloakroom/cluster/internal/local"
	"cloakroom/cluster/peer"
	"cloakroom/cluster/replica"
	"cloakroom/cluster/wire"
)

// These types configure a [Cluster]. The internal package local describes their fields.
type (
	// Config is the argument of [Open].
	Config = local.Config
	// Network configures how a node connects to the other nodes.
	Network = local.Network
	// PeerHooks holds the handlers for callers that are not members.
	PeerHooks = local.PeerHooks
	// Disk says where this node's replicas store their logs.
	Disk = local.Disk
	// Clock is the source of wall time.
	Clock = local.Clock
	// Machine is the state machine of one shard; see [StateMachine].
	Machine = local.Machine
	// Tokens derives record tokens for the recovery of a shard.
	Tokens = local.Tokens
)

// SnapshotInfo identifies the group and log position of a snapshot.
type SnapshotInfo = replica.SnapshotInfo

// LoggedChange is a change with the index of its entry.
type LoggedChange = wire.SubjectChange

// Warning is a problem on a node that an operator should fix.
type Warning = wire.Warning

// Peer is the node at the other end of a connection.
type Peer = peer.Peer

// Carrier is the network between nodes.
type Carrier = peer.Carrier

// AnonymousCaller is an unauthenticated caller: it has no certificate.
type AnonymousCaller = peer.AnonymousCaller

// AnonymousClient is a request to a cluster from a caller without a certificate.
type AnonymousClient = peer.AnonymousClient

// Origin returns a map key that is the same for all connections from one host.
func Origin(addr net.Addr) string { return peer.Origin(addr) }

// ErrPin means that the node that answered an [AnonymousClient] belongs to another cluster.
var ErrPin = peer.ErrPin

// ErrRefused means that something answered at an address, and the handshake failed.
var ErrRefused = peer.ErrRefused
