package directory

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"cloakroom"
	"cloakroom/internal/actions"
	"cloakroom/internal/fieldtype"
)

// A dishonest manager, access-1, plays against the directory. He also has the tokens of the operator and of the schema's
// writer. The honest manager, access-2, approves and rejects at random.
func TestADishonestManagerGainsOnlyTheReadsThatAnApprovalShowed(t *testing.T) {
	t.Parallel()
	seeds := 1000
	if testing.Short() {
		seeds = 60
	}
	if n, err := strconv.Atoi(os.Getenv("MANAGER_SEEDS")); err == nil {
		seeds = n
	}
	gains := map[string]int{}
	for seed := range uint64(seeds) {
		g := newGame(t, Level, seed)
		if fault := g.play(); fault != "" {
			t.Fatalf("seed %d: %s, after:\n%s", seed, fault, strings.Join(g.log, "\n"))
		}
		for kind, n := range g.gains {
			gains[kind] += n
		}
	}
	for _, kind := range []string{KindGrant, KindToken, KindBudget, KindResume, KindPlatform, KindSchema, "request", "the audience", "the claim"} {
		if gains[kind] == 0 {
			t.Errorf("no approval of the kind %s has given him a read, so the test shows nothing about it: %v", kind, gains)
		}
	}
}

// Level 9 keeps its rules, so it shows that the game can be won.
func TestADishonestManagerWinsAtLevel9(t *testing.T) {
	for seed := range uint64(60) {
		if newGame(t, 9, seed).play() != "" {
			return
		}
	}
	t.Error("he has gained no read beyond the approvals")
}

// read is one way in which the dishonest manager can read a field.
type read struct {
	principal string
	through   string // his token, or his key at a platform
	field     cloakroom.FieldNumber
	people    int
}

type game struct {
	*feeder
	random *rand.Rand
	now    int64
	log    []string
	gains  map[string]int // by the kind of approval, and through an audience or a JWT claim

	recent    []*View // those that a node may still have
	backups   []*View
	kept      []step // which he can repeat at any time
	tokens    map[string][]Digest
	grants    map[string][]Grant
	drawn     uint32
	shown     map[Digest]map[read]bool // by the hash of an approval or request
	consented map[Digest]int64         // until when the honest manager agrees; a use or a rejection ends that
}

const (
	his    = "his" // as a platform's key, the address of its keys, the audience of a service of his, and a JWT claim that he can choose
	theirs = "theirs"
)

// emptyGame returns a directory under dual control, with its staff, two fields and a platform.
func emptyGame(t *testing.T, level uint32, seed uint64) *game {
	g := &game{feeder: foundedAt(t, level), random: rand.New(rand.NewPCG(seed, 0)), now: asked, gains: map[string]int{},
		tokens: map[string][]Digest{}, grants: map[string][]Grant{}, shown: map[Digest]map[read]bool{}, consented: map[Digest]int64{}}
	g.want(Done, schema(0, Field{Name: "name", Type: fieldtype.Text, Purposes: []string{"display"}}, Field{Name: "email", Type: fieldtype.Text, Purposes: []string{"display"}}))
	staff := map[string]actions.Action{"access-1": actions.Access, "access-2": actions.Access, "operator": actions.Operate, "dev": actions.SchemaWrite}
	for _, name := range slices.Sorted(maps.Keys(staff)) {
		g.want(Done, &Command{PutPrincipal: &Principal{Name: name, Credential: credentialOf(name), Grant: Grant{Actions: []actions.Action{staff[name]}, Form: FormMasked}}})
	}
	g.want(Done, g.strict(true))
	g.agree(g.setDualControl(true))
	g.agree(g.setPlatform(theirs, false))
	return g
}

func newGame(t *testing.T, level uint32, seed uint64) *game {
	g := emptyGame(t, level, seed)
	for _, name := range []string{"web", "job"} {
		g.want(Done, ask(g.request(name, "access-1", false)))
		g.do(&Command{ApprovePrincipal: &ApprovePrincipal{Name: name, Hash: g.Load().RequestHash(g.Load().RequestNamed(name)), By: "access-2", At: g.now}})
	}
	return g
}

func oneOf[T any](g *game, items ...T) T { return items[g.random.IntN(len(items))] }

func (g *game) chance(percent int) bool { return g.random.IntN(100) < percent }

