package node_test

import (
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"cloakroom/cluster/directory"
	"cloakroom/internal/actions"
	"cloakroom/node"
)

var asEraser = []string{"Authorization", "Bearer token-eraser"}

// withEraser adds a principal that erases, but lacks the action rights. It may change two people in an hour.
func withEraser(cfg *node.Config) {
	cfg.Principals = append(cfg.Principals, node.Principal{Name: "eraser", Token: []byte("token-eraser"), Grant: directory.Grant{
		Actions: []actions.Action{actions.Erase}, ChangeBudgets: []directory.Budget{{People: 2, Seconds: 3600}},
		Form: directory.FormPlain, AllFields: true, AllDomains: true, AllIssuers: true}})
}

func (h *testNode) wantCancellationRefused(d deposited, status int, kind string, headers ...string) {
	h.t.Helper()
	h.callSubject("POST", d, "/erasure/cancel", "", headers...).want(h.t, status, kind)
	h.wantErasure("scheduled", d)
}

func TestASiteCancelsOnlyWhatItAloneHasScheduled(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t, withTwoShops, withDelayed(0), withEraser)
		d, inShop := h.post("", 201, upsertBody("s", "", "Ada")), h.post("", 201, upsertBody("s", "shop", "Ada"))
		h.scheduleErasure(d, asDelayed...)
		h.scheduleErasure(inShop, asDelayed...)
		h.wantCancellationRefused(d, 403, "denied", asEraser...)
		h.callErasure("POST", "/cancel", "cancelled", inShop, asDelayed...)
		h.callErasure("POST", "/cancel", "none", d, asDelayed...)
		h.wantServed(true, d, "display")

		for _, askers := range [][][]string{{asDelayed, asEraser}, {asEraser, asDelayed}, {asDelayed, nil, asDelayed}} {
			for _, asker := range askers {
				h.scheduleErasure(d, asker...)
			}
			h.wantCancellationRefused(d, 403, "denied", asDelayed...)
			h.wantCancellationRefused(d, 403, "denied", asEraser...)
			h.cancelErasure(d)
		}
	})
}

func TestOnlyStaffCancelAnErasureThatBlocksSources(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t, withEraser)
		d := h.post("", 201, upsertBody("s", "", "Ada"))
		for _, queries := range [][]string{{"?block_source=true"}, {"", "?block_source=true", ""}} {
			for _, query := range queries {
				h.callErasure("POST", query, "scheduled", d, asEraser...)
			}
			h.wantCancellationRefused(d, 403, "denied", asEraser...)
			if got := h.node.DirectoryView().Flags.Count(directory.SourceBlock); got != 1 {
				t.Errorf("got %d blocks, want 1", got)
			}
			h.cancelErasure(d)
		}
	})
}

func TestASitesCancellationCountsAgainstTheChangeBudget(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t, withEraser)
		foreign, people := h.deposit(ada), []deposited{h.deposit(ada), h.deposit(ada), h.deposit(ada)}
		h.scheduleErasure(foreign)
		h.wantCancellationRefused(foreign, 403, "denied", asEraser...) // and costs nothing
		for _, d := range people {
			h.scheduleErasure(d, asEraser...)
		}
		h.callErasure("POST", "/cancel", "cancelled", people[0], asEraser...)
		h.callErasure("POST", "/cancel", "cancelled", people[1], asEraser...)
		h.wantCancellationRefused(people[2], 429, "budget", asEraser...)
		h.callErasure("POST", "/cancel", "none", people[0], asEraser...)
	})
}

func TestASiteDoesNotCancelTheErasureOfAMarkedPerson(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t, withUniqueEmail, withDelayed(0))
		d := h.deposit(withEmail("a@example.org"))
		h.scheduleErasure(d, asDelayed...)
		h.deposit(withEmail("a@example.org"))
		for range 2 { // the mark outlasts the erasure during which it was made
			h.scheduleErasure(d, asDelayed...)
			h.wantCancellationRefused(d, 409, "conflict", asDelayed...)
			if !h.cancelErasure(d).ValueTaken {
				t.Error("the staff get no warning")
			}
		}
	})
}

