// Package admin carries out the requests of operators, custodians and auditors, and logs the conditions
// that need their attention. The files handlers_*.go connect it to the HTTP server, package operator.
//
// Three types live as long as the process, because a sealed node needs them too:
//
//	Authorizer  authenticates, authorizes and audits each call
//	Monitor     status, metrics, warnings; the node runs each Watch method in a goroutine
//	Recoverer   recovery from the loss of a majority
//
// A [Service] exists only while the node is unsealed. It manages principals, settings and members. Its methods
// check neither the caller's actions nor the stage, because the server has asked the Authorizer.
//
// All types are safe for concurrent use. Nothing in this package can decrypt a value.
package admin

import (
	"context"
	"crypto/sha256"
	"net/http"
	"time"

	"cloakroom"
	"cloakroom/cluster"
	"cloakroom/cluster/directory"
	"cloakroom/internal/sysapi"
	"cloakroom/node/folder"
	"cloakroom/node/internal/access"
	"cloakroom/node/internal/api"
	"cloakroom/node/internal/audittrail"
	"cloakroom/node/internal/backups"
	"cloakroom/node/internal/budget"
	"cloakroom/node/internal/handover"
	"cloakroom/node/internal/keys"
	"cloakroom/node/internal/membership"
	"cloakroom/node/internal/rotation"
	"cloakroom/node/internal/seal"
	"cloakroom/node/internal/self"
	"cloakroom/node/internal/upgrade"
	"cloakroom/node/internal/workload"
	"cloakroom/securemem/keyring"
)

// Config holds the dependencies that exist before the node has keys.
type Config struct {
	*self.Node
	Version      string
	Turns        *api.Turns
	RecordMemory func() (free, limit int64) // the record memory that deposits may use

	Keys      *keys.Manager
	Sealer    *seal.Sealer
	Unsealer  *seal.Unsealer
	Members   *membership.List
	Book      *membership.AddressBook
	Certs     *membership.Certificates
	Clocks    *membership.ClockReader
	Joins     *membership.JoinServer
	Joiner    *membership.JoinClient
	Restoring bool // this start restores a backup
	Giver     *handover.Giver
	Taker     *handover.Taker
	Rotator   *rotation.Rotator
	Upgrader  *upgrade.Upgrader

	PlatformKeys *workload.Refresher

	// Service returns the node's Service, or nil while the node is sealed.
	Service func() *Service
	// Ready returns nil if the node can answer requests about subjects, and otherwise the reason.
	Ready func() error
	// Unaccepted returns the time after which a restored cluster may lack erasures, or zero once the restore is accepted.
	Unaccepted func() time.Time
	// EarlierRestore returns nil unless the backup from which the cluster was restored is of a restored cluster.
	EarlierRestore func() *sysapi.EarlierRestore
	// Backups returns what takes the backups, and knows their folders. Call it only on an unsealed node.
	Backups func() *backups.Saver
	// BackupTo is the folder to which `up` saves this node's backups, or "".
	BackupTo string
	// StageNewKeys prepares a recovery with new keys in the node's folder, and closes old.
	StageNewKeys func(ctx context.Context, from cluster.Recovery, to *sysapi.Recipients, old *keyring.Keyring) (*cluster.Plan, *sysapi.NewKeys, error)
	// Restart stops the node once its operator calls have ended, and has it started again.
	Restart func()
	// APIChain returns the operator's own certificate for the API and its issuers, in DER.
	APIChain func() [][]byte
	Exposed  func() []folder.Exposure // files that other users have access to

	ShareInFolder string       // the path of a share that must not stay where it is, or ""
	Metrics       http.Handler // serves the page of metrics
}

// Callers identifies principals by their bearer tokens.
type Callers interface {
	Authenticate(token []byte, from string) (*access.Caller, error)
	CredentialOf(tokenHash [sha256.Size]byte) directory.Digest
}

// Subjects is the part of the request path that a Service needs. It cannot read a value.
type Subjects interface {
	Callers
	DuplicateStatus(ctx context.Context) []sysapi.Duplicates
	Expiring(timeout time.Duration) *sysapi.Expiring
	Progress() *sysapi.Progress
	SearchStatus() sysapi.SearchStatus
	UnindexedShards() []cloakroom.ShardID
}

// Service carries out the requests that need the keys.
type Service struct {
	cfg            Config
	cluster        *cluster.Cluster
	monitor        *Monitor
	subjects       Subjects
	trail          *audittrail.Trail
	budgets        *budget.Limiter
	reinstatements reinstatements
}

// NewService returns the Service of the node that monitor watches. The cluster port must be open.
func NewService(monitor *Monitor, subjects Subjects, trail *audittrail.Trail, budgets *budget.Limiter) *Service {
	return &Service{
		cfg:      monitor.cfg,
		cluster:  monitor.cfg.Cluster,
		monitor:  monitor,
		subjects: subjects,
		trail:    trail,
		budgets:  budgets,
	}
}
