package audittrail

import (
	"cmp"
	"context"
	"encoding/json"
	"math"
	"time"

	"cloakroom"
	"cloakroom/internal/sysapi"
	"cloakroom/node/audit"
)

// callFormat is the first byte of a call between nodes, and of its reply. The JSON of a
// request or a response follows, so the names of their fields must not change.
const callFormat = 1

// request is a call from one node to another. It asks for a piece of a file if Export is set, for a copy
// of a log if Collect or Standby is, and otherwise for a search.
type request struct {
	Export   *sysapi.AuditExport
	Removed  string `json:",omitempty"` // export the kept log of this removed node
	Describe bool   `json:",omitempty"` // list the files with their sizes
	Partial  bool   `json:",omitempty"` // with Describe: without it, 0.12.0 refuses a list that has faults
	Interim  bool   `json:",omitempty"` // with Describe: also list the file interimEnd
	Collect  string `json:",omitempty"` // the node whose logs to copy
	Standby  string `json:",omitempty"` // the node whose standby copy to update
	Release  bool   `json:",omitempty"` // with Standby: delete that copy instead

	Query   audit.Query
	Anchors []audit.Anchor
	Heads   sysapi.AuditHeadList `json:",omitzero"` // for its outlines and accepted losses
	After   *cloakroom.Pseudonym // in a search by principal: only people after this one
	Limit   int                  // the most rows in the response
	Within  time.Duration
	Besides []Damage `json:",omitempty"` // in a search for changes: only the other writes of these pseudonyms
	Timed   bool     `json:",omitempty"` // with Besides: also the times of all their writes

	Addresses bool `json:",omitempty"` // list the addresses for each person

	// Job names a search that goes on while the request is repeated. JobWithin then replaces Within, and 0 means no
	// limit.
	Job       string        `json:",omitempty"`
	JobWithin time.Duration `json:",omitempty"`

	progress *progress // of the job on this node; nil without a job
}

// valid reports whether a request from another node is a well-formed export, copy or search.
func (r *request) valid() bool {
	if r.Removed != "" && !cloakroom.ValidName(r.Removed) {
		return false
	}
	switch {
	case r.Standby != "":
		return cloakroom.ValidName(r.Standby)
	case r.Export != nil:
		return true
	case r.Collect != "":
		return cloakroom.ValidName(r.Collect)
	}
	return r.Limit >= 1 && r.Limit <= maxRows
}

// unlimited reports whether the request is a search without a time limit.
func (r *request) unlimited() bool {
	return r.Job != "" && r.JobWithin == 0
}

// response is a node's reply to a request.
type response struct {
	Piece   sysapi.AuditPiece
	Refusal string           // why there is no piece
	Removed []string         `json:",omitempty"` // with a list of files: the removed nodes whose logs the node keeps
	Files   []audit.FileInfo `json:",omitempty"` // answers request.Describe
	Faults  []string         `json:",omitempty"` // with Files: those that cannot be read
	Retired []string         `json:",omitempty"` // with Files: see [audit.FileSet.Retired]
	Unused  bool             `json:",omitempty"` // with Files: the node's own log has never had an entry

	HandOver sysapi.AuditHandOver `json:",omitzero"`

	Reads  []sysapi.Reading
	Calls  []sysapi.HistoryEntry
	People []seenPerson
	More   bool // there are more rows than the limit
	Logs   []logResult

	Refused   []string `json:",omitempty"` // actors, sorted
	MoreCalls bool

	// These confirm the members of the request with the same names. Only 0.12.0 reads them, and drops rows without them.
	History   bool
	Changes   bool `json:",omitempty"`
	Timed     bool `json:",omitempty"`
	Addresses bool `json:",omitempty"`

	// Unchanged answers Query.Refused: the principal has changed nobody.
	Unchanged bool `json:",omitempty"`

	Unfinished *sysapi.AuditProgress `json:",omitempty"` // the job goes on
	Scanned    int64                 `json:",omitempty"` // with Unfinished: the bytes read by all jobs of the node
}

// logResult describes the gaps of one log that a node has searched.
type logResult struct {
	Node   string
	Gaps   []string
	Absent []audit.Anchor

	Unnamed time.Time    `json:",omitzero"` // see [audit.Search.Unnamed]
	Lost    []audit.Loss `json:",omitempty"`

	Newest audit.Head `json:",omitzero"` // with newestGap: the last entry that the node has written

	// See [audit.Search].
	GapEnds    map[string]time.Time   `json:",omitempty"`
	GapsBefore map[string]audit.Start `json:",omitempty"`
	Ends       []audit.Head           `json:",omitempty"`
	FirstCall  time.Time              `json:",omitzero"`
	Fresh      []cloakroom.Pseudonym  `json:",omitempty"`
}

