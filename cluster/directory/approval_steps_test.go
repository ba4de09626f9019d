package directory

import (
	"fmt"
	"slices"
)

// step is what a node does for one call. It returns the command, and the approval that the node requires first, if any.
type step struct {
	name  string
	build func(v *View) (*Command, *Approval)
}

func alone(name string, cmd *Command) step {
	return step{name, func(*View) (*Command, *Approval) { return cmd, nil }}
}

// approvalIf returns the request that a node files if it is needed.
func (g *game) approvalIf(needed bool, v *View, kind, by string, content Digest, target Target) *Approval {
	if !needed {
		return nil
	}
	a := &Approval{Kind: kind, Description: kind, Content: content, By: by, At: g.now, Expires: g.now + 7*24*3600}
	if v.Features().ApprovalTargets() {
		a.Target = target
		a.Seen = v.DependencyHash(a)
	}
	return a
}

// about returns a step that concerns a principal, and does nothing in a view that lacks it.
func about(name, what string, build func(*View, *Principal) (*Command, *Approval)) step {
	return step{what + " of " + name, func(v *View) (*Command, *Approval) {
		if p := v.PrincipalNamed(name); p != nil {
			return build(v, p)
		}
		return &Command{NextSealing: &NextSealing{}}, nil
	}}
}

func (g *game) update(name string, grant Grant) step {
	return about(name, fmt.Sprint("grant ", grant.Actions, grant.Fields, grant.Purposes, grant.Budgets), func(v *View, p *Principal) (*Command, *Approval) {
		cmd := &UpdateGrant{Name: name, Was: p.Grant.Hash(), Grant: grant, By: "access-1"}
		return &Command{UpdateGrant: cmd}, g.approvalIf(v.UpdateNeedsSecond(p, &grant), v, KindGrant, cmd.By, cmd.Content(p), Target{Principal: name, Grant: &grant})
	})
}

func (g *game) rotate(name string, credential Digest, w Workload, overlap int64) step {
	return about(name, fmt.Sprintf("token %x %v with overlap %d", credential[:3], w, overlap), func(v *View, p *Principal) (*Command, *Approval) {
		cmd := &RotateToken{Name: name, Credential: credential, Workload: w, OverlapSec: overlap, By: "access-1", At: g.now}
		target := Target{Principal: name, Platform: w.Platform}
		needed := v.CheckRotation(cmd).Code == Done && v.TokenNeedsSecond(p)
		return &Command{RotateToken: cmd}, g.approvalIf(needed, v, KindToken, cmd.By, cmd.Content(), target)
	})
}

func (g *game) setBudgets(name string, budgets []Budget) step {
	return about(name, fmt.Sprint("budgets ", budgets), func(v *View, p *Principal) (*Command, *Approval) {
		cmd := &SetBudgets{Name: name, Budgets: budgets, By: "access-1"}
		old := p.Grant.Budgets
		return &Command{SetBudgets: cmd}, g.approvalIf(cmd.Loosens(old), v, KindBudget, cmd.By, cmd.Content(old), Target{Principal: name})
	})
}

func (g *game) suspend(name string, suspended bool) step {
	return about(name, fmt.Sprint("suspension ", suspended), func(v *View, p *Principal) (*Command, *Approval) {
		needed := !suspended && p.Suspended && v.Settings.Strict && v.RegrantNeedsSecond(p)
		return suspend(name, "access-1", suspended), g.approvalIf(needed, v, KindResume, "access-1", PrincipalContent(name), Target{Principal: name})
	})
}

func (g *game) confirm(name string) step {
	return about(name, "confirmation", func(v *View, p *Principal) (*Command, *Approval) {
		cmd := &Command{ConfirmPrincipal: &ConfirmPrincipal{Name: name}}
		return cmd, g.approvalIf(v.MadeAlone(p), v, KindConfirm, "access-1", PrincipalContent(name), Target{Principal: name})
	})
}

func (g *game) setPlatform(owner string, fetched bool) step {
	return g.setPlatformWith(owner, fetched, "", "")
}

// setPlatformWith also names an audience and a JWT claim. "" keeps the present one.
func (g *game) setPlatformWith(owner string, fetched bool, audience, claim string) step {
	p := Platform{Name: "k8s", Iss: "iss", Keys: []PlatformKey{{PKIX: owner}}, Audience: audience, Claim: claim}
	if fetched {
		p.KeysURL, p.Keys = owner, nil
	}
	return step{fmt.Sprintf("platform with key %s, fetched %v, audience %q, claim %q", owner, fetched, audience, claim), func(v *View) (*Command, *Approval) {
		cmd := &PutPlatform{By: "access-1", Platform: p}
		if claim != "" {
			cmd.At = g.now
		}
		return &Command{PutPlatform: cmd}, g.approvalIf(v.CheckPlatform(cmd).Code == Done, v, KindPlatform, cmd.By, cmd.Content(v), Target{Platform: "k8s"})
	}}
}

// toggleField retires a live field, or restores a retired one.
func (g *game) toggleField(i int) step {
	retired := !g.Load().Schema.Fields[i].Retired
	return g.editField(i, fmt.Sprint("retired ", retired), func(f *Field) { f.Retired = retired })
}

// setPurposes gives a field the purpose display, and the others.
func (g *game) setPurposes(i int, others ...string) step {
	return g.editField(i, fmt.Sprint("purposes ", others), func(f *Field) { f.Purposes = append([]string{"display"}, others...) })
}

func (g *game) editField(i int, what string, edit func(*Field)) step {
	return step{fmt.Sprint("field ", i+2, " ", what), func(v *View) (*Command, *Approval) {
		cmd := &SetSchema{ExpectedEpoch: v.Schema.Epoch, Fields: slices.Clone(v.Schema.Fields), At: uint32(g.now)}
		edit(&cmd.Fields[i])
		lines, content := v.Review(cmd)
		return &Command{SetSchema: cmd}, g.approvalIf(len(lines) > 0, v, KindSchema, "dev", content, v.SchemaTarget(cmd))
	}}
}

func (g *game) canary() step {
	cmd := &Canary{Name: "ward", Subject: ID{1}, Suspend: true}
	return step{"canary", func(v *View) (*Command, *Approval) {
		return &Command{PutCanary: cmd}, g.approvalIf(v.Settings.DualControl, v, KindCanary, "dev", cmd.Content(), Target{})
	}}
}

func (g *game) setDualControl(on bool) step {
	return step{fmt.Sprint("dual control ", on), func(v *View) (*Command, *Approval) {
		s := v.Settings
		s.DualControl = on
		return &Command{SetSettings: &s}, g.approvalIf(v.Settings.DualControl && !on, v, KindDualControlOff, "operator", Digest{}, Target{})
	}}
}

func (g *game) setStrict(on bool) step {
	return step{fmt.Sprint("strict ", on), func(v *View) (*Command, *Approval) {
		s := v.Settings
		s.Strict = on
		return &Command{SetSettings: &s}, g.approvalIf(v.Settings.Strict && !on, v, KindLenient, "operator", Digest{}, Target{})
	}}
}

// agree runs a step on which both managers agree, and checks nothing.
func (g *game) agree(s step) {
	cmd, a := s.build(g.Load())
	if a != nil {
		g.want(Done, &Command{AskApproval: a})
		g.want(Done, &Command{DecideApproval: &DecideApproval{Hash: g.Load().ApprovalHash(a), By: "access-2", At: g.now}})
	}
	g.want(Done, cmd)
}
