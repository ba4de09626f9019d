// Package self describes this node to the packages that act for it: its name, its cluster, and the
// resources that live as long as its process.
//
// Package node opens and closes those resources, and passes one [Node] to every constructor.
// A Node holds no key.
package self

import (
	"context"
	"encoding/hex"
	"fmt"
	"io"
	"log/slog"
	"net"
	"time"

	"cloakroom/cluster"
	"cloakroom/cluster/directory"
	"cloakroom/internal/wait"
	"cloakroom/node/audit"
	"cloakroom/node/folder"
	"cloakroom/node/internal/stage"
	"cloakroom/securemem"
)

// Node is this node. Its fields never change, except for the last two.
type Node struct {
	Name    string
	Network *Network        // nil: the node never has peers
	Carrier cluster.Carrier // nil: TCP
	Folder  *folder.Folder  // nil: nothing is on disk
	Context context.Context // ends when the node stops

	Stage  *stage.Tracker
	Memory *securemem.Memory
	Audit  *audit.Log
	Logger *slog.Logger
	Now    func() time.Time
	Uptime func() time.Duration
	Random io.Reader
	Reads  wait.Reads // long-running work yields to them

	// The goroutine that starts the node sets these before the stage is Sealed or Starting. The cluster
	// cannot be a parameter of the constructors, because its port needs their certificate and handlers.
	ClusterID directory.ID     // zero until the node has joined or founded a cluster
	Cluster   *cluster.Cluster // nil until just before the cluster port opens
}

// OwnEntry returns an audit entry for an action that the node takes on its own initiative.
func (n *Node) OwnEntry(action, target, outcome string) *audit.Entry {
	var id [16]byte
	_, _ = io.ReadFull(n.Random, id[:]) // an entry without an id is better than none
	return &audit.Entry{Request: hex.AppendEncode(nil, id[:]), Principal: n.Name, Action: action, Target: target, Outcome: outcome}
}

// auditTimeout bounds the write in RecordOwn.
const auditTimeout = 2 * time.Second

// RecordOwn writes an [Node.OwnEntry] to the audit log.
func (n *Node) RecordOwn(action, target, outcome string) error {
	ctx, cancel := context.WithTimeout(n.Context, auditTimeout)
	defer cancel()
	return n.Audit.Write(ctx, n.OwnEntry(action, target, outcome))
}

// Network configures a node's cluster port.
type Network struct {
	Listen    string // host:port of the cluster port; port 0: any free one
	Advertise string // the address that other nodes dial; default: the listener's
	Zone      string // failure domain; may be empty
	API       string // host:port at which callers reach the API server; may be empty

	ZoneUnknown bool // the platform should have given the zone, and has not
}

// DialAddress returns the address at which other nodes can dial a node. It works before the port is open.
func DialAddress(c *Network) (string, error) {
	address := c.Advertise
	if address == "" {
		address = c.Listen
	}
	host, port, err := net.SplitHostPort(address)
	if ip := net.ParseIP(host); err != nil || host == "" || port == "0" || ip != nil && ip.IsUnspecified() {
		return "", fmt.Errorf("cluster.advertise is missing: others cannot dial %q; name the host and port at which they reach this node", address)
	}
	return address, nil
}
