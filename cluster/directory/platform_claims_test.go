package directory

import (
	"bytes"
	"strings"
	"testing"
)

func (g *game) choose(audience, claim string) step {
	return g.setPlatformWith(theirs, false, audience, claim)
}

func (g *game) wantChoices(audience, claim string) {
	g.t.Helper()
	if p := g.Load().Platform("k8s"); p.Audience != audience || p.Claim != claim {
		g.t.Errorf("got the audience %q and the claim %q, want %q and %q", p.Audience, p.Claim, audience, claim)
	}
}

func (g *game) wantStep(code Code, s step) Result {
	g.t.Helper()
	cmd, _ := s.build(g.Load())
	return g.want(code, cmd)
}

func (g *game) removeK8s() {
	g.want(Done, &Command{RemovePlatform: &RemovePlatform{Name: "k8s", By: "access-1"}})
}

func TestAnAudienceAndAJWTClaimNeedLevel10(t *testing.T) {
	g := emptyGame(t, 9, 1)
	g.wantStep(Invalid, g.choose("api://a", ""))
	g.wantStep(Invalid, g.choose("", "app"))
}

func TestAnAudienceAndAJWTClaimStayUntilACommandNamesOthers(t *testing.T) {
	g := emptyGame(t, Level, 1)
	g.wantStep(Already, g.choose(g.Load().Audience(), DefaultClaim))
	g.wantStep(Invalid, g.choose("a\n", ""))
	g.wantStep(Invalid, g.choose("", " app"))

	g.keep(g.choose("api://a", "app"))
	for _, other := range []step{g.choose("api://b", "app"), g.choose("api://a", "org"), g.choose("api://a", ""), g.choose("", "app")} {
		g.wantStep(Denied, other)
	}
	g.now++ // the approval does not depend on the time
	g.wantStep(Done, g.choose("api://a", "app"))
	g.wantStep(Already, g.choose("", ""))
	g.agree(g.setPlatform("another", true))
	g.wantChoices("api://a", "app")
	g.agree(g.choose(g.Load().Audience(), ""))
	g.wantChoices("", "app")

	g.removeK8s() // without principals, nothing of it stays
	g.agree(g.choose("", ""))
	g.wantChoices("", "")
}

func TestAJWTClaimCannotChangeWhilePrincipalsAreBound(t *testing.T) {
	g := withServices(t, Level)
	refused := func(claim string) {
		t.Helper()
		if got := g.wantStep(Conflict, g.choose("", claim)).Detail; !strings.Contains(got, "such as job") {
			t.Error(got)
		}
	}
	refused("app")
	g.removeK8s()
	refused("app")
	g.agree(g.choose("", ""))
	g.agree(g.rotate("job", Digest{8}, Workload{}, 60))
	refused("app")
	g.now += 60
	g.agree(g.choose("api://a", "app"))

	g.agree(g.rotate("job", Digest{9}, Workload{"k8s", "shop"}, 0))
	g.removeK8s()
	stored := image(t, g.Machine)
	g.Machine = New()
	if err := g.Restore(bytes.NewReader(stored)); err != nil {
		t.Fatal(err)
	}
	refused(DefaultClaim)
	g.agree(g.choose("", ""))
	g.wantChoices("api://a", "app")
	if left := g.Load().RemovedPlatforms; left != nil {
		t.Errorf("still remembered: %v", left)
	}
}

func TestAnotherAudienceOrJWTClaimEndsTheApprovalOfABinding(t *testing.T) {
	for _, choice := range [][2]string{{"api://a", ""}, {"", "app"}} {
		g := withServices(t, Level)
		g.agree(g.rotate("job", Digest{8}, Workload{}, 0))
		bind := g.rotate("web", Digest{9}, Workload{"k8s", "web"}, 0)
		g.keep(bind)
		g.agree(g.choose(choice[0], choice[1]))
		if got := g.repeat(bind); got != "the platform k8s has changed" {
			t.Errorf("%v: got %q", choice, got)
		}
	}
}
