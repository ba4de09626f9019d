package local

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"time"

	"cloakroom"
	"cloakroom/cluster/command"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/replica"
	"cloakroom/cluster/wire"
	"cloakroom/internal/wait"
)

// Clock is this package's source of wall time.
type Clock interface {
	Now() time.Time
	After(d time.Duration) <-chan time.Time
}

// Config configures a cluster node. Fields are required unless they have a default or may be nil.
type Config struct {
	Node       string             // this node's name
	ClusterID  directory.ID       // random, not zero
	Version    string             // version of the program, for display
	Refusal    func() string      // the problem type with which the node refuses callers, or ""; may be nil
	Shards     int                // data shards, 1 to 64; default 16; fixed when the cluster is founded
	Generation uint32             // generation of all groups; default 1
	Settings   directory.Settings // default: one voter, recovery mode none, lease 3 s, the newest level

	// Network connects this node to others. If it is nil, the cluster is this process alone.
	// Shards and Settings apply only then and on a founder; a joiner takes them from the directory.
	Network *Network

	// Disk says where logs are stored. If it is nil, they are in memory. Disk needs Network.
	Disk *Disk
	// SignLog returns the MAC of a log checksum, so that a log on disk cannot be altered without
	// the keys. If it is nil, logs are not signed.
	SignLog func(sum [32]byte) [32]byte
	// SealDirectory and OpenDirectory encrypt and decrypt a directory command, and append the
	// result to dst. By default these commands are not encrypted.
	SealDirectory func(dst []byte, group, generation uint32, command []byte) ([]byte, error)
	OpenDirectory func(dst []byte, group, generation uint32, encrypted []byte) ([]byte, error)

	// Warnings returns further warnings for this node's cluster.State. It may be nil.
	Warnings func() []wire.Warning
	// OnMachine is passed on in the node's report. It may be nil.
	OnMachine *wire.Machine
	// Usage returns the counts of requests and the record memory for that State. It may be nil.
	Usage func() (reads, writes, memory uint64)
	// RecentReads counts the node's reads of the last minute. It may be nil.
	RecentReads func() uint64
	// CaughtUp reports whether the node has passed the probe /readyz?caught-up. It may be nil.
	CaughtUp func() bool
	// PlatformReport returns what the node knows about the platforms. It may be nil.
	PlatformReport func() PlatformReport

	Clock Clock
	// Uptime returns the time since the machine booted, and measures leases. That clock must never be adjusted, and must keep
	// running while the machine sleeps (CLOCK_BOOTTIME). Its rate must differ by less than 10 % between any two nodes.
	Uptime func() time.Duration
	Rand   io.Reader    // source of replica identities
	Logger *slog.Logger // default: none

	// Machine creates the state machine of a shard; see cluster.StateMachine.
	Machine func(cloakroom.ShardID) (Machine, error)
	// Tokens derives record tokens, so that erasures can be applied to a recovered shard. It is required if Disk is set.
	Tokens Tokens
	// SealBatch and OpenBatch encrypt and decrypt a shard's log entry, and append the result to
	// dst. group is the shard's number.
	SealBatch func(dst []byte, group, generation uint32, batch []byte) ([]byte, error)
	OpenBatch func(dst []byte, group, generation uint32, encrypted []byte) ([]byte, error)

	// SealSnapshot and OpenSnapshot encrypt and decrypt a snapshot stream. By default snapshots
	// are not encrypted.
	SealSnapshot func(w io.Writer, at replica.SnapshotInfo) (io.WriteCloser, error)
	OpenSnapshot func(r io.Reader, at replica.SnapshotInfo) (io.Reader, error)
	// Reads, if not nil, tells the preparation of a snapshot when to yield.
	Reads *wait.Reads
	// OpenBackup opens the snapshot of a group in a backup file. The error is [io/fs.ErrNotExist] if the
	// file has none. OpenBackup is needed only to restore or recover from such a file.
	OpenBackup func(file string, g directory.GroupID) (*BackupPart, error)
	// SnapshotSize returns the length of SealSnapshot's output for a payload of the given
	// length. By default the snapshot is encrypted an extra time to count the bytes.
	SnapshotSize func(payload int64) int64

	// Changes returns a shard's changes after a log index: whole entries, and about limit changes
	// at most. reach is the last index covered. gap means that changes up to reach are missing, and
	// then none are returned. more means that further changes follow. If Changes is nil, other
	// nodes get no changes from this one.
	Changes func(shard cloakroom.ShardID, after uint64, limit int) (changes []wire.SubjectChange, reach uint64, gap, more bool)
	// Audit answers another node's cluster.Cluster.AskAudit. If it is nil, the call is refused.
	Audit func(ctx context.Context, question []byte) ([]byte, error)
	// Search answers another node's cluster.Cluster.AskSearch. If it is nil, the call is refused.
	Search func(ctx context.Context, request []byte) ([]byte, error)
	// Index returns the state of the node's search index, for its report to other nodes. It may be nil.
	Index func() IndexState

	// PrepareLevel marks the node's folder for a cluster level ([directory.Level]), so that
	// programs that do not know the level refuse the folder. It is called before the level takes
	// effect, and at each start. It may be nil.
	PrepareLevel func(level uint32) error

	// Upgrade returns why the node holds the cluster's level, for its report to other nodes. It may be nil.
	Upgrade func() UpgradeState

	// MayReload says that the node can load lost shards from backups. They then do not restart empty before it has had the chance.
	MayReload bool
	// CheckBackups returns nil if the node finds a backup that it could load, and otherwise why not. MayReload needs it.
	CheckBackups func(context.Context) error
	// Refounded is called when this node has restarted a shard in memory without an operator, empty or from a replica.
	// It may be nil.
	Refounded func(shard cloakroom.ShardID, generation uint32)
	// RemovedDead is called when this node, as the directory's leader, has removed a dead member because of
	// the setting RemoveDead. It may be nil.
	RemovedDead func(node string)

	// MapLog and UnmapLog allocate and free off-heap memory for logs that are not on disk.
	MapLog   func(n int) ([]byte, error)
	UnmapLog func(mem []byte)
	// LogBudget and DirectoryLogBudget bound the log of one group, in memory or on disk,
	// in bytes; defaults 64 MiB and a quarter of LogBudget, at least 1 MiB. A large shard's log on disk
	// may exceed it.
	LogBudget, DirectoryLogBudget int

	// RecordMemory returns the free and the total bytes of record memory. Every Propose calls
	// it, and deposits leave a tenth free. If it is nil or the limit is 0, there is no bound.
	RecordMemory func() (free, limit int64)
	// Reclaimable returns the bytes that compaction is about to add to the free record memory. It may be nil.
	Reclaimable func() int64
	// IndexBytes returns the record memory that a ready node needs for each subject besides its records. It may be nil.
	IndexBytes func(*directory.Schema) int64
	// IndexSize returns the record memory that the search index takes now. It may be nil.
	IndexSize func() int64
	// QueueBytes bounds the commands that wait for one shard; default 8 MiB.
	QueueBytes int

	// Installs limits how many new shard replicas a node creates at a time, since each receives
	// the whole state of its shard; default 2.
	Installs int
}

