package console

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"cloakroom"
	"cloakroom/client"
	"cloakroom/internal/actions"
	"cloakroom/internal/healthcode"
	"cloakroom/internal/ui/cli"
	"cloakroom/internal/ui/health"
	"cloakroom/internal/ui/probe"
)

// snapshot is what the page asks for every second.
type snapshot struct {
	Report  health.Report   `json:"report"`
	Status  *health.Cluster `json:"status,omitempty"` // nil if no node gave it, or no token may see it
	Nodes   []client.Node   `json:"nodes,omitempty"`
	Asked   []asked         `json:"asked"`
	Callers []caller        `json:"callers"`

	Development bool `json:"development,omitempty"`

	// These are for the commands that the page shows.
	Addr    string `json:"addr"`
	APIAddr string `json:"api_addr"`
	Flags   string `json:"flags"`
}

// asked is the answer of one operator port without a token.
type asked struct {
	Addr string `json:"addr"`
	client.Public
}

// caller is what is known of one token.
type caller struct {
	File    string        `json:"file"`
	Grant   *client.Grant `json:"grant,omitempty"` // nil until a node has told it
	Refused string        `json:"refused,omitempty"`
	next    time.Time     // when to ask again
}

const (
	// The console asks this often what a token may do. It tries a refused token less often, because each
	// refusal is audited.
	callerInterval  = 3 * time.Second
	refusedInterval = 20 * time.Second
	// AskTimeout bounds one poll of a node. The poll fetches the node list and then the status, and for each
	// the node waits up to a second for peers that do not answer. The timeout must exceed both waits together.
	AskTimeout = 4 * time.Second
	// electionTime is how long a missing leader is not reported. A healthy cluster moves its leaders too.
	electionTime = 2 * time.Second
)

// watcher holds the state that is kept between snapshots.
type watcher struct {
	mu      sync.Mutex // held during a snapshot
	callers []caller
	settled time.Time // the last time that a report was not just about a running election
}

// snapshot asks one node after the other, until one is ready.
func (s *Server) snapshot(ctx context.Context) *snapshot {
	w := &s.watcher
	w.mu.Lock()
	defer w.mu.Unlock()
	out, best := &snapshot{Flags: s.cfg.Flags, Development: s.cfg.Development}, -1
	for _, address := range s.operators.order() {
		result, nodes := s.ask(ctx, address)
		out.Asked = append(out.Asked, asked{s.operators.configs[address].Addr, result.Public})
		if rank := rankOf(&result); rank > best {
			best, out.Report, out.Status, out.Nodes = rank, result.Report, result.Cluster, nodes
			s.operators.prefer(address)
		}
		serves := result.Public.Ready && !result.Report.HasProblem(healthcode.Unreachable)
		if serves || ctx.Err() != nil {
			break
		}
		s.operators.forget(address)
	}
	if !out.Report.OnlyElecting() {
		w.settled = time.Now()
	} else if time.Since(w.settled) < electionTime {
		out.Report.Well, out.Report.Problems = true, []health.Finding{}
	}
	speakOfAllSealed(out)
	if s.cfg.Development {
		adviseForDevelopment(&out.Report)
	}
	if len(out.Nodes) > 0 {
		s.api.advertise(advertised(out.Nodes))
	}
	if api, err := s.api.get(); err == nil {
		out.APIAddr = api.current()
	}
	out.Addr, out.Callers = s.operators.current(), slices.Clone(w.callers)
	return out
}

// speakOfAllSealed rewords the finding about one sealed node, if several nodes answer and all of them are sealed.
func speakOfAllSealed(s *snapshot) {
	answering := slices.DeleteFunc(slices.Clone(s.Asked), func(a asked) bool { return a.Stage == "" })
	if len(answering) < 2 || slices.ContainsFunc(answering, func(a asked) bool { return !a.Sealed }) {
		return
	}
	ordered := slices.IndexFunc(answering, func(a asked) bool { return a.Seal != nil })
	if ordered >= 0 {
		s.Report = health.OfNode(&answering[ordered].Public, "")
	} else if at := slices.IndexFunc(s.Report.Problems, func(f health.Finding) bool { return f.Is(healthcode.Sealed) }); at >= 0 {
		s.Report.Problems[at].Text, s.Report.Problems[at].Action = "the cluster is sealed", "custodians run `cloakroom unseal` at one node"
	}
}

