package gatewaycmd

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"

	"cloakroom"
	"cloakroom/client"
	"cloakroom/gateway"
	"cloakroom/internal/ui/cli"
	"cloakroom/internal/wholefile"
)

// ensureAll gives the cluster the principals of the configuration, and revokes those that it no longer has.
func (s *setup) ensureAll(ctx context.Context) error {
	wanted := s.cfg.Principals()
	for _, p := range wanted[1:] { // the first is the one for the schema
		if err := s.ensure(ctx, p); err != nil {
			return err
		}
	}
	s.printWarnings(ctx)
	entries, err := os.ReadDir(s.cfg.Data)
	for _, entry := range entries {
		path := filepath.Join(s.cfg.Data, entry.Name())
		if err == nil && filepath.Ext(path) == ".token" && !slices.ContainsFunc(wanted, func(p gateway.Principal) bool { return p.TokenFile == path }) {
			err = s.remove(ctx, path)
		}
	}
	return err
}

// printWarnings prints the cluster's warnings about the principals that this run has created, requested or changed.
// It ignores errors, because the changes are already made.
func (s *setup) printWarnings(ctx context.Context) {
	principals, _ := s.access.Principals(ctx)
	requests, _ := s.access.Requests(ctx)
	for _, r := range requests {
		principals = append(principals, client.Principal{Grant: r.Principal, Warnings: r.Warnings})
	}
	for _, p := range principals {
		if !strings.HasPrefix(p.Name, s.cfg.Name+"-") || reflect.DeepEqual(p.Grant, s.principal(p.Name).Grant) {
			continue
		}
		if len(p.ActorBudgets) > 0 && !slices.Contains(p.Budgets, "none") { // a rule, whose budgets may be defaults
			fmt.Fprintln(s.env.Err, cli.Printable(fmt.Sprintf("Note: %s has the budget %v for each reader, and the total_budget %v.", p.Name, p.ActorBudgets, p.Budgets)))
		}
		for _, warning := range p.Warnings {
			fmt.Fprintf(s.env.Err, "Warning: %s: %s\n", cli.Printable(p.Name), cli.Printable(warning))
		}
	}
}

// ensure creates or updates one principal. A revoked name cannot be reused, so its successor gets a numbered name.
func (s *setup) ensure(ctx context.Context, p gateway.Principal) (err error) {
	base, state := p.Grant.Name, s.principal(p.Grant.Name).State
	for n := 2; state == "revoked"; n++ {
		p.Grant.Name = fmt.Sprintf("%s.%d", base, n)
		state = s.principal(p.Grant.Name).State
	}
	switch state {
	case "":
		err = s.create(ctx, p, p.Grant.Name != base)
	case "live":
		err = s.update(ctx, p)
	default:
		s.waiting = append(s.waiting, fmt.Sprintf("cloakroom principals resume %s    # or revoke it: it is %s", p.Grant.Name, state))
	}
	if err != nil {
		return fmt.Errorf("principal %s: %w", p.Grant.Name, err)
	}
	return nil
}

// principal returns the zero value if the cluster has none of that name.
func (s *setup) principal(name string) client.Principal {
	if at := slices.IndexFunc(s.principals, func(p client.Principal) bool { return p.Name == name }); at >= 0 {
		return s.principals[at]
	}
	return client.Principal{}
}

// create stores the token before it requests the principal, so that the token survives a lost answer. A
// successor never gets the token of the revoked principal, which may have been stolen.
func (s *setup) create(ctx context.Context, p gateway.Principal, successor bool) error {
	requests, err := s.access.Requests(ctx)
	if err != nil {
		return err
	}
	requested := slices.ContainsFunc(requests, func(r client.Request) bool { return r.Principal.Name == p.Grant.Name })
	if isMissing(p.TokenFile) || successor && !requested {
		if err := wholefile.Replace(p.TokenFile, 0o600, append(client.DrawToken(), '\n')); err != nil {
			return err
		}
	}
	token, err := s.env.ReadToken(p.TokenFile)
	if err != nil {
		return err
	}
	p.Grant.TokenHash = token.Hash()
	asked, err := s.access.CreatePrincipal(ctx, p.Grant)
	if requested && errors.Is(err, cloakroom.ErrConflict) {
		err = cli.WithHint(err, "A request with another grant or token waits under this name. Withdraw it with `cloakroom principals revoke "+p.Grant.Name+"`, and run this command again.")
	}
	if err == nil && asked.Hash != "" {
		s.waiting = append(s.waiting, fmt.Sprintf("cloakroom principals approve %s %s    # token %s", p.Grant.Name, asked.Hash, token.Hash()))
	} else if err == nil {
		s.say("%s: created", p.Grant.Name)
	}
	return err
}

func (s *setup) update(ctx context.Context, p gateway.Principal) error {
	g := p.Grant
	if holder, err := s.holder(ctx, p.TokenFile); err != nil {
		return err
	} else if holder != g.Name {
		return cli.WithHint(fmt.Errorf("it exists, but %s does not hold its token", p.TokenFile),
			"Copy the folder of the first `gateway init` here. If that is lost, revoke the principal. If it belongs to another gateway, give this one another `name`.")
	}
	for _, issuer := range s.principal(g.Name).Issuers {
		if !slices.Contains(g.Issuers, issuer) {
			fmt.Fprintf(s.env.Err, "Warning: the file no longer has the issuer %s. Under another issuer, everybody from there becomes a new person.\n", issuer)
		}
	}
	// The budgets for changes and erasures stay as they are stored.
	change := client.GrantChange{Actions: g.Actions, Fields: g.Fields, AllFields: g.AllFields, Domains: g.Domains, Purposes: g.Purposes, Issuers: g.Issuers,
		Budgets: g.Budgets, ActorBudgets: g.ActorBudgets}
	if g.RequireActor && len(g.ActorBudgets) == 0 {
		change.ActorBudgets = []string{"none"}
	}
	changes, err := s.access.UpdateGrant(ctx, g.Name, change)
	if refusal, ok := errors.AsType[*client.Problem](err); ok && errors.Is(err, cloakroom.ErrApproval) {
		s.waiting = append(s.waiting, "# "+g.Name+": "+strings.ReplaceAll(refusal.Detail, "\n", "\n# "))
		return nil
	}
	for _, text := range changes {
		s.say("%s: %s", g.Name, text)
	}
	return err
}

// holder returns the name of the live principal whose token is in a file, or "".
func (s *setup) holder(ctx context.Context, path string) (string, error) {
	if isMissing(path) {
		return "", nil
	}
	token, err := s.env.ReadToken(path)
	if err != nil {
		return "", err
	}
	server, err := s.dialer.OperatorFor(ctx, token)
	if err != nil {
		return "", err
	}
	defer server.Close()
	grant, err := server.Caller(ctx)
	if errors.Is(err, cloakroom.ErrUnauthenticated) {
		return "", nil
	}
	return grant.Name, err
}

// remove revokes the gateway's principal of a token file, and deletes the file. It leaves any other file alone.
func (s *setup) remove(ctx context.Context, path string) error {
	name, err := s.holder(ctx, path)
	if err != nil || !strings.HasPrefix(name, s.cfg.Name+"-"+strings.TrimSuffix(filepath.Base(path), ".token")) {
		return err
	}
	if err := s.access.RevokePrincipal(ctx, name); err != nil {
		return fmt.Errorf("revoke %s: %w", name, err)
	}
	s.say("%s: revoked, because the configuration no longer needs it", name)
	return os.Remove(path)
}
