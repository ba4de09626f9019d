package upcmd

import (
	"context"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"cloakroom/client"
	"cloakroom/cluster/disk"
	"cloakroom/cmd/cloakroom/internal/backupcmd"
	"cloakroom/cmd/internal/daemon"
	"cloakroom/internal/grants"
	"cloakroom/internal/ui/cli"
	"cloakroom/internal/ui/connect"
	"cloakroom/internal/wholefile"
	"cloakroom/node"
)

const auditFileMiB = 64

// limitAuditLog gives the audit log an eighth of the free disk, unless the operator has set its size or moved it. In a
// cluster, the copy of another node's log takes as much again.
func limitAuditLog(env *cli.Env, f *upFolder) error {
	file, text, err := f.readConfig()
	if err != nil || file.Audit.MaxSize > 0 || !strings.HasPrefix(file.Audit.File, file.Node.Data+"/") {
		return err
	}
	free, err := disk.OS().Free(file.Node.Data)
	if err != nil {
		return err
	}
	keep := min(max(free>>20/8/auditFileMiB, 4), 4096)
	if text, err = editConfig(text, map[string]string{"audit.max_size": fmt.Sprint(auditFileMiB, "MiB"), "audit.keep": strconv.FormatUint(keep, 10)}); err != nil {
		return err
	}
	fmt.Fprintf(env.Err, "--safe: the audit log deletes its oldest files beyond %s. audit.keep in %s changes that.\n", cli.FormatBytes(int64(keep*auditFileMiB<<20)), configFile)
	return wholefile.Replace(f.Config(), 0o600, text)
}

// applySafe limits the application's token, or says why it is not limited. dialer has the token for principals. A failure
// is only a warning, because fixing it needs a running node.
func (s *settings) applySafe(ctx context.Context, env *cli.Env, node *daemon.Running, dialer *connect.Dialer, joined bool) {
	warn := backupcmd.Warner(env)
	switch works, _ := node.Node.AppToken(); {
	case s.AppLimited, !works && !s.Safe:
	case joined && (!s.Safe || node.File.Cluster.Advertise != ""): // app.token belongs to the cluster's first node
	case !s.Safe:
		flags := "--safe"
		if s.BackupTo == "" {
			flags += " --backup-to FOLDER"
		}
		warn("this node runs without --safe, so one mistake with app.token may overwrite or erase everybody for good: add " + flags)
	default:
		if err := dialer.WithOperator(ctx, func(c *client.Client) error { return s.limitApp(ctx, env, c) }); err != nil {
			warn("--safe has not limited app.token, and tries again at the next start: " + cli.ErrorText(err))
		}
	}
}

// LimitLikeSafe gives p the grant that --safe gives app.token. It keeps the budgets for reads, if p has any.
func LimitLikeSafe(p *node.Principal) error {
	p.LimitToSafeApp()
	if len(p.Grant.Budgets) > 0 {
		return nil
	}
	return p.SetBudgets([]string{AppBudget})
}

// limitApp restricts the application's principals that were founded without --safe. A restore can add one such principal.
// Their existing budgets are kept.
func (s *settings) limitApp(ctx context.Context, env *cli.Env, c *client.Client) error {
	all, err := c.Principals(ctx)
	if err != nil {
		return err
	}
	for _, p := range all {
		erase := slices.Index(p.Actions, "erase")
		if p.Name != "app" && !strings.HasPrefix(p.Name, "app-restored-") || p.State == "revoked" || erase < 0 && slices.Contains(p.Actions, "schedule-erase") {
			continue
		}
		change := client.GrantChange{Actions: slices.Clone(p.Actions)}
		if erase >= 0 {
			change.Actions[erase] = "schedule-erase"
			if len(p.EraseBudgets) == 0 {
				change.EraseBudgets = grants.DefaultEraseBudgets()
			}
		}
		if len(p.ChangeBudgets) == 0 {
			change.ChangeBudgets = grants.DefaultChangeBudgets()
		}
		if err := updateGrant(ctx, c, p, change); err != nil {
			return err
		}
		fmt.Fprintf(env.Err, "--safe: %s cannot erase at once, and has budgets for erasures and changes. `cloakroom principals list` shows them.\n"+
			"Unless you have set others, they are %q for erasures and %q for changes.\n",
			p.Name, strings.Join(grants.DefaultEraseBudgets(), " "), strings.Join(grants.DefaultChangeBudgets(), " "))
	}
	s.AppLimited = true
	return s.save()
}

// updateGrant returns as soon as this node has applied the change. After a restart in a cluster of several nodes,
// [client.Client.UpdateGrant] would wait half a minute for the lease of the node's previous run to expire.
func updateGrant(ctx context.Context, c *client.Client, was client.Principal, change client.GrantChange) error {
	short, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	_, err := c.UpdateGrant(short, was.Name, change)
	if err == nil || short.Err() == nil {
		return err
	}
	all, err := c.Principals(ctx)
	if !slices.ContainsFunc(all, func(p client.Principal) bool { return p.Name == was.Name && !reflect.DeepEqual(p.Grant, was.Grant) }) {
		_, err = c.UpdateGrant(ctx, was.Name, change)
	}
	return err
}
