package sysapi

import (
	"fmt"
	"time"

	"cloakroom/internal/actions"
)

// The calls about the audit logs. The queries change nothing, but are audited. POST keeps pseudonyms out of URLs.
var (
	AuditHeads = Endpoint[None, AuditHeadList]{Method: "GET", Path: "/v1/sys/audit/heads", Name: "list-audit-heads",
		Needs: needs(actions.Audit, actions.Operate), Doc: "lists the last audit entry that each node has reported"}
	AuditReaders = Endpoint[ReadersQuery, Readers]{Method: "POST", Path: "/v1/sys/audit/readers", Name: "query-readers", Verb: "query audit logs",
		Needs: needs(actions.Audit), Audited: true, Doc: "lists who has read or changed a person"}
	AuditSeen = Endpoint[SeenQuery, Seen]{Method: "POST", Path: "/v1/sys/audit/seen", Name: "query-seen", Verb: "query audit logs",
		Needs: needs(actions.Audit), Audited: true, Doc: "lists the people whom a principal or an actor has read or changed"}
	AuditRead = Endpoint[AuditExport, AuditPiece]{Method: "POST", Path: "/v1/sys/audit/export", Name: "export-audit", Verb: "export audit log",
		Needs: needs(actions.Audit), Audited: true, Doc: "reads a node's audit log"}
	AuditAcceptLoss = Endpoint[AuditLosses, None]{Method: "POST", Path: "/v1/sys/audit/losses", Name: "accept-audit-loss",
		Verb: "accept loss of audit entries", Needs: needs(actions.Audit), Audited: true,
		Doc: "accepts that audit entries are lost"}
)

// AuditCoverage says whether an answer from the audit logs is complete.
type AuditCoverage struct {
	// From and To bound the whole hours that were searched. A zero time means no limit on that side.
	From     time.Time  `json:"from,omitzero"`
	To       time.Time  `json:"to,omitzero"`
	Logs     []string   `json:"logs"` // the nodes whose logs were searched
	Complete bool       `json:"complete"`
	Gaps     []AuditGap `json:"gaps"`
}

// AuditGap is one reason why reads may be missing from an answer.
type AuditGap struct {
	Node   string `json:"node,omitempty"`
	Detail string `json:"detail"`
}

// ReadersQuery asks who has read a person.
type ReadersQuery struct {
	Subject string    `json:"subject"`         // any pseudonym of the person
	Actor   string    `json:"actor,omitempty"` // if set, only calls on behalf of this actor
	From    time.Time `json:"from,omitzero"`
	To      time.Time `json:"to,omitzero"`
}

// Readers answers a [ReadersQuery].
type Readers struct {
	Reads []Reading `json:"reads"` // oldest first
	// History lists the other calls about the person, oldest first. The gaps in Gaps and
	// in HistoryGaps both apply to it.
	History     []HistoryEntry `json:"history"`
	HistoryGaps []AuditGap     `json:"history_gaps"`
	AuditCoverage
}

// HistoryEntry is a call about a person that showed no value: a change, an erasure, a hold,
// a look-up by source or an auditor's query.
type HistoryEntry struct {
	Time      time.Time `json:"time"`
	Request   string    `json:"request"`
	Principal string    `json:"principal"`
	Actor     string    `json:"actor,omitempty"` // the actor that the principal named
	Address   string    `json:"address"`
	Action    string    `json:"action"`
	Fields    []string  `json:"fields"` // for a batch, the fields of all its people
	// Cleared lists the fields that a write left without a value, whether they had one or not.
	Cleared []string `json:"cleared,omitempty"`
	Purpose string   `json:"purpose"`
	// Outcome is "ok" or the name of a problem. It is "intent" if the call began, and the
	// log does not show that it succeeded for this person.
	Outcome string `json:"outcome"`
}

// Reading sums up the reads of one person, of one kind, on one day in UTC.
type Reading struct {
	First     time.Time `json:"first"`
	Hours     []int     `json:"hours"` // the hours of that day with a read, ascending
	Principal string    `json:"principal"`
	Actor     string    `json:"actor,omitempty"` // the actor that the principal named
	Address   string    `json:"address"`
	Action    string    `json:"action"`
	Fields    []string  `json:"fields"`
	Form      string    `json:"form"`
	Purpose   string    `json:"purpose"`
}

// SeenQuery asks whom a principal has read, or whom an actor has read or changed.
type SeenQuery struct {
	Principal string    `json:"principal,omitempty"` // may be empty with Actor or Changes
	Actor     string    `json:"actor,omitempty"`
	From      time.Time `json:"from"`
	To        time.Time `json:"to"`
	After     string    `json:"after,omitempty"` // Next of the previous page
	// Changes asks for writes and erasures instead of reads. From and To are then not rounded to whole hours.
	// Without Principal and Actor, it lists the writes of all principals, including those that created or claimed a person.
	Changes bool `json:"changes,omitempty"`
	// Address selects the calls from one IP address. The approval of the whole list covers it.
	Address string `json:"address,omitempty"`
	// Search is a random text that names this search, which then has no time limit. While the answer has Progress, repeat the
	// query at once at the same node, or else the search ends.
	Search string `json:"search,omitempty"`
}

// AuditProgress says how many bytes of the logs an unfinished search has read. Total is an estimate, and may grow.
type AuditProgress struct {
	Done  int64 `json:"done"`
	Total int64 `json:"total"`
}

