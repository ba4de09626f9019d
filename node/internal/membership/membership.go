// Package membership knows which nodes belong to the cluster, where they are, and how they prove it.
//
//   - The [List] owns members.json, the copy of the directory's nodes in the node's folder. Anybody who can
//     write to the folder can change that file. So [List.Known] serves only to find nodes, and
//     [List.Registered], which needs a verified MAC, decides who gets keys.
//   - The [AddressBook] finds nodes that have moved. An address that another node reports only says where to
//     dial, and never decides who gets the keys.
//   - [Certificates] owns the node's TLS key and renews its certificate. A node with the keys is a CA for the others.
//   - An operator creates a [JoinToken] at a member's [JoinServer], and the new node presents it with
//     [JoinClient.Join]. Joining gives a node a certificate but no keys: a custodian admits it, and package handover
//     does the rest. The secret of a join token is on the heap while its holder keeps it.
//   - A clock that is far off keeps nodes from connecting. So a node tells its time to unauthenticated callers
//     ([AnswerClock]), and a [ClockReader] asks the silent nodes. Such a reading is used only in messages and metrics.
//
// All are safe for concurrent use.
package membership

import (
	"time"

	"cloakroom/node/internal/keys"
	"cloakroom/node/internal/self"
)

// Config configures the [Components].
type Config struct {
	Node  *self.Node
	Keys  *keys.Manager
	Moved map[string]string // see [AddressBook.SetMoved]

	OwnTLS   bool          // the API server presents the cluster's certificates
	APINames []string      // further hosts in those certificates
	Lifetime time.Duration // lifetime of a certificate that this node signs; default 90 days

	JoinToken    []byte       // the text of the join token; may be empty
	JoinNames    []string     // host:port; a join tries all their IP addresses after those in the token
	JoinSettings JoinSettings // the cluster compares them with its own
}

// Components holds the components of one node.
type Components struct {
	List       *List
	Book       *AddressBook
	Certs      *Certificates
	Clocks     *ClockReader
	JoinClient *JoinClient
	JoinServer *JoinServer
}

// New returns the components. It does not read members.json yet. It reads or generates the TLS key, so that
// operators can recognise the node by its fingerprint while it waits for admission.
func New(cfg Config) (c Components, err error) {
	if cfg.Lifetime <= 0 {
		cfg.Lifetime = defaultCertLifetime
	}
	c.List = &List{node: cfg.Node, keys: cfg.Keys}
	c.Book = &AddressBook{node: cfg.Node, keys: cfg.Keys, members: c.List,
		announcements: map[string]announcement{}, contacts: map[string]contact{}, orders: map[string]moveOrder{}}
	c.Book.SetMoved(cfg.Moved)
	c.Certs = &Certificates{cfg: cfg, node: cfg.Node, keys: cfg.Keys, members: c.List, book: c.Book}
	c.Clocks = &ClockReader{node: cfg.Node, book: c.Book, certs: c.Certs}
	c.JoinClient = &JoinClient{node: cfg.Node, members: c.List, certs: c.Certs, token: cfg.JoinToken, names: cfg.JoinNames, settings: cfg.JoinSettings}
	c.JoinServer = &JoinServer{node: cfg.Node, keys: cfg.Keys, members: c.List, certs: c.Certs}
	if cfg.Node.Network == nil {
		return c, nil
	}
	if c.Certs.key, err = openKey(cfg.Node.Folder, cfg.Node.Random); err != nil {
		return Components{}, err
	}
	if cfg.Node.Folder != nil {
		c.Certs.loadSaved()
		c.Certs.loadAPICertificate()
	}
	return c, nil
}