func resultOf(node string, s *audit.Search) logResult {
	return logResult{
		Node:       node,
		Gaps:       s.Gaps,
		Absent:     s.Anchors,
		Unnamed:    s.Unnamed,
		Lost:       s.Lost,
		GapEnds:    s.GapEnds,
		GapsBefore: s.GapsBefore,
		Ends:       s.Ends,
		FirstCall:  s.FirstCall,
		Fresh:      s.Fresh,
	}
}

func encode(message any) ([]byte, error) {
	text, err := json.Marshal(message)
	return append([]byte{callFormat}, text...), err
}

func decode(body []byte, message any) error {
	if len(body) == 0 || body[0] != callFormat || json.Unmarshal(body[1:], message) != nil {
		return cloakroom.ErrMalformed
	}
	return nil
}

// ask sends a request to a node, which may be this one.
func (t *Trail) ask(ctx context.Context, node string, req *request) (*response, error) {
	if node == t.cfg.Node {
		return t.handle(ctx, req)
	}
	body, err := encode(req)
	if err == nil {
		body, err = t.cluster.AskAudit(ctx, node, body)
	}
	if err != nil {
		return nil, err
	}
	var a response
	return &a, decode(body, &a)
}

// await repeats a request until the node has finished it. timeout limits each call. It gives up on a node
// that reads nothing for searchTimeout, neither for this job nor for those that it waits for.
func (t *Trail) await(ctx context.Context, node string, req *request, timeout time.Duration) (*response, error) {
	var before sysapi.AuditProgress
	var scanned int64
	lastProgress := time.Now()
	for time.Since(lastProgress) < searchTimeout {
		call, cancel := context.WithTimeout(ctx, timeout)
		a, err := t.ask(call, node, req)
		cancel()
		if err != nil || req.Job == "" {
			return a, err
		}
		if a.Unfinished == nil {
			req.progress.add(before.Total-before.Done, 0)
			return a, nil
		}
		req.progress.add(a.Unfinished.Done-before.Done, a.Unfinished.Total-before.Total)
		before = *a.Unfinished
		if a.Scanned != scanned {
			scanned = a.Scanned
			lastProgress = time.Now()
		}
	}
	return nil, cloakroom.ErrAuditUnavailable
}

// Serve answers the call of another node.
func (t *Trail) Serve(ctx context.Context, body []byte) ([]byte, error) {
	var q request
	if decode(body, &q) != nil || !q.valid() {
		return nil, cloakroom.ErrMalformed
	}
	a, err := t.handle(ctx, &q)
	if err != nil {
		return nil, err
	}
	return encode(a)
}

// handle answers a request on this node.
func (t *Trail) handle(ctx context.Context, req *request) (*response, error) {
	if t.closed.Load() {
		return nil, cloakroom.ErrSealed
	}
	if req.Job == "" {
		return t.run(ctx, req)
	}
	a, unfinished, err := t.searchJobs.poll(ctx, req.Job, func(ctx context.Context, p *progress) (*response, error) {
		own := *req
		own.Within = cmp.Or(req.JobWithin, math.MaxInt64)
		own.progress = p
		return t.run(ctx, &own)
	})
	if unfinished != nil {
		a = &response{Unfinished: unfinished, Scanned: t.scanned.Load()}
	}
	return a, err
}

// run carries out a request. The work has its own goroutine, because a read from a hung disk cannot be interrupted.
func (t *Trail) run(ctx context.Context, req *request) (*response, error) {
	slots := t.searches
	switch {
	case req.Standby != "":
		slots = t.copying
	case req.unlimited():
		slots = t.longSearches
	}
	work, cancel := context.WithTimeout(t.ctx, req.Within)
	defer cancel()
	select {
	case slots <- struct{}{}:
	case <-work.Done():
		return nil, cloakroom.ErrOverloaded
	case <-ctx.Done():
		return nil, cloakroom.ErrOverloaded
	}
	done := make(chan *response, 1)
	go func() { // ends when the context work does; Close waits for it
		defer func() { <-slots }()
		if req.Standby != "" {
			done <- t.holdStandby(work, req)
			return
		}
		t.settleStandby(work)
		switch {
		case req.Export != nil:
			done <- t.piece(work, req)
		case req.Collect != "":
			done <- t.collect(work, req.Collect)
		default:
			done <- t.search(work, req)
		}
	}()
	select {
	case a := <-done:
		return a, nil
	case <-ctx.Done():
		return nil, cloakroom.ErrUnavailable
	}
}