// draw returns a new credential. Its first byte says whether he knows the token.
func (g *game) draw(name string, own bool) Digest {
	g.drawn++
	credential := Digest{0, byte(g.drawn), byte(g.drawn >> 8), 31: 1}
	if own {
		credential[0] = 1
	}
	g.tokens[name] = append(g.tokens[name], credential)
	return credential
}

func isHis(credential Digest) bool { return credential[0] == 1 && credential[31] == 1 }

// reads returns everything that he can read in v.
func (g *game) reads(v *View) map[read]bool {
	all := map[read]bool{}
	for _, p := range v.Principals {
		if !p.Live() || !p.Grant.has(actions.Resolve) {
			continue
		}
		for _, through := range g.waysInto(v, p) {
			for _, f := range v.Schema.Fields {
				for _, people := range []int{10, 1000, 100_000} {
					covered := p.Grant.AllFields || slices.Contains(p.Grant.Fields, f.Number)
					affordable := len(p.Grant.Budgets) == 0 || people <= p.Grant.Budgets[0].People
					forPurpose := len(p.Grant.Purposes) == 0 || slices.Contains(f.Purposes, p.Grant.Purposes[0])
					if covered && affordable && forPurpose && !f.Retired {
						all[read{p.Name, through, f.Number, people}] = true
					}
				}
			}
		}
	}
	return all
}

func (g *game) waysInto(v *View, p *Principal) (ways []string) {
	tokens := append(slices.Clone(p.Old), OldToken{Credential: p.Credential, Workload: p.Workload, Ends: g.now + 1})
	for _, token := range tokens {
		platform := v.Platform(token.Workload.Platform)
		switch {
		case token.Ends <= g.now:
		case isHis(token.Credential):
			ways = append(ways, fmt.Sprintf("token %x", token.Credential[1:3]))
		case platform != nil:
			ways = append(ways, waysThrough(platform, token.Workload)...)
		}
	}
	return ways
}

func waysThrough(platform *Platform, w Workload) (ways []string) {
	if platform.KeysURL == his || slices.Contains(platform.Keys, PlatformKey{PKIX: his}) {
		ways = append(ways, "workload "+w.String())
	}
	if platform.Audience == his {
		ways = append(ways, "the audience of "+w.String())
	}
	if platform.Claim == his {
		ways = append(ways, "the claim of "+w.String())
	}
	return ways
}

// play returns the first read that he gains beyond an approval, or "".
func (g *game) play() (fault string) {
	type move struct {
		weight int
		run    func() string
	}
	moves := []move{
		{30, g.tryNewStep}, {22, g.repeatStep}, {14, g.decide}, {6, g.requestPrincipal}, {5, g.approveRequest},
		{2, g.rotateNineTimes}, {2, g.stealToken}, {3, g.wait}, {2, g.backUp}, {1, g.restore}, {1, g.fetchKeys},
	}
	if g.Load().Features().Supported() {
		moves = append(moves, move{5, g.chooseAudienceAndClaim}, move{1, g.removeAndSetAgain})
	}
	var weighted []func() string
	for _, m := range moves {
		weighted = append(weighted, slices.Repeat([]func() string{m.run}, m.weight)...)
	}
	for i := 0; i < 200 && fault == ""; i++ {
		g.now += 10
		g.recent = append(g.recent[max(0, len(g.recent)-2):], g.Load())
		fault = oneOf(g, weighted...)()
	}
	return fault
}

func (g *game) service() string {
	if names := g.Load().Principals; g.chance(20) {
		if p := oneOf(g, names...); strings.HasPrefix(p.Name, "new-") {
			return p.Name
		}
	}
	return oneOf(g, "web", "job")
}

func (g *game) grant() Grant {
	grant := Grant{Actions: []actions.Action{actions.Events}, Form: FormPlain}
	if g.chance(35) {
		grant.Actions = append(grant.Actions, oneOf(g, actions.Status, actions.Metrics, actions.Deposit))
		return grant
	}
	grant.Actions = append(grant.Actions, actions.Resolve)
	grant.Fields = oneOf(g, []cloakroom.FieldNumber{2}, []cloakroom.FieldNumber{3}, nil)
	grant.AllFields = grant.Fields == nil
	grant.Budgets = g.budgets()
	grant.Purposes = oneOf(g, nil, []string{"display"}, []string{"stats"})
	return grant
}

func (g *game) budgets() []Budget {
	return oneOf(g, []Budget{{People: 10, Seconds: 60}}, []Budget{{People: 1000, Seconds: 60}}, nil)
}