const (
	defaultShards    = 16
	defaultLogBudget = 64 << 20
	defaultQueue     = 8 << 20
	defaultInstalls  = 2
	minDirectoryLog  = 1 << 20
)

// ValidateConfig returns c with its defaults, and an error that reports every invalid field.
func ValidateConfig(c Config) (Config, error) {
	c.setDefaults()
	var errs []error
	fault := func(bad bool, text string) {
		if bad {
			errs = append(errs, errors.New("cluster: "+text))
		}
	}
	fault(c.Node == "", "Node is missing")
	fault(c.ClusterID == directory.ID{}, "ClusterID is missing")
	fault(c.Shards < 1 || c.Shards > cloakroom.MaxShards, fmt.Sprintf("Shards must be 1 to %d", cloakroom.MaxShards))
	fault(c.Clock == nil, "Clock is missing")
	fault(c.Uptime == nil, "Uptime is missing")
	fault(c.Disk != nil && (c.Network == nil || c.Tokens == nil), "Disk needs Network and Tokens")
	fault((c.SealDirectory == nil) != (c.OpenDirectory == nil), "SealDirectory and OpenDirectory go together")
	fault(c.Rand == nil, "Rand is missing")
	fault(c.Machine == nil, "Machine is missing")
	fault(c.SealBatch == nil || c.OpenBatch == nil, "SealBatch and OpenBatch are needed")
	fault(c.MapLog == nil || c.UnmapLog == nil, "MapLog and UnmapLog are needed")
	fault(c.Installs < 0, "Installs is negative")
	fault(c.LogBudget < minDirectoryLog, fmt.Sprintf("LogBudget is under %d bytes", minDirectoryLog))
	fault(c.QueueBytes < cloakroom.MaxEntryBytes, fmt.Sprintf("QueueBytes is under %d", cloakroom.MaxEntryBytes))
	if c.Network != nil {
		errs = append(errs, c.Network.validate()...)
	}
	if c.Disk != nil {
		errs = append(errs, c.Disk.validate()...)
	}
	return c, errors.Join(errs...)
}

