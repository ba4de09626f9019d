// Package wire defines the messages between nodes: one request and one reply for each [Method].
// The sender encodes a message with its Append method, and passes the bytes and the Method to the
// cluster port (package peer). The receiver calls Decode on a message of the same type. Most replies
// carry a [Code]; [CodeOf] and [Code.Err] convert between codes and errors.
//
// A byte table beside each type gives its format. Every message starts with a format byte, integers are
// big-endian, and a string ("2+…") is a 2-byte length and its bytes. Each message has exactly one
// encoding: Decode accepts only what Append writes, and returns [cloakroom.ErrMalformed] for anything
// else. It checks every count against the remaining bytes before it allocates. After an error the
// message's contents are undefined.
//
// Decoded byte slices alias the input. Decode reuses the slices of its receiver, so a reused message
// needs no allocation per item of a read, a confirm round or a proposal.
//
// The messages hold record tokens and encrypted records, commands and keys, never a plaintext value or
// a secret key. The types are plain values, and the package has no state.
package wire

import "cloakroom"

// Method identifies the operation that a node calls on another. The numbers never change.
type Method uint8

// The methods.
const (
	// Join asks a member of the directory group to add a node.
	Join Method = 1
	// Propose sends commands to the leader of a shard.
	Propose Method = 2
	// Change sends one command to the leader of the directory.
	Change Method = 3
	// Read asks for records of several groups.
	Read Method = 4
	// Confirm asks whether replicas are still in the caller's Raft terms.
	Confirm Method = 5
	// Progress asks for a replica's term and log indexes.
	Progress Method = 6
	// Ping asks a node for its name and incarnation.
	Ping Method = 7
	// Lease asks the leader of groups for read leases.
	Lease Method = 8
	// Settle asks the leader of a shard to complete the barrier of an erasure.
	Settle Method = 9
	// Await asks a replica whether it has applied an index.
	Await Method = 10
	// Changes asks which subjects changed in several groups.
	Changes Method = 11
	// Keys asks for the keys of the cluster. A starting node calls it.
	Keys Method = 12
	// Renew asks for a new certificate. A node that cannot sign its own calls it.
	Renew Method = 13
	// ViewLease asks the leader of the directory for a lease on the caller's view.
	ViewLease Method = 14
	// ViewAwait asks a node whether its view has reached an epoch.
	ViewAwait Method = 15
	// ViewSettle asks the leader of the directory to make sure that no node uses a view older than an epoch.
	ViewSettle Method = 17
	// GiveLead asks a leader to transfer leadership to another voter.
	GiveLead Method = 16
	// Level asks for the newest cluster level that a node supports.
	Level Method = 18
	// State asks a node for its version, free disk space and warnings.
	State Method = 19
	// Copy asks a node for its best copy of a shard that has stopped working.
	Copy Method = 20
	// Audit asks a node about its audit log. Package node/internal/audittrail defines the messages.
	Audit Method = 21
	// Living asks the leader of a shard for the record tokens of its subjects.
	Living Method = 22
	// Ready asks whether a node serves API requests.
	Ready Method = 23
	// Shutdown announces that the caller is shutting down gracefully.
	Shutdown Method = 24
	// ExchangeAddresses exchanges [Addresses] between two nodes that have the keys.
	ExchangeAddresses Method = 25
	// OfferKeys tells a sealed node where it can ask for the keys. The reply is empty.
	OfferKeys Method = 26
	// Retire asks a drained node to finish its API requests before it is removed.
	// Request and reply are empty.
	Retire Method = 27
	// Compare exchanges a [Comparison] between two nodes that have the keys.
	Compare Method = 28
	// Search asks a node for the subjects of its replicas that have a value. Package
	// node/internal/subjects defines the messages.
	Search Method = 29
	// Backup asks the leader of a group for a piece of an encrypted snapshot.
	Backup Method = 30
	// Rotation asks a node how far it is in a rotation of the data key. The request is empty, and package
	// node/internal/rotation defines the reply.
	Rotation Method = 32
	// NewKeys asks for another version of the keyring. A node that has the keys calls it.
	NewKeys Method = 33
	// Seal sends a node the order to seal the cluster, or asks the node for that order. Package node/internal/seal defines the
	// messages.
	Seal Method = 35
	// The number 36 is reserved.

	// Generic carries a named question and its reply as JSON. Package cluster/internal/network defines
	// the messages. A new question to a member uses it, and needs no method of its own.
	Generic Method = 37
	// Stall asks a node what its start waits for. The request is empty, and package node/internal/admin defines the reply.
	Stall Method = 38

	// Last is the highest method number.
	Last = Stall
)

var methodNames = [...]string{
	Seal: "seal",
	Join: "join", Propose: "propose", Change: "change", Read: "read",
	Confirm: "confirm", Progress: "progress", Ping: "ping", Ready: "ready", Shutdown: "farewell",
	Lease: "lease", Settle: "settle", Await: "await", Changes: "changes",
	Keys: "keys", Renew: "renew", GiveLead: "give-lead", Audit: "audit", Living: "living",
	ViewLease: "view-lease", ViewAwait: "view-await", ViewSettle: "view-settle", Level: "level", State: "state", Copy: "copy",
	ExchangeAddresses: "meet", OfferKeys: "beckon", Retire: "retire", Compare: "compare", Search: "search",
	Backup: "backup", Rotation: "rotation", NewKeys: "new-keys", Generic: "generic", Stall: "stall",
}

// String returns the method's name, for logs and metrics.
func (m Method) String() string {
	if m < Join || m > Last || methodNames[m] == "" {
		return "unknown"
	}
	return methodNames[m]
}

// format is the first byte of every message.
const format = 1

const (
	// MaxStringBytes bounds a name, incarnation, address, replica ID or text. Append truncates longer strings.
	MaxStringBytes = 1024
	// MaxGroups bounds the groups one message names: all shards and the
	// directory.
	MaxGroups = cloakroom.MaxShards + 1
	// MaxMembers bounds the members of the directory group in a [JoinReply].
	MaxMembers = 16
)