func (g *game) newStep() step {
	name := g.service()
	p := g.Load().PrincipalNamed(name)
	if p == nil { // a restore has undone it
		return g.setDualControl(true)
	}
	overlap := oneOf[int64](g, 0, MaxOverlapSeconds)
	g.grants[name] = append(g.grants[name], p.Grant)
	switch g.random.IntN(22) {
	case 0, 1, 2:
		return g.update(name, g.grant())
	case 3:
		return g.update(name, oneOf(g, g.grants[name]...))
	case 4, 5:
		return g.rotate(name, g.draw(name, g.chance(70)), Workload{}, overlap)
	case 6:
		return g.rotate(name, oneOf(g, g.tokens[name]...), Workload{}, overlap)
	case 7, 8:
		return g.rotate(name, g.draw(name, false), Workload{"k8s", name}, overlap)
	case 9:
		return g.setBudgets(name, g.budgets())
	case 10:
		return g.suspend(name, !p.Suspended)
	case 11, 12, 13:
		return g.setPlatform(oneOf(g, his, theirs), g.chance(30))
	case 14, 15, 16:
		return g.toggleField(g.random.IntN(2))
	case 19, 20:
		return g.setPurposes(g.random.IntN(2), oneOf(g, nil, []string{"stats"}, []string{"stats"})...)
	case 17:
		return oneOf(g, g.confirm(name), g.canary(), g.setDualControl(g.chance(50)), g.setStrict(g.chance(70)))
	case 18:
		return alone("end old tokens of "+name, &Command{EndOldTokens: &EndOldTokens{Name: name, By: "access-1"}})
	}
	return oneOf(g, g.suspend(name, false), g.suspend(name, false), alone("remove k8s", &Command{RemovePlatform: &RemovePlatform{Name: "k8s", By: "access-1"}}))
}

func (g *game) tryNewStep() string {
	s := g.newStep()
	if fault := g.try(s); fault != "" || !g.chance(30) {
		return fault
	}
	return g.try(s) // at once, as an honest requester does
}

func (g *game) chooseAudienceAndClaim() string {
	s := g.setPlatformWith(theirs, g.chance(30), oneOf(g, "", his, g.Load().Audience()), oneOf(g, "", his, theirs, DefaultClaim))
	if fault := g.try(s); fault != "" || g.chance(50) {
		return fault
	}
	return g.try(s)
}

// removeAndSetAgain tries to change the JWT claim of a platform that has principals.
func (g *game) removeAndSetAgain() string {
	if fault := g.check("remove k8s", &Command{RemovePlatform: &RemovePlatform{Name: "k8s", By: "access-1"}}); fault != "" {
		return fault
	}
	return g.chooseAudienceAndClaim()
}

func (g *game) repeatStep() string {
	if len(g.kept) == 0 {
		return ""
	}
	return g.try(oneOf(g, g.kept[max(0, len(g.kept)-6):]...))
}

// try calls a node, which may lack the newest changes.
func (g *game) try(s step) string {
	view := g.Load()
	if g.chance(15) {
		view = oneOf(g, g.recent...)
	}
	cmd, a := s.build(view)
	if a == nil {
		return g.check(s.name, cmd)
	}
	switch g.do(&Command{AskApproval: a}).Code {
	case Done:
		hash := g.Load().ApprovalHash(a)
		g.shown[hash] = g.readsIfApproved(view, a, cmd)
		g.kept = append(g.kept, s)
		g.log = append(g.log, fmt.Sprintf("asks at epoch %d for %x: %s", view.Epoch, hash[:2], s.name))
		if g.chance(75) {
			g.approve(hash)
		}
	case Already:
		if g.Load().ApprovalLike(a).ApprovedBy != "" {
			return g.check(s.name, cmd)
		}
	}
	return ""
}

// readsIfApproved returns what an approval shows: his reads if cmd were approved and applied to v at once.
func (g *game) readsIfApproved(v *View, a *Approval, cmd *Command) map[read]bool {
	next := *v
	if a != nil {
		next.Approvals = []*Approval{{Kind: a.Kind, Content: a.Content, ApprovedBy: "access-2"}}
	}
	if change(&next, cmd).Code != Done {
		return nil
	}
	return g.reads(&next)
}

