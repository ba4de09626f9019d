package clustercmd

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"time"

	"cloakroom"
	"cloakroom/client"
	"cloakroom/cmd/cloakroom/health"
	"cloakroom/cmd/cloakroom/internal/address"
	"cloakroom/cmd/cloakroom/internal/cli"
	"cloakroom/cmd/cloakroom/internal/connect"
	"cloakroom/cmd/cloakroom/internal/exit"
	"cloakroom/internal/problem"
	"cloakroom/internal/wait"
	"cloakroom/node"
)

// probe fetches the statuses that package health evaluates. Its clients never retry, because a
// refusal is itself a finding.
type probe struct {
	addr     string
	public   *client.Client // sends no token
	operator *client.Client // nil if only the node is checked, not the cluster
}

// newProbe returns a probe for --addr.
func newProbe(ctx context.Context, env *cli.Env, dialer *connect.Dialer, withToken bool) (p *probe, err error) {
	cfg, err := dialer.ProbeConfig(ctx, withToken)
	if err != nil {
		return nil, err
	}
	p = &probe{addr: dialer.Addr}
	if p.public, err = client.New(cfg); err != nil {
		return nil, exit.UsageError(err)
	}
	if !withToken {
		return p, nil
	}
	if dialer.TokenFile != "" {
		cfg.Token, err = env.ReadToken(dialer.TokenFile)
	}
	if err == nil {
		p.operator, err = client.New(cfg)
	}
	if err != nil {
		p.close()
		return nil, err
	}
	return p, nil
}

func (p *probe) close() {
	p.public.Close()
	if p.operator != nil {
		p.operator.Close()
	}
}

// failureDetectionTime is longer than a node takes to notice that another is gone.
const failureDetectionTime = 4 * time.Second

// check returns a health report. It returns an error only if waiting would not help.
func (p *probe) check(ctx context.Context) (health.Report, error) {
	report, cluster, err := p.checkOnce(ctx)
	for try := 0; try < 3 && report.OnlyElecting() && wait.For(ctx, waitPause/2) == nil; try++ {
		report, cluster, err = p.checkOnce(ctx)
	}
	if err == nil && report.Well && cluster != nil && !cluster.Certain() {
		if err = wait.For(ctx, failureDetectionTime); err == nil {
			report, _, err = p.checkOnce(ctx)
		}
	}
	if err != nil {
		return p.explain(ctx, err)
	}
	return report, nil
}

// checkOnce queries the node once. The returned cluster is nil if only the node was checked. The token
// is sent only to a node that has started, because a starting node may reject a valid token.
func (p *probe) checkOnce(ctx context.Context) (health.Report, *health.Cluster, error) {
	public, err := p.public.PublicStatus(ctx)
	if err != nil && !errors.Is(err, cloakroom.ErrUnauthenticated) { // the API port has no public status
		return health.Report{}, nil, err
	}
	if err == nil && public.Stage == "" {
		return health.Report{}, nil, errNoStatus
	}
	started, refusal := public.Stage == "ready" || public.Stage == "", ""
	if started && !public.Ready {
		err := p.public.Ready(ctx)
		if err != nil && !problem.Temporary(err) {
			return health.Report{}, nil, err
		}
		public.Ready, refusal = err == nil, problemName(err)
	}
	if !started || p.operator == nil || public.OldFolders != nil {
		return health.OfNode(&public, refusal), nil, nil
	}
	cluster, err := readCluster(ctx, p.operator)
	if err != nil {
		return health.Report{}, nil, err
	}
	cluster.Refusal = refusal
	return cluster.Judge(), cluster, nil
}

var errNoStatus = errors.New("read status: the answer is not the status of a node; check --addr")

// readCluster fetches the node list and the status. The status comes last, so that it is the newest.
func readCluster(ctx context.Context, server *client.Client) (*health.Cluster, error) {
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

// explain turns a temporary error into a report, and returns any other error.
func (p *probe) explain(ctx context.Context, err error) (health.Report, error) {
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
	case !errors.As(err, &silent) || errors.As(err, &untrusted) || !address.HasPort(silent.Host):
		return health.Report{}, err
	case errors.Is(err, context.DeadlineExceeded):
		return health.Unreachable(p.addr, "timeout"), nil
	case !silent.NothingSent():
		if err := connect.CheckTLS(ctx, p.addr); err != nil {
			return health.Report{}, err
		}
	}
	for errors.Unwrap(err) != nil { // the outer errors name a local port, which changes each time
		err = errors.Unwrap(err)
	}
	return health.Unreachable(p.addr, err.Error()), nil
}

// problemName returns the type of a server's refusal, or "".
func problemName(err error) string {
	var p *client.Problem
	if errors.As(err, &p) {
		return p.Name()
	}
	return ""
}
