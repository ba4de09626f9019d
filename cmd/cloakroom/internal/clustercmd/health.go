package clustercmd

import (
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"cloakroom"
	"cloakroom/client"
	"cloakroom/cmd/cloakroom/health"
	"cloakroom/cmd/cloakroom/internal/address"
	"cloakroom/cmd/cloakroom/internal/cli"
	"cloakroom/cmd/cloakroom/internal/connect"
	"cloakroom/cmd/cloakroom/internal/exit"
	"cloakroom/cmd/cloakroom/internal/output"
	"cloakroom/cmd/cloakroom/internal/waitflag"
	"cloakroom/internal/problem"
	"cloakroom/internal/wait"
	"cloakroom/node"
)

// errUnhealthy makes the command exit with 3. The findings are already printed.
var errUnhealthy = exit.WithCode(exit.NotNow, exit.ErrReported)

var errHealthToken = exit.WithHint(errors.New("a question about the whole cluster needs a token with the action status or operate"),
	"Name its file with --token-file or CLOAKROOM_TOKEN_FILE. `cloakroom health --node` asks about one node and needs no token.")

func healthCommand(env *cli.Env, dialer *connect.Dialer) *cobra.Command {
	c := &cobra.Command{
		Use:   "health",
		Short: "Say whether the cluster is well",
		Long: `Health has the node at --addr ask all nodes and replicas how they are. It prints
each problem and each warning, with what to do about it. It exits with

  0  if every node serves and every shard has all its replicas, even with warnings
  3  if there is a problem, or the node does not answer
  1  if it cannot ask, as with a wrong token or fingerprint

With --wait it asks until the cluster is well, also while the node is down. Run
that after each node of a rolling restart.

With --node it only asks whether that one node serves requests. This needs no
token and no fingerprint, so it suits the health check of a container.`,
	}
	alone := c.Flags().Bool("node", false, "ask only about the node at --addr, without a token")
	return env.JSONFlag(connect.UseOperatorOrDevPort(waitflag.Add(dialer, c, 0, "health takes no arguments: choose the node with --addr", func(ctx context.Context, w *waitflag.Flag, _ []string) error {
		return runHealth(ctx, env, dialer, w, *alone)
	})))
}

func runHealth(ctx context.Context, env *cli.Env, dialer *connect.Dialer, w *waitflag.Flag, alone bool) error {
	lacksToken := !alone && dialer.TokenFile == ""
	if lacksToken && w.Limit > 0 {
		return errHealthToken
	}
	p, err := newProbe(ctx, env, dialer, !alone && !lacksToken)
	if err != nil {
		return err
	}
	defer p.close()
	report := health.Unreachable(dialer.Addr, "timeout")
	err = w.Repeat(ctx, env.Err, func(ctx context.Context) ([]string, error) {
		now, err := p.check(ctx)
		if err == nil {
			report = now
		}
		return findingLines(now.Problems), err
	})
	subject := cmp.Or(report.Node, "the node")
	switch {
	case err != nil:
		return err
	case lacksToken && report.Well:
		return fmt.Errorf("%s serves requests, but %w", subject, errHealthToken)
	case !alone:
		subject = "the cluster"
	}
	if err := printHealth(env, subject, report); err != nil || report.Well {
		return err
	}
	return errUnhealthy
}

func printHealth(env *cli.Env, subject string, r health.Report) error {
	if env.JSON {
		return output.JSON(env.Out, r)
	}
	text := subject + " is not well\n"
	if r.Well {
		text = subject + " is well\n"
	} else if r.Has("unreachable") {
		text = "cannot tell whether " + subject + " is well\n"
	}
	for _, f := range r.Problems {
		text += "problem: " + f.String() + "\n"
	}
	for _, f := range r.Warnings {
		text += "warning: " + f.String() + "\n"
	}
	_, err := fmt.Fprint(env.Out, output.Printable(text))
	return err
}

func findingLines(findings []health.Finding) (lines []string) {
	for _, f := range findings {
		lines = append(lines, f.String())
	}
	return lines
}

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
	for try := 0; try < 3 && report.OnlyElecting() && wait.For(ctx, waitflag.Pause/2) == nil; try++ {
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
