package console

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"cloakroom"
	"cloakroom/client"
	"cloakroom/internal/actions"
	"cloakroom/internal/idtext"
	"cloakroom/internal/ui/cli"
)

// request holds the arguments of any call. Each call reads the few that it needs.
type request struct {
	As int // the number of the token

	Name, Hash, Fingerprint string // of a node, a principal or an approval
	Dead, Cancel            bool

	ID             string
	Purpose, Field string
	Domains        []string
	Text           string // an e-mail address, a marker or a receipt
	BlockSource    bool
	IncludeHidden  bool
	Flags          client.FlagChange
	Seen           client.SeenQuery

	id         cloakroom.Pseudonym                   // ID, parsed
	reportPage func(io.Writer, *client.Report) error // see Config.ReportPage
}

// call is one thing that the page can ask of a node.
type call struct {
	api    bool // it goes to the API port instead of the operator port
	change bool
	run    func(context.Context, *client.Client, *request) (any, error)
}

// read and change build a call to the operator port, with and without a result. onAPI directs a call to the API port instead.
func read[T any](run func(context.Context, *client.Client, *request) (T, error)) call {
	return call{run: func(ctx context.Context, c *client.Client, r *request) (any, error) { return run(ctx, c, r) }}
}

func change(run func(context.Context, *client.Client, *request) error) call {
	return call{change: true, run: func(ctx context.Context, c *client.Client, r *request) (any, error) { return nil, run(ctx, c, r) }}
}

func onAPI(c call) call {
	c.api = true
	return c
}

// list and byName build a call from a method of the client that takes no argument, or a name.
func list[T any](method func(*client.Client, context.Context) (T, error)) call {
	return read(func(ctx context.Context, c *client.Client, _ *request) (T, error) { return method(c, ctx) })
}

func byName(method func(*client.Client, context.Context, string) error) call {
	return change(func(ctx context.Context, c *client.Client, r *request) error { return method(c, ctx, r.Name) })
}

// calls lists all that the page can ask. Only "report" returns personal values.
var calls = map[string]call{
	"join-token": {change: true, run: createJoinToken},
	"admit":      change(admitNode),
	"drain":      change(drainNode),
	"remove":     change(removeNode),
	"wiped":      byName((*client.Client).NoteWiped),

	"principals": list((*client.Client).Principals),
	"requests":   list((*client.Client).Requests),
	"approvals":  list((*client.Client).Approvals),
	"suspend":    byName((*client.Client).SuspendPrincipal),
	"resume":     byName((*client.Client).ResumePrincipal),
	"revoke":     byName((*client.Client).RevokePrincipal),
	"approve-principal": change(func(ctx context.Context, c *client.Client, r *request) error {
		return c.ApprovePrincipal(ctx, r.Name, r.Hash)
	}),
	"approve": change(func(ctx context.Context, c *client.Client, r *request) error { return c.Approve(ctx, r.Hash) }),
	"reject":  change(func(ctx context.Context, c *client.Client, r *request) error { return c.Reject(ctx, r.Hash) }),

	"readers": read(func(ctx context.Context, c *client.Client, r *request) (client.Readers, error) {
		return c.AuditReaders(ctx, client.ReadersQuery{Subject: r.ID})
	}),
	"seen": read(func(ctx context.Context, c *client.Client, r *request) (client.Seen, error) {
		return c.AuditSeen(ctx, r.Seen)
	}),
	"domains": list((*client.Client).Domains),
	"schema":  onAPI(list((*client.Client).Schema)),
	"find":    onAPI(read(find)),
	"flags": onAPI(read(func(ctx context.Context, c *client.Client, r *request) (client.Flags, error) {
		return c.Flags(ctx, r.id)
	})),
	"set-flags": {api: true, change: true, run: func(ctx context.Context, c *client.Client, r *request) (any, error) {
		return c.SetFlags(ctx, r.id, r.Flags)
	}},
	"schedule-erase": {api: true, change: true, run: func(ctx context.Context, c *client.Client, r *request) (any, error) {
		if r.BlockSource {
			return c.ScheduleErasureAndBlock(ctx, r.id, r.Purpose)
		}
		return c.ScheduleErasure(ctx, r.id, r.Purpose)
	}},
	"cancel-erase": {api: true, change: true, run: func(ctx context.Context, c *client.Client, r *request) (any, error) {
		return c.CancelErasure(ctx, r.id)
	}},
	"erasure": onAPI(read(func(ctx context.Context, c *client.Client, r *request) (client.ErasureStatus, error) {
		return c.ErasureStatus(ctx, r.id, r.Purpose)
	})),
	"erase":  {api: true, change: true, run: erase},
	"erased": onAPI(read(erased)),
	"files-receipt": onAPI(read(func(ctx context.Context, c *client.Client, r *request) (string, error) {
		receipt, _, err := c.FilesReceipt(ctx, r.id)
		return string(receipt), err
	})),
	"report": onAPI(read(report)),
	"verify": onAPI(read(verifyReceipt)),
}

// changeError marks the error of a change, whose outcome may be unknown.
type changeError struct{ error }

func (e changeError) Unwrap() error { return e.error }