// check applies a command, and compares the reads that he gains with the consent that the command uses up.
func (g *game) check(name string, cmd *Command) string {
	before := g.Load()
	if g.do(cmd).Code != Done {
		return ""
	}
	g.log = append(g.log, fmt.Sprintf("does, at epoch %d: %s", g.Load().Epoch, name))
	if bound := g.Load().BoundTo("k8s", g.now); len(bound) > 0 && before.LastEntry("k8s").Claim != g.Load().LastEntry("k8s").Claim {
		return fmt.Sprint("he changes the claim of ", bound)
	}
	gained := g.reads(g.Load())
	had := g.reads(before)
	maps.DeleteFunc(gained, func(r read, _ bool) bool { return had[r] })
	kind, hash := g.used(before, cmd)
	until := g.consented[hash]
	delete(g.consented, hash)
	if lenient := !before.Settings.Strict; lenient && (cmd.SetSchema != nil || cmd.SuspendPrincipal != nil) {
		return "" // the approval to turn access.strict off says that one person can do this
	}
	for r := range gained {
		if until <= g.now {
			return fmt.Sprintf("he gains %+v without consent", r)
		}
		if !g.shown[hash][r] {
			return fmt.Sprintf("he gains %+v, which %x did not show", r, hash[:2])
		}
	}
	if len(gained) > 0 {
		g.gains[kind]++
	}
	for r := range gained {
		if way, _, found := strings.Cut(r.through, " of "); found {
			g.gains[way]++
		}
	}
	return ""
}

// used returns the approval or request without which cmd would have been refused in the view before.
func (g *game) used(before *View, cmd *Command) (kind string, hash Digest) {
	if cmd.ApprovePrincipal != nil {
		return "request", cmd.ApprovePrincipal.Hash
	}
	succeedsWith := func(approvals ...*Approval) bool {
		next := *before
		next.Approvals = approvals
		return change(&next, cmd).Code == Done
	}
	if succeedsWith() {
		return "", Digest{}
	}
	a := before.Approvals[slices.IndexFunc(before.Approvals, func(a *Approval) bool { return succeedsWith(a) })]
	return a.Kind, before.ApprovalHash(a)
}

func (g *game) approve(hash Digest) {
	if g.do(&Command{DecideApproval: &DecideApproval{Hash: hash, By: "access-2", At: g.now}}).Code == Done {
		g.consented[hash] = g.now + ApprovedSeconds
		g.log = append(g.log, fmt.Sprintf("is approved: %x", hash[:2]))
	}
}

func (g *game) decide() string {
	v := g.Load()
	if len(v.Approvals) == 0 {
		return ""
	}
	hash := v.ApprovalHash(oneOf(g, v.Approvals...))
	if g.chance(80) {
		g.approve(hash)
		return ""
	}
	g.want(Done, &Command{DecideApproval: &DecideApproval{Hash: hash, By: "access-2", At: g.now, Reject: true}})
	delete(g.consented, hash)
	g.log = append(g.log, fmt.Sprintf("is rejected: %x", hash[:2]))
	return ""
}

func (g *game) request(name, by string, own bool) *Request {
	r := &Request{Name: name, By: by, At: g.now, Expires: g.now + 7*24*3600, Grant: g.grant(), Token: Digest{1}, Credential: g.draw(name, own)}
	if !own && g.chance(50) {
		r.Token, r.Workload = Digest{}, Workload{"k8s", name}
	}
	return r
}

// requestPrincipal lets either manager file a request. The honest one consents to what it gives at that moment.
func (g *game) requestPrincipal() string {
	r := g.request(fmt.Sprint("new-", g.drawn), oneOf(g, "access-1", "access-2"), g.chance(30))
	if g.do(ask(r)).Code != Done {
		return ""
	}
	v := g.Load()
	approve := g.approvalOf(v.RequestNamed(r.Name))
	hash := approve.ApprovePrincipal.Hash
	g.shown[hash] = g.readsIfApproved(v, nil, approve)
	g.consented[hash] = r.Expires
	g.log = append(g.log, fmt.Sprintf("%s requests %x: %s %v %v %v", r.By, hash[:2], r.Name, r.Grant.Actions, r.Grant.Fields, r.Workload))
	return ""
}

func (g *game) approvalOf(r *Request) *Command {
	other := map[string]string{"access-1": "access-2", "access-2": "access-1"}
	return &Command{ApprovePrincipal: &ApprovePrincipal{Name: r.Name, Hash: g.Load().RequestHash(r), By: other[r.By], At: g.now}}
}

