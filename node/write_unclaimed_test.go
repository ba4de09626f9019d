package node_test

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

func TestHealthWarnsWithinADayWhenClaimsStop(t *testing.T) {
	for _, stop := range []int{0, 5, 23} { // the hour of the day
		runBubble(t, fmt.Sprint(stop), func(t *testing.T) {
			var wall clock
			h, n := mustStart(t, withClock(&wall), withTwoShops, withShards(1)), 0
			// Each hour has two sign-ups. Logins, and another domain's people, must not pass for claims.
			hour := func() []deposited {
				wall.advance(time.Hour)
				n++
				h.upsert(201, upsertBody(newKey(), "", "Ada"))
				h.deposit(`{"domain":"shop",`+withName("Ada")[1:], asShop...)
				return []deposited{h.deposit(signUp(fmt.Sprint(n, "a@example.org"))), h.deposit(signUp(fmt.Sprint(n, "b@example.org")))}
			}
			for n < 12 || wall.now().UTC().Hour() != stop {
				h.wantClaim("claimed", hour()[0])
			}
			h.callSubject("DELETE", h.deposit(signUp("erased@example.org")), "", "").want(t, 200, "")
			h.callSubject("PATCH", h.deposit(signUp("moved@example.org")), "", `{"fields":{"display_name":null,"email":null}}`).want(t, 200, "")
			if got := h.clusterHealth().Unclaimed; got.People != n || got.ClaimsStopped {
				t.Fatalf("half of the sign-ups were abandoned: got %+v, want %d people and no warning", got, n)
			}
			var forgotten []deposited
			for range 24 {
				forgotten = append(forgotten, hour()...)
			}
			follow(t, h.node, "claim the people of its recent rows", func() {
				metrics := h.call("GET", "/metrics", "").body
				if !strings.Contains(metrics, "\ncloakroom_claims_stopped 1\n") || !strings.Contains(metrics, fmt.Sprintln("\ncloakroom_unclaimed_subjects", n+24)) {
					t.Error("the metrics lack the warning or the count")
				}
				h.claim(forgotten)
			})
		})
	}
}
