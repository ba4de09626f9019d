// Package admin does what operators, custodians and auditors ask of a node: status,
// members, principals, settings and recovery. It also tells them in the log what needs
// their attention. Package operator is the HTTP port in front of it.
//
// Nothing here can open a value.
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

// Config is what a Desk works with from the moment the node is open.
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

	// Able returns why the node answers no requests about subjects, or nil.
	Able func() error
	// APIChain returns the operator's own certificate for the API and its issuers, in DER.
	APIChain func() [][]byte
	Exposed  func() []folder.Exposure // files that other users have access to
	// RecordOwn writes an audit entry in the name of the node.
	RecordOwn func(action, target, outcome string) error
	// Search returns how far the search index is. The desk calls it only after Attach.
	Search func() sysapi.SearchStatus
	// Refusals returns the budgets at which a principal has lately been refused. The desk calls it only after Attach.
	Refusals func(*directory.Principal) []*budget.Refusal
	// Metrics serves the page of metrics.
	Metrics http.Handler

	Logger *slog.Logger
	Now    func() time.Time
	Uptime func() time.Duration
}

// Callers knows the principals by their tokens.
type Callers interface {
	Authenticate(token []byte) (api.Caller, error)
	CredentialOf(tokenHash [sha256.Size]byte) directory.Digest
}

// Desk carries out what operators ask. It is safe for concurrent use.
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

// New makes the desk of a node that has no keys yet. ctx ends with the node.
func New(ctx context.Context, cfg Config) *Desk { return &Desk{cfg: cfg, ctx: ctx} }

// Attach gives the desk what exists once the node has its keys.
func (d *Desk) Attach(c *cluster.Cluster, keys *keyring.Keyring, callers Callers) {
	d.cluster, d.keys, d.callers = c, keys, callers
}

// Close ends a recovery that is under way. Call it after the context of New has ended.
func (d *Desk) Close() { d.recovering.close() }
