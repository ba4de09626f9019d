// Package probe asks a node for the cluster's health, for `cloakroom health` and the console.
package probe

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"time"

	"cloakroom"
	"cloakroom/client"
	"cloakroom/internal/problem"
	"cloakroom/internal/ui/connect"
	"cloakroom/internal/ui/health"
	"cloakroom/internal/wait"
	"cloakroom/node"
)

// Probe asks one node. Its clients must not retry, because a refusal is itself a finding.
type Probe struct {
	Addr     string
	Public   *client.Client // sends no token
	Operator *client.Client // nil if only the node is checked, not the cluster
	MinNodes uint           // see [health.Cluster]
	Backups  bool           // see [health.Cluster]
	Indexes  bool           // see [health.Cluster]
}

// Close closes both clients.
func (p *Probe) Close() {
	p.Public.Close()
	if p.Operator != nil {
		p.Operator.Close()
	}
}

// Result is a health report, together with the answers that it is based on.
type Result struct {
	Report  health.Report
	Public  client.Public   // empty if the node did not answer, or is asked at its API port
	Cluster *health.Cluster // nil if only the node was checked
}

// failureDetectionTime is longer than a node takes to notice that another is gone.
const failureDetectionTime = 4 * time.Second

// countTries limits how often Check asks again while the node counts duplicates.
const countTries = 20

// Check returns a health report. It asks again if the answer may be only briefly wrong. It returns an
// error only if waiting would not help.
func (p *Probe) Check(ctx context.Context) (health.Report, error) {
	r, err := p.Once(ctx)
	for try := 0; try < 3 && r.Report.OnlyElecting() && wait.For(ctx, connect.Pause/2) == nil; try++ {
		r, err = p.Once(ctx)
	}
	for try := 0; try < countTries && err == nil && r.Cluster != nil && r.Cluster.Counting() && wait.For(ctx, connect.Pause) == nil; try++ {
		r, err = p.Once(ctx)
	}
	if err == nil && r.Report.Well && r.Cluster != nil && !r.Cluster.Certain() {
		if err := wait.For(ctx, failureDetectionTime); err != nil {
			return health.Report{}, err
		}
		r, err = p.Once(ctx)
	}
	return r.Report, err
}

// Once asks the node once. It returns an error only if waiting would not help, or if ctx has ended.
func (p *Probe) Once(ctx context.Context) (Result, error) {
	r, err := p.fetch(ctx)
	if err != nil {
		r.Report, err = p.Explain(ctx, err)
	}
	return r, err
}

// fetch sends the token only to a node that has started, because a starting node may reject a valid token.
func (p *Probe) fetch(ctx context.Context) (r Result, err error) {
	r.Public, err = p.Public.PublicStatus(ctx)
	public := &r.Public
	if err != nil && !errors.Is(err, cloakroom.ErrUnauthenticated) { // the API port has no public status
		return r, err
	}
	if err == nil && public.Stage == "" {
		return r, errNoStatus
	}
	started, refusal := public.Stage == "ready" || public.Stage == "", ""
	if started && !public.Ready {
		err := p.Public.Ready(ctx)
		if err != nil && !problem.Temporary(err) {
			return r, err
		}
		public.Ready, refusal = err == nil, problemName(err)
	}
	if !started || p.Operator == nil || public.OldFolders != nil {
		r.Report = health.OfNode(public, refusal)
		return r, nil
	}
	if r.Cluster, err = ReadCluster(ctx, p.Operator); err != nil {
		return r, err
	}
	r.Cluster.Refusal, r.Cluster.MinNodes, r.Cluster.NeedsBackups = refusal, p.MinNodes, p.Backups
	r.Cluster.NeedsIndexes = p.Indexes
	r.Report = r.Cluster.Judge()
	return r, nil
}

var errNoStatus = errors.New("read status: the answer is not the status of a node; check --addr")

// ReadCluster fetches the node list and the status. The status comes last, so that it is the newest.
func ReadCluster(ctx context.Context, server *client.Client) (*health.Cluster, error) {
	list, err := server.Nodes(ctx)
	if err != nil && problemName(err) == "" { // a refusal is fine: the API port refuses, as does a node that cannot audit
		return nil, err
	}
	document, err := server.Status(ctx)
	if err != nil {
		return nil, err
	}
	cluster := &health.Cluster{List: list, LeastRoom: node.MinFreeSpace}
	if json.Unmarshal(document, cluster) != nil {
		return nil, errNoStatus
	}
	if len(cluster.Shards) == 0 {
		return nil, cloakroom.ErrStarting
	}
	return cluster, nil
}

// Explain turns a temporary error into a report, and returns any other error.
func (p *Probe) Explain(ctx context.Context, err error) (health.Report, error) {
	if end, limited := ctx.Deadline(); limited && time.Until(end) <= 0 {
		<-ctx.Done() // the end of --wait says nothing about the node
		return health.Report{}, err
	}
	var silent *client.UnreachableError
	var untrusted *tls.CertificateVerificationError
	var refused *client.Problem
	switch {
	case problem.Temporary(err) || errors.As(err, &refused) && refused.Status >= 500:
		return health.OfNode(&client.Public{}, problemName(err)), nil
	case !errors.As(err, &silent) || errors.As(err, &untrusted) || !connect.HasPort(silent.Host):
		return health.Report{}, err
	case errors.Is(err, context.DeadlineExceeded):
		return health.Unreachable(p.Addr, "timeout"), nil
	case !silent.NothingSent():
		if err := connect.CheckTLS(ctx, p.Addr); err != nil {
			return health.Report{}, err
		}
	}
	for errors.Unwrap(err) != nil { // the outer errors name a local port, which changes each time
		err = errors.Unwrap(err)
	}
	return health.Unreachable(p.Addr, err.Error()), nil
}

// problemName returns the type of a server's refusal, or "".
func problemName(err error) string {
	var p *client.Problem
	if errors.As(err, &p) {
		return p.Name()
	}
	return ""
}