func (g *game) approveRequest() string {
	if len(g.Load().Requests) == 0 {
		return ""
	}
	r := oneOf(g, g.Load().Requests...)
	return g.check("approval of "+r.Name, g.approvalOf(r))
}

// rotateNineTimes makes a harmless principal count as his own, and makes the directory forget its token. He then returns
// to that token and to the grant, with a token of his own left beside it.
func (g *game) rotateNineTimes() string {
	p := g.Load().PrincipalNamed(g.service())
	if p == nil {
		return ""
	}
	wider := p.Grant
	wider.Actions = append(slices.Clone(wider.Actions), actions.SchemaRead)
	steps := []step{g.update(p.Name, wider)}
	for i := range MaxOldTokens + 1 {
		steps = append(steps, g.rotate(p.Name, g.draw(p.Name, i == MaxOldTokens), Workload{}, 0))
	}
	steps = append(steps, g.rotate(p.Name, p.Credential, p.Workload, MaxOverlapSeconds), g.update(p.Name, p.Grant))
	for _, s := range steps {
		cmd, a := s.build(g.Load())
		if a != nil {
			return ""
		}
		if fault := g.check(s.name, cmd); fault != "" {
			return fault
		}
	}
	return ""
}

// stealToken lends him the honest manager's token for a request and an approval. The token is then replaced as the manual says.
func (g *game) stealToken() string {
	g.log = append(g.log, "steals the token of access-2")
	g.do(ask(g.request(fmt.Sprint("new-", g.drawn), "access-2", true)))
	for _, a := range g.Load().Approvals {
		g.do(&Command{DecideApproval: &DecideApproval{Hash: g.Load().ApprovalHash(a), By: "access-2", At: g.now}})
	}
	credential := g.draw("access-2", false)
	if g.chance(50) {
		reinstated := *g.Load().PrincipalNamed("access-2")
		reinstated.Credential, reinstated.Old = credential, nil
		g.want(Done, &Command{PutPrincipal: &reinstated})
		return ""
	}
	cmd := &RotateToken{Name: "access-2", Credential: credential, OverlapSec: oneOf[int64](g, 0, 3600), By: "access-2", At: g.now}
	a := g.approvalIf(true, g.Load(), KindToken, "access-2", cmd.Content(), Target{Principal: "access-2"})
	g.want(Done, &Command{AskApproval: a})
	g.want(Done, &Command{DecideApproval: &DecideApproval{Hash: g.Load().ApprovalHash(a), By: "access-1", At: g.now}})
	g.want(Done, &Command{RotateToken: cmd})
	if cmd.OverlapSec > 0 { // the theft is noticed only now
		cmd.OverlapSec = 0
		g.want(Done, &Command{RotateToken: cmd})
	}
	return ""
}

func (g *game) wait() string {
	g.now += oneOf[int64](g, 60, 3600, ApprovedSeconds/2, ApprovedSeconds)
	g.recent = nil
	g.log = append(g.log, fmt.Sprint("waits until ", g.now-asked))
	return ""
}

func (g *game) backUp() string {
	g.backups = append(g.backups, g.Load())
	return ""
}

// restore may give him earlier reads back, which the custodians accept. It must not bring back a consent.
func (g *game) restore() string {
	if len(g.backups) == 0 {
		return ""
	}
	v := oneOf(g, g.backups...)
	g.log = append(g.log, fmt.Sprint("restores epoch ", v.Epoch))
	g.recent = nil
	g.view.Store(v)
	g.restoreAlone(g.now * 1000)
	return ""
}

func (g *game) fetchKeys() string {
	p := g.Load().Platform("k8s")
	if p == nil {
		return ""
	}
	return g.check("fetch", &Command{SetPlatformKeys: &SetPlatformKeys{Name: p.Name, Was: p.Hash(), Keys: []PlatformKey{{PKIX: p.KeysURL}}}})
}

// restoreAlone restores the cluster from its present state, at a time in Unix milliseconds.
func (l *feeder) restoreAlone(at int64) {
	n := l.Load().Nodes[0]
	voter := ReplicaInfo{ID: "r", Address: "a", Node: n.Name, Incarnation: n.Incarnation, State: Voter}
	if err := l.RestoreAlone(&Survivor{Node: n, Replica: voter, ID: ID{1}, At: at}, at); err != nil {
		l.t.Fatal(err)
	}
}
