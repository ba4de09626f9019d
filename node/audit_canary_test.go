package node_test

import (
	"cmp"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"cloakroom/internal/sysapi"
)

func (h *testNode) addCanary(id string, c sysapi.Canary) {
	h.t.Helper()
	retryCommand(h.t, func() error { return h.node.Trail().AddCanary(h.t.Context(), idOf(h.t, id), c) })
}

func TestReadersOfACanaryAreReportedOrSuspended(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t, withTwoShops)
		canary, person := h.upsert(201, upsertBody("a", "shop", "Ada")).ID, h.upsert(201, upsertBody("b", "clinic", "Bea")).ID
		h.addCanary(canary, sysapi.Canary{Name: "ward-7", Suspend: true, Spare: []string{"shop"}})
		secondary := h.upsert(201, upsertBody("a", "clinic", "Ada")).ID
		entry := func(principal, outcome string) func() bool {
			want := fmt.Sprintf(`"principal":%q,"action":"canary","target":"ward-7","asked":0,"found":0,"missing":0,"outcome":%q,"address":"127.0.0.1"`, principal, outcome)
			return func() bool { return strings.Contains(h.node.AuditLines(), want) }
		}

		h.call("GET", "/v1/subjects/"+canary, "", asShop...).want(t, 200, "")
		await(t, "the shop is reported", entry("shop", "report"))
		h.call("GET", "/v1/subjects/"+person, "", asShop...).want(t, 404, "")

		h.resolve([]string{person}, `["display_name"]`, asClinic...)
		if got := h.resolve([]string{person, secondary}, `["display_name"]`, asClinic...); len(got.Subjects) != 2 {
			t.Error("the canary is not answered")
		}
		next := h.call("GET", "/v1/subjects/"+person, "", asClinic...).want(t, 401, "")
		unknown := h.call("GET", "/v1/subjects/"+person, "", "Authorization", "Bearer unknown").want(t, 401, "")
		if len(next.body) != len(unknown.body) || len(next.header) != len(unknown.header) {
			t.Errorf("the refusal %s differs from %s", next.body, unknown.body)
		}
		h.call("GET", "/v1/subjects/"+person, "").want(t, 200, "") // may reuse the memory that held the secondary pseudonym
		await(t, "the clinic is reported", entry("clinic", "suspend"))
		await(t, "the clinic is suspended", func() bool { return h.node.DirectoryView().PrincipalNamed("clinic").Suspended })
		if !strings.Contains(h.call("GET", "/metrics", "").want(t, 200, "").body, "\ncloakroom_canary_alarms_total 2\n") {
			t.Errorf("%d alarms, want 2", h.node.Trail().Alarms())
		}
	})
}

func TestFindingACanaryByValueRaisesTheAlarmAndSuspendsNobody(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t, withSearchingReception(100))
		for _, name := range []string{"by-name", "by-address", "by-write", "restricted", "unasked"} {
			d := h.deposit(`{"fields":{"display_name":"` + name + `","email":"` + name + `@example.org"}}`)
			h.addCanary(d.ID, sysapi.Canary{Name: name, Suspend: true})
			if name == "restricted" {
				h.setFlags(d, `{"restrictions":{"*":true}}`)
			}
		}
		for _, query := range []string{contains("restricted"), contains("by-na"), hasEmail("by-address@example.org")} {
			h.wantFound(query, nil, asReception...)
		}
		h.call("POST", "/v1/subjects", withEmail("by-write@example.org")).want(t, 409, "value-taken")
		for _, name := range []string{"by-name", "by-address", "by-write"} {
			await(t, "the alarm for "+name+" is recorded", func() bool {
				return strings.Contains(h.node.AuditLines(), `"action":"canary","target":"`+name+`","asked":0,"found":0,"missing":0,"outcome":"found"`)
			})
		}
		h.wantFound(contains("nobody"), nil, asReception...)
		if got := h.node.Trail().Alarms(); got != 3 {
			t.Errorf("got %d alarms, want 3", got)
		}
	})
}

// A restriction hides the person behind a secondary pseudonym as an expiry does, and needs no clock.
func TestReadingARestrictedCanaryByEitherPseudonymSuspendsNobody(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t, withTwoShops)
		canary, secondary := h.upsert(201, upsertBody("a", "shop", "Ada")), h.upsert(201, upsertBody("a", "clinic", "Ada"))
		h.addCanary(canary.ID, sysapi.Canary{Name: "ward-7", Suspend: true})
		h.setFlags(canary, `{"restrictions":{"*":true}}`)
		for range 2 {
			h.callSubject("GET", canary, "", "", asShop...).want(t, 404, "")
			h.callSubject("GET", secondary, "", "", asClinic...).want(t, 404, "")
		}
	})
}

// With MEASURE=1 it also compares the times of 100,000 answers.
func TestACanaryLooksLikeAPerson(t *testing.T) {
	t.Parallel()
	h := mustStart(t)
	each, answers := 2, 20
	if os.Getenv("MEASURE") != "" {
		each, answers = 100, 100_000
	}
	var ids [2][]string // people, canaries
	for i := range each {
		ids[0], ids[1] = append(ids[0], h.deposit(ada).ID), append(ids[1], h.deposit(ada).ID)
		h.addCanary(ids[1][i], sysapi.Canary{Name: fmt.Sprint("c", i)})
	}
	var times [2][]time.Duration
	looks := map[string]bool{}
	for _, n := range rand.Perm(answers) {
		id := ids[n%2][n/2%each]
		start := time.Now()
		a := h.call("POST", "/v1/resolve", `{"ids":["`+id+`"],"fields":["display_name"]}`).want(t, 200, "")
		times[n%2] = append(times[n%2], time.Since(start))
		a.header.Del("Date")
		looks[fmt.Sprint(a.header, strings.ReplaceAll(a.body, id, ""))] = true
	}
	if len(looks) != 1 {
		t.Errorf("the answers have %d forms", len(looks))
	}
	await(t, "every canary has raised its alarm", func() bool { return h.node.Trail().Alarms() >= uint64(each) })
	if answers < 100_000 {
		return
	}
	// The Kolmogorov-Smirnov test for two samples of one size, at a significance of 1 %.
	slices.Sort(times[0])
	slices.Sort(times[1])
	n, distance := float64(answers/2), 0.0
	for i, d := range times[0] {
		j, _ := slices.BinarySearch(times[1], d)
		distance = max(distance, math.Abs(float64(i-j))/n)
	}
	limit := 1.628 * math.Sqrt(2/n)
	t.Logf("medians %v and %v; distance %.4f, limit %.4f", times[0][answers/4], times[1][answers/4], distance, limit)
	if distance > limit {
		t.Error("the times differ")
	}
}

func TestTheCanaryListShowsWhichCanariesAreErasedOrExpired(t *testing.T) {
	bubble(t, func(t *testing.T) {
		a := startRetentionNode(t)
		erased := a.deposit(ada)
		for name, d := range map[string]deposited{"erased": erased, "expired": a.deposit(`{"ttl":"1h",` + ada[1:]), "active": a.deposit(ada)} {
			a.addCanary(d.ID, sysapi.Canary{Name: name})
		}
		a.callSubject("DELETE", erased, "", "").want(t, 200, "")
		a.advance(2)
		for _, c := range a.node.Trail().Canaries() {
			if cmp.Or(c.State, "active") != c.Name && (c.Name != "expired" || c.State != "missing") { // the sweep may have wiped it
				t.Errorf("%s is listed as %q", c.Name, c.State)
			}
		}
	})
}