// raceCancellations lets the site cancel the erasures of new people, each while another node gets a rival call. It
// returns the statuses of both calls, such as "200 409", without duplicates.
func raceCancellations(t *testing.T, rival func(h *testNode, d deposited, email string) int,
	check func(h *testNode, d deposited, cancelled bool)) []string {
	nodes := mustStartCluster(t, 3, withUniqueEmail, withDelayed(0), withShards(1))
	var outcomes []string
	for round := range 24 {
		h, email := nodes[round%3], fmt.Sprint(round, "@example.org")
		d := h.deposit(withEmail(email))
		h.scheduleErasure(d, asDelayed...)
		var delay, rivalDelay time.Duration
		switch round {
		case 0:
			delay = 10 * time.Second
		case 1:
			rivalDelay = 10 * time.Second
		default:
			delay = time.Duration(round/2-1) * 250 * time.Microsecond
		}
		var rivalStatus int
		var calls sync.WaitGroup
		calls.Go(func() {
			<-time.After(rivalDelay)
			rivalStatus = rival(nodes[(round+1)%3], d, email)
		})
		<-time.After(delay)
		status := h.callSubject("POST", d, "/erasure/cancel", "", asDelayed...).status
		calls.Wait()
		check(h, d, status == 200)
		outcomes = append(outcomes, fmt.Sprint(status, rivalStatus))
	}
	slices.Sort(outcomes)
	return slices.Compact(outcomes)
}

func TestASitesCancellationAndASignUpWithTheAddressNeverBothSucceed(t *testing.T) {
	if testing.Short() {
		t.Skip("long: a further case of TestASiteDoesNotCancelTheErasureOfAMarkedPerson")
	}
	bubble(t, func(t *testing.T) {
		signUp := func(h *testNode, _ deposited, email string) int {
			return h.call("POST", "/v1/subjects", withEmail(email)).status
		}
		got := raceCancellations(t, signUp, func(h *testNode, d deposited, cancelled bool) {
			h.wantErasure(map[bool]string{true: "none", false: "scheduled"}[cancelled], d)
		})
		if want := []string{"200 409", "409 201"}; !slices.Equal(got, want) {
			t.Errorf("got the statuses %q, want %q", got, want)
		}
	})
}

func TestASitesCancellationLosesNoConcurrentRequest(t *testing.T) {
	if testing.Short() {
		t.Skip("long: a further case of TestASiteCancelsOnlyWhatItAloneHasScheduled")
	}
	bubble(t, func(t *testing.T) {
		schedule := func(h *testNode, d deposited, _ string) int { return h.callSubject("POST", d, "/erasure", "").status }
		got := raceCancellations(t, schedule, func(h *testNode, d deposited, _ bool) {
			h.wantCancellationRefused(d, 403, "denied", asDelayed...)
		})
		if want := []string{"200 200", "403 200"}; !slices.Equal(got, want) {
			t.Errorf("got the statuses %q, want %q", got, want)
		}
	})
}

func TestAnErasureFromBelowLevel11IsNobodysOwn(t *testing.T) {
	bubble(t, func(t *testing.T) {
		l := newCluster(t, options{disk: "continuous", level: new(10)})
		l.must(l.node.Declare(t.Context(), nil, with(node.Config{}, withDelayed(0)).Principals))
		d := l.deposit(ada)
		l.scheduleErasure(d, asDelayed...)
		l.wantCancellationRefused(d, 403, "denied", asDelayed...)
		l.must(l.node.OrderLevel(t.Context(), 11))
		l.scheduleErasure(d, asDelayed...)
		l.wantCancellationRefused(d, 403, "denied", asDelayed...)
		l.cancelErasure(d)
		l.scheduleErasure(d, asDelayed...)
		l.callErasure("POST", "/cancel", "cancelled", d, asDelayed...)
	})
}

func TestARevertBringsBackNobodyWhoLosesAValueWhileItRuns(t *testing.T) {
	if testing.Short() {
		t.Skip("three nodes on disk take long")
	}
	for _, level := range []int{10, 11} {
		t.Run(fmt.Sprint("level ", level), func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				b := startRevertClusterAt(t, &level, 3)
				people := make([]deposited, 40)
				for i := range people {
					people[i] = b.person(fmt.Sprint("p", i))
				}
				b.save()
				b.damage("delayed", func() {
					for _, d := range people {
						b.scheduleErasure(d, asDelayed...)
					}
				})
				statuses := make([]int, len(people))
				signUp := func(i int) {
					statuses[i] = b.nodes["n2"].call("POST", "/v1/subjects", withEmail(fmt.Sprint("p", i, "@example.org"))).status
				}
				signUp(0)
				var others sync.WaitGroup
				for i := 2; i < len(people); i++ {
					others.Go(func() {
						<-time.After(time.Duration(i) * 500 * time.Microsecond)
						signUp(i)
					})
				}
				_, err := b.revert(b.backup.data)
				others.Wait()
				b.must(err)
				signUp(1)
				if statuses[0] != 201 || statuses[1] != 409 {
					t.Errorf("the sign-ups before and after the revert got %v, want 201 and 409", statuses[:2])
				}
				for i, d := range people {
					if statuses[i] == 201 {
						b.wantErasure("scheduled", d)
					}
				}
			})
		})
	}
}
