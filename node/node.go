// Package node assembles, starts and ends one Cloakroom node. The work is done in the
// rooms below it:
//
//	api       the HTTP port for services
//	subjects  the request path: reads, writes, erasures, events, expiry
//	operator  the HTTP port for operators
//	admin     what operators do: status, members, principals, settings, recovery
//	entry     the way in: joining, certificates, hand-over of keys, unsealing
//
// Room audittrail knows who has read whom.
//
// A [Node] is safe for concurrent use.
package node

import (
	"context"
	"crypto/tls"
	"sync"
	"sync/atomic"

	"cloakroom/cluster"
	"cloakroom/node/admin"
	"cloakroom/node/audit"
	"cloakroom/node/audittrail"
	"cloakroom/node/budget"
	"cloakroom/node/entry"
	"cloakroom/node/folder"
	"cloakroom/node/metrics"
	"cloakroom/node/operator"
	"cloakroom/node/record"
	"cloakroom/node/stage"
	"cloakroom/node/subjects"
	"cloakroom/securemem"
	"cloakroom/securemem/keyring"
)

// Node is one running node.
type Node struct {
	cfg   Config
	stage stage.Tracker

	// Open builds these, in this order.
	metrics *metrics.Page
	folder  *folder.Folder // nil: nothing is on disk
	owner   *folder.Owner  // of the folder, if root has borrowed it
	memory  *securemem.Memory
	audit   *audit.Log
	trail   *audittrail.Trail
	door    *entry.Door
	desk    *admin.Desk

	// Run builds these.
	founds   *foundation // of the cluster that this start founds; nil: none
	keys     *keyring.Keyring
	records  *record.Room
	feed     *subjects.Feed
	cluster  *cluster.Cluster
	subjects *subjects.Service
	sweeper  *subjects.Sweeper
	budgets  *budget.Gate

	front   frontDoor
	server  *listening
	browser atomic.Pointer[listening]
	side    *operator.Server // nil: operators come through the front door only
	shed    operator.Shed    // by side

	ctx       context.Context // ends with Close and Kill
	cancel    context.CancelFunc
	running   sync.WaitGroup // Run, and what goes on beside it until the node ends
	gone      chan struct{}  // see Gone
	ready     atomic.Bool
	catchUp   catchUp
	shut      atomic.Bool
	installed atomic.Uint64 // snapshots that were opened and verified

	retirement retirement

	//lint:ignore U1000 only builds with that tag use it
	hooks // of the dump test; empty in every other build
}

// Stage returns how far the node has come.
func (n *Node) Stage() Stage { return n.stage.Get() }

// Able returns nil if the node can answer requests now, as /readyz does.
func (n *Node) Able() error { return n.able() }

// Name returns the name of the node, the same in all its lives.
func (n *Node) Name() string { return n.cfg.Name }

// Life returns 32 hexadecimal digits, new at every start.
func (n *Node) Life() string { return n.cluster.Life() }

// ClusterAddr returns where other nodes reach this one, "" if it is alone.
func (n *Node) ClusterAddr() string {
	info, _ := n.cluster.Directory().Node(n.cfg.Name)
	return info.Address
}

// SetMoved replaces [Config.Moved] while the node runs.
func (n *Node) SetMoved(addresses map[string]string) { n.door.SetMoved(addresses) }

// Certificate returns the node's newest certificate with the cluster's root behind it.
// It fits tls.Config.GetCertificate.
func (n *Node) Certificate(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
	return n.door.Certificate(hello)
}

// Fingerprint returns the fingerprint of the node's TLS key, or "" if it has none yet.
func (n *Node) Fingerprint() string { return n.door.Fingerprint() }

// Authority returns the certificates, in PEM, with which callers verify an API with internal TLS.
func (n *Node) Authority() ([]byte, error) { return n.door.Authority() }

// ClusterFingerprint returns the fingerprint of the cluster's CA key, or "" before it is known.
func (n *Node) ClusterFingerprint() string { return n.door.ClusterFingerprint() }

// background runs jobs until the node ends.
func (n *Node) background(jobs ...func(context.Context)) {
	for _, job := range jobs {
		n.running.Go(func() { job(n.ctx) }) // ends with n.ctx
	}
}