// call makes the named call with the token that the request names. The node decides whether that token is allowed to.
func (s *Server) call(ctx context.Context, name string, r *request) (result any, err error) {
	switch name {
	case "snapshot":
		return s.snapshot(ctx), nil
	case "actions":
		return actionTexts(), nil
	case "pseudonym":
		return idtext.ParseTyped([]byte(r.Text))
	}
	c, known := calls[name]
	if !known || r.As < 0 || r.As >= len(s.cfg.Tokens) || r.Name != "" && !cloakroom.ValidName(r.Name) {
		return nil, errors.New("the console has no such call, token or name")
	}
	if r.id, err = cloakroom.ParsePseudonym([]byte(r.ID)); err != nil && r.ID != "" {
		return nil, errors.New("that is no pseudonym: want a UUID of version 4")
	}
	r.reportPage = s.cfg.ReportPage
	nodes := s.operators
	if c.api {
		if nodes, err = s.api.get(); err != nil {
			return nil, err
		}
	}
	if c.change {
		ctx = context.WithoutCancel(ctx) // closing the page must not abort a change halfway
	}
	err = nodes.do(s.cfg.Tokens[r.As].Token, c.change, func(node *client.Client) (err error) {
		result, err = c.run(ctx, node, r)
		return err
	})
	if c.api && errors.As(err, new(*client.UnreachableError)) {
		err = cli.WithHint(err, "That is the address of the API. If the nodes are down, wait for them. If they run, start the console again with the right one in `--api-addr`.")
	}
	if err != nil && c.change {
		err = changeError{err}
	}
	return result, err
}

func actionTexts() map[actions.Action]string {
	texts := map[actions.Action]string{}
	for _, a := range actions.All() {
		texts[a] = actions.Help(a)
	}
	return texts
}

func createJoinToken(ctx context.Context, c *client.Client, _ *request) (any, error) {
	tokens, err := c.CreateJoinTokens(ctx, time.Hour, 1)
	if err != nil {
		return nil, err
	}
	return string(tokens[0]), nil
}

func admitNode(ctx context.Context, c *client.Client, r *request) error {
	if err := client.CheckFingerprint(r.Fingerprint); err != nil {
		return err
	}
	return c.AdmitNode(ctx, r.Name, r.Fingerprint)
}

// found is the result of a search. It holds pseudonyms and domains, but no personal value.
type found struct {
	Hits     []hit `json:"hits"`
	Complete bool  `json:"complete"`
	Hidden   bool  `json:"hidden"` // the search has included hidden people
}

type hit struct {
	ID     string `json:"id"`
	Domain string `json:"domain"`
	State  string `json:"state,omitempty"`
}

// find searches each domain, because a person may have a pseudonym in only one.
func find(ctx context.Context, c *client.Client, r *request) (found, error) {
	all := found{Hits: []hit{}, Complete: true, Hidden: r.IncludeHidden}
	for _, domain := range r.Domains {
		hits, err := c.Search(ctx, client.Search{Field: r.Field, Equals: r.Text, Domain: domain, Purpose: r.Purpose, Level: cloakroom.Linearizable, IncludeHidden: r.IncludeHidden})
		if err != nil {
			return all, err
		}
		for i, id := range hits.IDs {
			all.Hits = append(all.Hits, hit{ID: id.String(), Domain: domain})
			if r.IncludeHidden {
				all.Hits[len(all.Hits)-1].State = hits.States[i]
			}
		}
		all.Complete = all.Complete && hits.Complete && hits.Cursor == ""
	}
	return all, nil
}

// erase returns the receipt as text, so that the page saves it unchanged.
func erase(ctx context.Context, c *client.Client, r *request) (any, error) {
	receipt, err := c.EraseWith(ctx, r.id, client.Erasure{Purpose: r.Purpose, BlockSource: r.BlockSource})
	return string(receipt), err
}

// erased reports whether a person was erased. It asks for the files receipt, which a node refuses for anybody who was not.
func erased(ctx context.Context, c *client.Client, r *request) (bool, error) {
	_, _, err := c.FilesReceipt(ctx, r.id)
	if errors.Is(err, cloakroom.ErrConflict) {
		return false, nil
	}
	return err == nil, err
}

// report returns a page that the browser saves and does not show.
func report(ctx context.Context, c *client.Client, r *request) (string, error) {
	made, err := c.Report(ctx, r.id, r.Purpose)
	if err != nil {
		return "", err
	}
	var page strings.Builder
	err = r.reportPage(&page, &made)
	return page.String(), err
}

func verifyReceipt(ctx context.Context, c *client.Client, r *request) (any, error) {
	document, err := c.Keys(ctx)
	if err != nil {
		return nil, err
	}
	keys, err := client.ParseReceiptKeys(document)
	if err != nil {
		return nil, err
	}
	var status client.ErasureStatus // `erase --status` prints the receipts inside its answer
	if json.Unmarshal([]byte(r.Text), &status) != nil || status.State != "erased" {
		status = client.ErasureStatus{Receipt: []byte(r.Text)}
	}
	stated, err := keys.Verify(status.Receipt)
	if err == nil && status.FilesReceipt != nil {
		stated, err = keys.Verify(status.FilesReceipt)
	}
	if err != nil {
		return nil, fmt.Errorf("the receipt is not valid: %w", err)
	}
	return map[string]any{"receipt": stated, "compromised": stated.Compromised, "earlier": stated.EarlierHistory}, nil
}
