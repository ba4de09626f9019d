// Package admin carries out the requests of operators, custodians and auditors: status, members,
// principals, settings and recovery. It also logs the conditions that need their attention.
// Package operator is the HTTP server in front of it.
//
// [Desk] implements most of that server's interfaces. [New] creates it before the node has keys, when it
// serves only the public status and the shares for a recovery. [Desk.Attach] adds the cluster and the keys.
// For each call the server runs [Desk.Authenticate], [Desk.Allow] and [Desk.Record], so the methods that do
// the work need not check the caller's actions. The node runs each Watch method in a goroutine.
//
// A Desk is safe for concurrent use. Nothing in this package can decrypt a value.
package admin

import (
	"context"
	"crypto/sha256"
	"log/slog"
	"net/http"
	"sync"
	"time"

	"cloakroom/cluster"
	"cloakroom/cluster/directory"
	"cloakroom/internal/sysapi"
	"cloakroom/node/api"
	"cloakroom/node/audit"
	"cloakroom/node/audittrail"
	"cloakroom/node/budget"
	"cloakroom/node/entry"
	"cloakroom/node/folder"
	"cloakroom/node/stage"
	"cloakroom/securemem"
	"cloakroom/securemem/keyring"
)

// Config holds the dependencies of a Desk that exist before the node has keys.
type Config struct {
	Name, Version string
	Folder        *folder.Folder // nil: nothing is on disk
	Path          string         // of the folder
	SpareMemory   int64          // the part of the record memory that deposits leave free

	Stage  *stage.Tracker
	Door   *entry.Door
	Memory *securemem.Memory
	Audit  *audit.Log
	Trail  *audittrail.Trail

	// Able returns nil if the node can answer requests about subjects, and otherwise the reason.
	Able func() error
	// APIChain returns the operator's own certificate for the API and its issuers, in DER.
	APIChain func() [][]byte
	Exposed  func() []folder.Exposure // files that other users have access to
	// RecordOwn writes an audit entry in the name of the node.
	RecordOwn func(action, target, outcome string) error
	// Search returns the state of the search index. It is called only after Attach.
	Search func() sysapi.SearchStatus
	// Refusals returns the budgets at which a principal was recently refused. It is called only after Attach.
	Refusals func(*directory.Principal) []*budget.Refusal
	// Metrics serves the page of metrics.
	Metrics http.Handler

	Logger *slog.Logger
	Now    func() time.Time
	Uptime func() time.Duration
}

// Callers identifies principals by their bearer tokens.
type Callers interface {
	Authenticate(token []byte) (api.Caller, error)
	CredentialOf(tokenHash [sha256.Size]byte) directory.Digest
}

// Desk carries out operators' requests. It is safe for concurrent use.
type Desk struct {
	cfg            Config
	ctx            context.Context // ends with the node
	recovering     recovering
	reinstatements reinstatements
	missed         sync.Map // the names of the nodes whose absence the log has reported

	// Attach sets these before the stage is Starting.
	cluster *cluster.Cluster
	keys    *keyring.Keyring
	callers Callers
}

// New returns a Desk for a node that has no keys yet. ctx ends when the node stops.
func New(ctx context.Context, cfg Config) *Desk { return &Desk{cfg: cfg, ctx: ctx} }

// Attach adds the dependencies that exist once the node has its keys.
func (d *Desk) Attach(c *cluster.Cluster, keys *keyring.Keyring, callers Callers) {
	d.cluster, d.keys, d.callers = c, keys, callers
}

// Close stops a recovery in progress. Call it after the context of New has ended.
func (d *Desk) Close() { d.recovering.close() }