// Seen is one page of the answer to a [SeenQuery].
type Seen struct {
	People []SeenPerson `json:"people"`         // sorted by id
	Next   string       `json:"next,omitempty"` // empty on the last page
	// RefusedActors lists up to 1,000 actors whom a budget has refused. It is set on the first
	// page of a query by principal.
	RefusedActors []string `json:"refused_actors,omitempty"`
	// ChangesExist says that the principal has also changed people in that time, or may have. It is set on the
	// first page of a list of its reads.
	ChangesExist bool `json:"changes_exist,omitempty"`
	// Progress is set while the search of [SeenQuery.Search] goes on. All else is then empty.
	Progress *AuditProgress `json:"progress,omitempty"`
	AuditCoverage
}

// SeenPerson is somebody whom a principal has read.
type SeenPerson struct {
	ID     string    `json:"id"` // the pseudonym that the principal used
	First  time.Time `json:"first"`
	Last   time.Time `json:"last"` // more reads may have followed in that hour
	Fields []string  `json:"fields"`

	// Actions is set in a query by actor or for changes. In the latter, "?" follows an action whose outcome is unknown.
	Actions []string `json:"actions,omitempty"`

	// Addresses has up to 16 IP addresses from which the calls came, and "" for calls without one.
	Addresses []string `json:"addresses,omitempty"`
	// MoreAddresses says that Addresses may lack some.
	MoreAddresses bool `json:"more_addresses,omitempty"`
}

// AuditExport asks for the list of a node's audit files or, with File, for a piece of one.
type AuditExport struct {
	Node   string `json:"node"`
	File   string `json:"file,omitempty"`
	Offset int64  `json:"offset,omitempty"`
	// Log selects one of [AuditPiece.Kept] instead of the log of Node.
	Log string `json:"log,omitempty"`
}

// AuditPiece answers an [AuditExport].
type AuditPiece struct {
	Files []string `json:"files,omitempty"` // oldest first
	Data  []byte   `json:"data,omitempty"`  // the log's bytes as stored, so they may be compressed
	More  bool     `json:"more,omitempty"`  // more of the file follows
	Kept  []string `json:"kept,omitempty"`  // with Files: the former nodes whose logs the node keeps

	// OnlyInBackups goes with Files. It lists the nodes with entries that only the backups have, as far as a backup job
	// has told this node.
	OnlyInBackups []string `json:"only_in_backups,omitempty"`
}

// EarlierFile begins the name of a file that a node keeps of an earlier node with its own name.
const EarlierFile = "earlier/"

// AuditHead is the last audit entry that a node reported in one incarnation (one run of
// its process).
type AuditHead struct {
	Node string    `json:"node"`
	Life string    `json:"life"`
	Seq  uint64    `json:"seq"`  // number of the latest entry
	Hash string    `json:"hash"` // chain hash in hex; covers entry Seq and all earlier ones
	At   time.Time `json:"at"`
}

// AuditHeadList is the answer to [AuditHeads].
type AuditHeadList struct {
	Heads []AuditHead `json:"heads"`
	Nodes []string    `json:"nodes,omitempty"` // the present nodes that have a log

	Chains   []AuditChain        `json:"chains,omitempty"`
	Accepted []AcceptedAuditLoss `json:"accepted,omitempty"`
}

// AuditChain says which entries of one hash chain must exist.
type AuditChain struct {
	Node  string   `json:"node"`
	Lives []string `json:"lives,omitempty"` // the [AuditHead.Life] of each of its heads
	// Began and Seen bound the time in which the node is known to have written the chain.
	Began time.Time `json:"began,omitzero"`
	Seen  time.Time `json:"seen,omitzero"`
	First uint64    `json:"first"` // the first entry that audit.keep has left
	// FirstHash is the hash of that entry, once audit.keep has deleted a file.
	FirstHash string `json:"first_hash,omitempty"`
	// Saved and SavedHash identify the last entry that came back from the backups.
	Saved     uint64    `json:"saved,omitempty"`
	SavedHash string    `json:"saved_hash,omitempty"`
	Copied    bool      `json:"copied,omitempty"` // a drain has begun, so other nodes may have a part
	End       string    `json:"end"`              // "open", "drained" or "lost"
	Until     time.Time `json:"until,omitzero"`   // the node served nothing later

	FromStart bool      `json:"from_start,omitempty"` // the chain has no entry from before Began
	KeptSince time.Time `json:"kept_since,omitzero"`  // the time of First, once audit.keep has deleted a file
}

// IsOpen reports whether a node still writes the chain.
func (c *AuditChain) IsOpen() bool { return c.End == "open" }

// AuditLoss is a range of entries that `audit verify` has not found, with those that it therefore cannot prove.
type AuditLoss struct {
	First uint64 `json:"first"`
	Last  uint64 `json:"last"` // 0 if it is unknown
	Hash  string `json:"hash"` // in hex; covers the entries around the range
}

func (l AuditLoss) String() string {
	if l.Last == 0 {
		return fmt.Sprintf("any entries from %d on", l.First)
	}
	return fmt.Sprintf("entries %d to %d", l.First, l.Last)
}

// AuditLosses is the body of [AuditAcceptLoss].
type AuditLosses struct {
	Node   string      `json:"node"`
	Losses []AuditLoss `json:"losses"`
}

// AcceptedAuditLoss records who has accepted a loss.
type AcceptedAuditLoss struct {
	Node string    `json:"node"`
	Loss AuditLoss `json:"loss"`
	By   string    `json:"by"`
	At   time.Time `json:"at"`
}