func (c *Config) setDefaults() {
	if c.Shards == 0 {
		c.Shards = defaultShards
	}
	if c.Generation == 0 {
		c.Generation = 1
	}
	if c.Settings == (directory.Settings{}) {
		c.Settings = directory.Settings{Replication: 1, RecoveryMode: "none", LeaseMillis: 3000, Level: directory.Level}
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	if c.Version == "" {
		c.Version = "devel"
	}
	if c.LogBudget == 0 {
		c.LogBudget = defaultLogBudget
	}
	if c.DirectoryLogBudget == 0 {
		c.DirectoryLogBudget = max(c.LogBudget/4, minDirectoryLog)
	}
	if c.Installs == 0 {
		c.Installs = defaultInstalls
	}
	if c.QueueBytes == 0 {
		c.QueueBytes = defaultQueue
	}
	if c.Reclaimable == nil {
		c.Reclaimable = func() int64 { return 0 }
	}
	if c.RecordMemory == nil {
		c.RecordMemory = func() (free, limit int64) { return 0, 0 }
	}
}

// IndexState is the state of a node's search index. It travels as JSON under these field names.
type IndexState struct {
	Missing []cloakroom.ShardID `json:",omitempty"` // shards with a replica on the node, and no complete index

	// Building says that the node is building the index after its start, and makes progress. It has then finished
	// Indexed of Shards.
	Building        bool `json:",omitzero"`
	Indexed, Shards int  `json:",omitzero"`
}

// Machine is the state machine of one shard. If it is an [io.Closer], it is closed once its
// replica has stopped and its last reader has finished.
type Machine interface {
	// Apply applies a decrypted batch and appends one result per item.
	Apply(index uint64, batch []byte, results []command.Result) ([]command.Result, error)
	// Read fills one span per record token. It may run concurrently with Apply.
	Read(tokens []cloakroom.RecordToken, spans []command.Span, dst *command.Records)
	Snapshot() (replica.View, error)
	Restore(r io.Reader) error
}

// EpochMachine is a Machine whose records can be moved to a new key epoch; see [cloakroom/cluster/state.Machine].
type EpochMachine interface {
	Epochs(epoch cloakroom.Epoch) (lowest cloakroom.Epoch, below int)
	Below(epoch cloakroom.Epoch, from cloakroom.RecordToken, limit int) []command.Field
}

// Tokens derives record tokens, which needs the keys. A shard that is recovered from an older
// copy uses it to remove the subjects that were erased since.
type Tokens interface {
	// Fields returns the record tokens of the given fields of a subject.
	Fields(subject cloakroom.RecordToken, numbers []cloakroom.FieldNumber) ([]cloakroom.RecordToken, error)
	// Behind returns the record token of the subject to which a secondary pseudonym belongs.
	Behind(secondary cloakroom.RecordToken, encrypted []byte) (cloakroom.RecordToken, error)
}