// adviseForDevelopment replaces the advice that the development cluster cannot follow.
func adviseForDevelopment(r *health.Report) {
	r.Warnings = slices.DeleteFunc(r.Warnings, func(f health.Finding) bool { return f.Is(healthcode.MemoryOnly, healthcode.NoRedundancy) })
	for i, f := range r.Problems {
		if f.Is(healthcode.NodeDown) {
			r.Problems[i].Action = "bring it back in the demo, or with `cloakroom dev restart " + strings.TrimPrefix(f.Node, "n") + "`"
		}
	}
}

// rankOf ranks a node's answer by how much information it has.
func rankOf(r *probe.Result) int {
	switch {
	case r.Report.HasProblem(healthcode.Unreachable):
		return 0
	case r.Public.Ready:
		return 3
	case r.Cluster != nil:
		return 2
	}
	return 1
}

// advertised returns the API addresses of up to three members that are up. That of the asked node comes first.
func advertised(nodes []client.Node) (list []string) {
	for _, n := range nodes {
		switch {
		case n.API == "" || !n.Alive || n.State == "removed" || n.State == "pending":
		case n.Here:
			list = slices.Insert(list, 0, n.API)
		default:
			list = append(list, n.API)
		}
	}
	return list[:min(len(list), 3)]
}

// ask asks one node for the grants of the tokens, and then for all cluster state that those grants allow.
func (s *Server) ask(ctx context.Context, address int) (probe.Result, []client.Node) {
	ctx, cancel := context.WithTimeout(ctx, AskTimeout)
	defer cancel()
	p := probe.Probe{Addr: s.operators.configs[address].Addr}
	unreachable := func(err error) (probe.Result, []client.Node) {
		return probe.Result{Report: health.Unreachable(p.Addr, cli.ErrorText(err))}, nil
	}
	var err error
	if p.Public, err = s.operators.client(address, client.Token{}); err != nil {
		return unreachable(err)
	}
	result, err := p.Once(ctx)
	if err != nil {
		return unreachable(err)
	}
	if result.Public.Stage != "ready" { // a starting node may refuse a valid token
		return result, nil
	}
	s.askCallers(ctx, address, false)
	p.Operator = s.clientWith(address, actions.Status, actions.Operate)
	if p.Operator == nil {
		var nodes []client.Node
		if custodian := s.clientWith(address, actions.Custody); custodian != nil {
			nodes, _ = custodian.Nodes(ctx) // on an error, the health report already shows the node's trouble
		}
		return result, nodes
	}
	switch full, err := p.Once(ctx); {
	case errors.Is(err, cloakroom.ErrUnauthenticated), errors.Is(err, cloakroom.ErrDenied):
		s.askCallers(ctx, address, true)
		return result, nil
	case err != nil:
		return unreachable(err)
	case full.Cluster == nil:
		return full, nil
	default:
		return full, full.Cluster.List
	}
}

// askCallers asks the node what each token may do, once the token's interval has passed. If now is set, it also
// asks for every token that was not refused. If the node does not answer, the last known grant stays.
func (s *Server) askCallers(ctx context.Context, address int, now bool) {
	for i, token := range s.cfg.Tokens {
		known := &s.watcher.callers[i]
		c, err := s.operators.client(address, token.Token)
		if err != nil || time.Now().Before(known.next) && (!now || known.Refused != "") {
			continue
		}
		grant, err := c.Caller(ctx)
		known.next = time.Now().Add(callerInterval)
		switch {
		case err == nil:
			known.Grant, known.Refused = &grant, ""
		case errors.Is(err, cloakroom.ErrUnauthenticated):
			known.Refused, known.next = "it is revoked, suspended, expired, or of another cluster", time.Now().Add(refusedInterval)
		}
	}
}

// clientWith returns a client whose token has one of the actions, or nil.
func (s *Server) clientWith(address int, wanted ...actions.Action) *client.Client {
	for i, known := range s.watcher.callers {
		if known.Grant != nil && known.Refused == "" && slices.ContainsFunc(wanted, func(a actions.Action) bool { return slices.Contains(known.Grant.Actions, string(a)) }) {
			c, _ := s.operators.client(address, s.cfg.Tokens[i].Token) // cannot fail: askCallers has already created this client
			return c
		}
	}
	return nil
}
