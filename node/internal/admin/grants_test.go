package admin

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/directory/directorytest"
	"cloakroom/internal/actions"
	"cloakroom/internal/feature"
	"cloakroom/internal/grants"
	"cloakroom/internal/sysapi"
	"cloakroom/internal/test/golden"
)

func oneOf[T any](r *rand.Rand, list ...T) T { return list[r.IntN(len(list))] }

// rarely returns the zero value five times in six.
func rarely[T any](r *rand.Rand, list ...T) (zero T) {
	return oneOf(r, oneOf(r, list...), zero, zero, zero, zero, zero)
}

func upToTwo[T any](r *rand.Rand, list ...T) []T {
	return []T{oneOf(r, list...), oneOf(r, list...)}[:r.IntN(3)]
}

// viewWithPurpose has three domains, and a retired field whose name another field has taken.
func viewWithPurpose(t *testing.T, purpose string) *directory.View {
	m := directorytest.New(1, 1, nil).Machine
	image := m.Snapshot()
	image.View.Domains = append(image.View.Domains, directory.DomainInfo{Number: 1, Name: "eu"}, directory.DomainInfo{Number: 2, Name: "all"})
	image.View.Schema = &directory.Schema{Epoch: 1, Fields: []directory.Field{
		{Number: 1, Name: "all", Type: "text", Purposes: []string{purpose, "care"}},
		{Number: 2, Name: "phone", Type: "text", Purposes: []string{"gone"}, Retired: true},
		{Number: 3, Name: "phone", Type: "text", Purposes: []string{"care"}}}}
	var saved bytes.Buffer
	_, err := image.WriteTo(&saved)
	if err = errors.Join(err, m.Restore(&saved)); err != nil {
		t.Fatal(err)
	}
	return m.Load()
}

func randomGrant(r *rand.Rand) directory.Grant {
	budgets := func() []directory.Budget {
		return rarely(r, []directory.Budget{{People: 5, Seconds: 61}}, []directory.Budget{{People: 9, Seconds: 60}, {People: 50, Seconds: 86400}})
	}
	acts := []actions.Action{"resolve", "read", "deposit", "erase", "schedule-erase", "status", "events"}
	g := directory.Grant{Actions: append(upToTwo(r, acts...), oneOf(r, acts...)), Form: oneOf(r, directory.FormPlain, directory.FormMasked),
		Fields: upToTwo[cloakroom.FieldNumber](r, 1, 2, 3), AllFields: rarely(r, true), Domains: upToTwo[cloakroom.Domain](r, 0, 1, 2), AllDomains: rarely(r, true),
		Purposes: upToTwo(r, "care", "care", "any", "all", "gone"), Issuers: upToTwo(r, "idp", "none", "all"), AllIssuers: rarely(r, true),
		Expires: oneOf[int64](r, 0, 1e9, 2e9), Budgets: budgets(), ActorBudgets: budgets(), EraseBudgets: budgets(), ChangeBudgets: budgets(),
		EraseDelaySec: rarely[int64](r, 61, 7*86400, 9*86400)}
	g.RequireActor = rarely(r, true) || len(g.ActorBudgets) > 0
	return g.Normal()
}

func randomChange(r *rand.Rand) sysapi.GrantChange {
	list := func(words string) []string { return rarely(r, upToTwo(r, strings.Fields(words)...)) }
	const budgets = "none 1/1m 99/1h 9/2d bad"
	return sysapi.GrantChange{Add: oneOf(r, false, true), Actions: list("resolve deposit erase schedule-erase status audit bad"),
		Fields: list("all phone bad"), AllFields: rarely(r, true, false), Form: rarely(r, "plain", "masked", "bad"),
		Domains: list("default eu all bad"), AllDomains: rarely(r, true, false), Purposes: list("care any all gone"),
		Issuers: list("idp sso none"), AllIssuers: rarely(r, true, false), Expires: rarely(r, "never", "9d", "2040-01-01T00:00:00Z", "2001-09-09T01:46:40Z"),
		Budgets: list(budgets), RequireActor: rarely(r, new(true), new(false)), ActorBudgets: list(budgets), EraseBudgets: list(budgets),
		ChangeBudgets: list(budgets), EraseDelay: rarely(r, "1h", "7d", "30d", "0s")}
}

// randomUpdate applies a random change to a random grant.
func randomUpdate(seed uint64, views []*directory.View) golden.Case {
	r := rand.New(rand.NewPCG(seed, 0))
	view := *oneOf(r, views...)
	view.Settings = directory.Settings{Level: feature.Floor, Strict: oneOf(r, false, true), SinglePerson: rarely(r, true)}
	p := &directory.Principal{Name: "app", Grant: randomGrant(r), Request: directory.Digest{1}, Seconded: oneOf(r, false, true)}
	change := randomChange(r)
	grantJSON, _ := json.Marshal(namedGrant(&view, p.Name, &p.Grant))
	changeJSON, _ := json.Marshal(change)
	input := fmt.Sprintf("grant: %s\nchange: %s\nseconded: %t\nsettings: %+v\npurposes of the first field: %v",
		grantJSON, changeJSON, p.Seconded, view.Settings, view.Schema.Fields[0].Purposes)
	result, _ := json.Marshal(resultOfUpdate(&view, p, &change))
	return golden.Case{Input: input, Result: string(result)}
}

// resultOfUpdate returns the error of an update, or what it stores, shows and asks a second person to approve.
func resultOfUpdate(view *directory.View, p *directory.Principal, change *sysapi.GrantChange) any {
	g, err := changedGrant(view, time.Unix(18e8, 0), p, change)
	if err != nil {
		return strings.ReplaceAll(err.Error(), actionList(), "")
	}
	cmd := directory.UpdateGrant{Name: p.Name, Was: p.Grant.Hash(), Grant: g}
	was := namedGrant(view, p.Name, &p.Grant)
	named := namedGrant(view, p.Name, &g)
	return []any{cmd, cmd.Content(p), view.Updated(p, &g), g.Widens(&p.Grant), view.UpdateNeedsSecond(p, &g), named, grants.Changes(was, named)}
}

func TestRandomGrantUpdatesMatchTheGoldenResults(t *testing.T) {
	views := []*directory.View{viewWithPurpose(t, "all"), viewWithPurpose(t, "any")}
	var cases []golden.Case
	for seed := range uint64(3000) {
		cases = append(cases, randomUpdate(seed, views))
	}
	golden.CheckCases(t, "testdata/random-updates.sums", cases)
}
