// Package node assembles, starts and stops one Cloakroom node.
//
// [Init] prepares the folder of a node that founds a cluster. Other nodes join with a join token, either
// at their first start or ahead of it with [Join]. To run a node:
//
//  1. [Open] locks the folder and opens guarded memory and the audit log.
//  2. [Node.ServeOperators] and [Node.Serve] start the operator server and the API server. They can
//     start this early, because custodians unseal a node through the operator server.
//  3. [Node.Run] waits for the keys, starts the replicas and returns when the node is ready.
//  4. [Node.Leave] sends callers elsewhere, and [Node.Close] stops the node and wipes its memory.
//
// [New] combines Open and Run for a node without a folder. [Node.Gone] signals that the cluster has
// removed the node. Apart from the order above, a [Node] is safe for concurrent use.
//
// These packages serve callers, and all but operator are in node/internal:
//
//	api         the HTTP server for services
//	access      who a caller is, and the rules that its requests are checked against
//	subjects    the request path: reads, writes, searches, erasures, events, expiry
//	operator    the HTTP server for operators, with which each feature registers its handlers
//	admin       status, members, principals, settings, recovery
//	audittrail  queries for who has read which subject
//
// Their calls pass internal/gate, which applies policy and budget and writes the audit log.
// These further packages there get a node into its cluster and manage its keys.
// Each imports only those above it:
//
//	self        the name, cluster and resources of this node
//	keys        the owner of the keyring
//	membership  the list of nodes, their addresses, certificates and clocks; joining
//	seal        wiping the keys on an order, and getting them back from shares
//	handover    passing the keys to a node that starts
//	rotation    a new data key, and new shares
//	backups     taking, checking and restoring backups
//	upgrade     raising the cluster's level
package node

import (
	"context"
	"crypto/tls"
	"sync"
	"sync/atomic"

	"cloakroom/cluster"
	"cloakroom/cluster/directory"
	"cloakroom/node/audit"
	"cloakroom/node/folder"
	"cloakroom/node/internal/admin"
	"cloakroom/node/internal/api"
	"cloakroom/node/internal/backups"
	"cloakroom/node/internal/handover"
	"cloakroom/node/internal/keys"
	"cloakroom/node/internal/membership"
	"cloakroom/node/internal/rotation"
	"cloakroom/node/internal/seal"
	"cloakroom/node/internal/self"
	"cloakroom/node/internal/stage"
	"cloakroom/node/internal/subjects"
	"cloakroom/node/internal/upgrade"
	"cloakroom/node/internal/workload"
	"cloakroom/node/metrics"
	"cloakroom/node/operator"
	"cloakroom/securemem"
)

// Node is one running node.
type Node struct {
	cfg   Config
	stage stage.Tracker

	// Open builds these, in this order. They need no keys, and live until Close.
	openFiles  openFiles
	metrics    *metrics.Page
	counts     api.Counts
	oldReads   atomic.Uint64 // counts.Reads a minute ago
	turns      *api.Turns
	folder     *folder.Folder // nil: nothing is on disk
	owner      *folder.Owner  // the folder's owner, if root runs the node in another user's folder
	restoring  *backups.Set   // nil unless this start restores the cluster
	memory     *securemem.Memory
	audit      *audit.Log
	local      *self.Node
	keys       *keys.Manager
	membership membership.Components
	sealer     *seal.Sealer
	unsealer   *seal.Unsealer
	taker      *handover.Taker
	giver      *handover.Giver
	rotator    *rotation.Rotator
	rekeyer    *rotation.Rekeyer
	storage    *keys.StorageCipher
	authorizer *admin.Authorizer
	monitor    *admin.Monitor
	recoverer  *admin.Recoverer
	upgrader   *upgrade.Upgrader

	oldFolder error // of Config.CheckAge, if a recovery was ordered; only Run uses it

	platformKeys *workload.Refresher
	verifier     *workload.Verifier

	// Run builds these.
	founding *foundingSpec // nil unless this start founds the cluster
	deposits atomic.Int64  // the bytes of record memory that deposits may use, unless a limit is configured
	spare    atomic.Int64  // the bytes by which the heap may still grow
	feed     *subjects.Feed
	cluster  *cluster.Cluster
	unsealed atomic.Pointer[unsealed] // nil until the node has its keys
	loader   backupLoader

	backupRestores atomic.Pointer[directory.RestoreHistory] // nil until this start has read the directory of the backup that it restores

	routes         api.Routes // empty until the node has its keys
	server         *runningServer
	browser        atomic.Pointer[runningServer]
	operatorServer *operator.Server // nil until ServeOperators
	shed           operator.Shed    // counts the connections that operatorServer refuses or evicts

	ctx        context.Context // ends with Close and Kill
	cancel     context.CancelFunc
	running    sync.WaitGroup // Run, and the background jobs that need no keys
	gone       chan struct{}  // see Gone
	ready      atomic.Bool
	shut       atomic.Bool
	retirement retirement
	ending     ending

	auditHadEnded bool // the audit log had ended when the node opened it
}

// Stage returns how far the node has come.
func (n *Node) Stage() Stage { return n.stage.Get() }

// Name returns the name of the node, which stays the same across restarts.
func (n *Node) Name() string { return n.cfg.Name }

// Life returns the id of this incarnation: 32 hexadecimal digits, new at every start.
func (n *Node) Life() string { return n.cluster.Incarnation() }

// ClusterAddr returns the address at which other nodes reach this one, or "" without a cluster port.
func (n *Node) ClusterAddr() string {
	info, _ := n.cluster.Directory().Node(n.cfg.Name)
	return info.Address
}

// SetMoved replaces [Config.Moved] while the node runs.
func (n *Node) SetMoved(addresses map[string]string) { n.membership.Book.SetMoved(addresses) }

// Certificate returns the node's newest certificate, followed by the cluster's root.
// It can be used as tls.Config.GetCertificate.
func (n *Node) Certificate(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
	return n.membership.Certs.Certificate(hello)
}

// Fingerprint returns the fingerprint of the node's TLS key, or "" if it has none yet.
func (n *Node) Fingerprint() string { return n.membership.Certs.Fingerprint() }

// Authority returns the certificates, in PEM, with which callers verify an API with internal TLS.
func (n *Node) Authority() ([]byte, error) { return n.membership.Certs.Authority() }

// ClusterFingerprint returns the fingerprint of the cluster's CA key, or "" before it is known.
func (n *Node) ClusterFingerprint() string { return n.membership.Certs.ClusterFingerprint() }

// HasOwnShares reports whether the node has a share file or command that is not known to be of other shares than the current ones.
func (n *Node) HasOwnShares() bool {
	have, _ := n.unsealer.OwnShares()
	return have > 0
}

// background runs each job in a goroutine until the node stops.
func (n *Node) background(jobs ...func(context.Context)) {
	for _, job := range jobs {
		n.running.Go(func() { job(n.ctx) }) // ends with n.ctx
	}
}
