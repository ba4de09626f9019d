package client

import (
	"context"
	"crypto/rand"
	"io"
	"slices"
	"strings"

	"cloakroom/internal/sysapi"
)

// AuditHead is the last audit entry that a node reported in one incarnation (one run of
// its process).
type AuditHead = sysapi.AuditHead

// AuditHeads lists the [AuditHead] that the cluster keeps for each incarnation of each node.
func (c *Client) AuditHeads(ctx context.Context) ([]AuditHead, error) {
	list, err := invoke(ctx, c, sysapi.AuditHeads, none)
	return list.Heads, err
}

// AuditHeadList is like [Client.AuditHeads], and also returns the hash chains and the accepted losses.
func (c *Client) AuditHeadList(ctx context.Context) (AuditHeadList, error) {
	return invoke(ctx, c, sysapi.AuditHeads, none)
}

// AcceptAuditLoss records that entries are lost for good, so that `audit verify` passes without them. The call
// fails with [cloakroom.ErrApproval] until a second person has approved it.
func (c *Client) AcceptAuditLoss(ctx context.Context, losses AuditLosses) error {
	return invokeOnly(ctx, c, sysapi.AuditAcceptLoss, losses)
}

type (
	// AuditHeadList says which audit entries must exist.
	AuditHeadList = sysapi.AuditHeadList
	// AuditChain says which entries of one hash chain must exist.
	AuditChain = sysapi.AuditChain
	// AuditLoss is a range of entries that `audit verify` has not found, with those that it therefore cannot prove.
	AuditLoss = sysapi.AuditLoss
	// AuditLosses lists such ranges of one node.
	AuditLosses = sysapi.AuditLosses
	// AcceptedAuditLoss records who has accepted a loss.
	AcceptedAuditLoss = sysapi.AcceptedAuditLoss
	// AuditCoverage says whether an answer from the audit logs is complete.
	AuditCoverage = sysapi.AuditCoverage
	// AuditGap is one reason why reads may be missing from an answer.
	AuditGap = sysapi.AuditGap
	// ReadersQuery asks who has read a person.
	ReadersQuery = sysapi.ReadersQuery
	// Readers is the answer to a [ReadersQuery].
	Readers = sysapi.Readers
	// Reading sums up the reads of one person, of one kind, on one day in UTC.
	Reading = sysapi.Reading
	// HistoryEntry is a call that concerned a person but returned none of their values.
	HistoryEntry = sysapi.HistoryEntry
	// SeenQuery asks whom a principal has read.
	SeenQuery = sysapi.SeenQuery
	// Seen is one page of the answer to a [SeenQuery].
	Seen = sysapi.Seen
	// AuditProgress says how far an unfinished search has come.
	AuditProgress = sysapi.AuditProgress
	// SeenPerson is somebody whom a principal has read.
	SeenPerson = sysapi.SeenPerson
)

// AuditReaders says who has read a person. An answer with gaps is not an error: check Complete.
func (c *Client) AuditReaders(ctx context.Context, q ReadersQuery) (Readers, error) {
	return invoke(ctx, c, sysapi.AuditReaders, q)
}

// AuditSeen returns one page of the people whom a principal has read. Pass Next as After
// until it is empty, and check Complete on every page. The call fails with
// [cloakroom.ErrApproval] until a second person has approved it.
//
// It waits as long as the search takes, or until ctx ends. To follow the progress, set q.Search, and repeat the call
// while the answer has Progress.
func (c *Client) AuditSeen(ctx context.Context, q SeenQuery) (Seen, error) {
	wait := q.Search == ""
	if wait {
		q.Search = rand.Text()
	}
	for {
		seen, err := invoke(ctx, c, sysapi.AuditSeen, q)
		if err != nil || seen.Progress == nil || !wait {
			return seen, err
		}
	}
}

// AuditFiles returns the files of a node's audit log, oldest first. Rotated files may be
// compressed. Each reader fetches its file piece by piece, as long as ctx lasts.
func (c *Client) AuditFiles(ctx context.Context, node string) (files []io.Reader, err error) {
	want := sysapi.AuditExport{Node: node}
	list, err := invoke(ctx, c, sysapi.AuditRead, want)
	return c.auditFiles(ctx, want, list.Files), err
}

func (c *Client) auditFiles(ctx context.Context, log sysapi.AuditExport, names []string) (files []io.Reader) {
	fetch := func(want sysapi.AuditExport) (sysapi.AuditPiece, error) {
		return invoke(ctx, c, sysapi.AuditRead, want)
	}
	for _, log.File = range names {
		files = append(files, &auditFile{fetch: fetch, next: log})
	}
	return files
}

// AuditLog is a node's own audit log, or a copy that a node keeps.
type AuditLog struct {
	Node   string      // the node that wrote it
	KeptBy string      // the node that has the copy; "" for a node's own log
	Files  []io.Reader // as from [Client.AuditFiles]; like an [os.File], each has a method Name
	Err    error       // why the files could not be listed

	// OnlyInBackups goes with a node's own log. It lists the nodes with entries that only the backups have, as far as
	// a backup job has told this node.
	OnlyInBackups []string
}

// AuditLogs returns all audit logs of the cluster, the copies first. If a node's own log has an Err, the copies that it keeps are not listed.
func (c *Client) AuditLogs(ctx context.Context) ([]AuditLog, error) {
	heads, err := invoke(ctx, c, sysapi.AuditHeads, none)
	var copies, own []AuditLog
	for _, node := range heads.Nodes {
		want := sysapi.AuditExport{Node: node}
		list, err := invoke(ctx, c, sysapi.AuditRead, want)
		list.Files = slices.DeleteFunc(list.Files, func(name string) bool { return strings.HasPrefix(name, sysapi.EarlierFile) })
		own = append(own, AuditLog{node, "", c.auditFiles(ctx, want, list.Files), err, list.OnlyInBackups})
		for _, want.Log = range list.Kept {
			kept, err := invoke(ctx, c, sysapi.AuditRead, want)
			copies = append(copies, AuditLog{want.Log, node, c.auditFiles(ctx, want, kept.Files), err, nil})
		}
	}
	return append(copies, own...), err
}

// auditFile reads one file of a log.
type auditFile struct {
	fetch func(sysapi.AuditExport) (sysapi.AuditPiece, error)
	next  sysapi.AuditExport
	rest  []byte
	ended bool
}

// Name returns the name that the file had when it was listed, or "" for a log in memory.
func (f *auditFile) Name() string {
	_, name, _ := strings.Cut(f.next.File, ":")
	return name
}

func (f *auditFile) Read(p []byte) (int, error) {
	if len(f.rest) == 0 && !f.ended {
		piece, err := f.fetch(f.next)
		if err != nil {
			return 0, err
		}
		f.rest, f.ended = piece.Data, !piece.More
		f.next.Offset += int64(len(piece.Data))
	}
	if len(f.rest) == 0 {
		f.rest = nil // frees the last piece
		return 0, io.EOF
	}
	n := copy(p, f.rest)
	f.rest = f.rest[n:]
	return n, nil
}
