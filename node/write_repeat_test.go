package node_test

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"cloakroom/internal/actions"
	"cloakroom/internal/sysapi"
	"cloakroom/node"
)

// withWritingReception lets reception write, and read that many people.
func withWritingReception(people int) func(*node.Config) {
	return func(cfg *node.Config) {
		withReception(people)(cfg)
		grant := &cfg.Principals[len(cfg.Principals)-1].Grant
		grant.Actions = append(grant.Actions, actions.Deposit, actions.Update)
	}
}

// repeatAsReception sends a write with the same idempotency key each time.
func (h *testNode) repeatAsReception(method, path, body string) response {
	return h.callWithRetry(method, path, body, append([]string{"Idempotency-Key", "signup-5"}, asReception...)...)
}

func withBirthDate(day int) string {
	return fmt.Sprintf(`{"fields":{"display_name":"Ada","birth_date":"1984-01-%02d"}}`, day)
}

// callsOf counts the calls of an action in a person's history.
func (h *testNode) callsOf(d deposited, action string) int {
	return len(slices.DeleteFunc(h.historyOf(d), func(c sysapi.HistoryEntry) bool { return c.Action != action }))
}

func TestEachOtherBodyOfARepeatedKeyCountsAsOnePerson(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t, withWritingReception(2))
		send := func(day int) response {
			items := slices.Repeat([]string{withBirthDate(day)}, 5)
			return h.repeatAsReception("POST", "/v1/subjects/batch", `{"subjects":[`+strings.Join(items, ",")+`]}`).want(t, 200, "")
		}
		first := send(1)
		for _, c := range []struct {
			day     int
			problem string
		}{{2, "idempotency"}, {2, "idempotency"}, {3, "idempotency"}, {4, "budget"}, {2, "idempotency"}} {
			if a := send(c.day); strings.Count(a.body, "/problems/"+c.problem) != 5 {
				t.Errorf("day %d: got %s, want %s for each item", c.day, a.body, c.problem)
			}
		}
		if again := send(1); again.body != first.body {
			t.Errorf("an identical retry gets %s, want %s", again.body, first.body)
		}
		if got := h.callsOf(firstPerson(first), "repeat-check"); got != 5 {
			t.Errorf("the history has %d checks, want 5", got)
		}
	})
}

func TestARepeatWithSealedValuesIsRecordedAndCostsNoBudget(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t, withWritingReception(1))
		h.addFields(sealedField).want(t, 200, "")
		d := deposited{ID: newID()}
		send := func(letter string) response {
			return h.repeatAsReception("PUT", "/v1/subjects/"+d.ID, `{"fields":{"diagnosis":"`+strings.Replace(sealedValue, "Z", letter, 1)+`"}}`)
		}
		send("Z").want(t, 201, "")
		for _, letter := range []string{"A", "B", "C"} {
			send(letter).want(t, 422, "idempotency")
		}
		if got := h.callsOf(d, "repeat-check"); got != 3 {
			t.Errorf("the history has %d checks, want 3", got)
		}
	})
}

func TestALoginThatReusesAKeyGetsItsReleasedStatusAndIsRecorded(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t)
		login := func(name string) response {
			return h.callWithRetry("POST", bySource, upsertBody("ada", "", name), "Idempotency-Key", "login-ada")
		}
		d := firstPerson(login("Ada").want(t, 201, ""))
		login("Ada").want(t, 201, "")
		login("Ada King").want(t, 200, "")
		if got := h.callsOf(d, "repeat-check"); got != 1 {
			t.Errorf("the history has %d checks, want 1", got)
		}
	})
}

func TestARepeatedPatchAfterAnErasureOfAFieldChangesNothingAtAnyNode(t *testing.T) {
	bubble(t, func(t *testing.T) {
		nodes := mustStartCluster(t, 3, withWritingReception(1))
		h := nodes[0]
		d := h.deposit(ada)
		first := h.repeatAsReception("PATCH", "/v1/subjects/"+d.ID, withBirthDate(1)).want(t, 200, "")
		h.callSubject("DELETE", d, "/fields?fields=birth_date", "").want(t, 200, "")
		before := h.callSubject("GET", d, "", "").body
		for _, n := range nodes {
			await(t, "the node has the erasure", func() bool { return n.ledgerSize() == 1 })
			for _, body := range []string{withBirthDate(1), withBirthDate(2), `{"fields":{"email":null}}`} {
				if a := n.repeatAsReception("PATCH", "/v1/subjects/"+d.ID, body); a.status != 200 || a.body != first.body {
					t.Errorf("%s: got %d %s, want %s", body, a.status, a.body, first.body)
				}
			}
		}
		if after := h.callSubject("GET", d, "", "").body; after != before || h.ledgerSize() != 1 {
			t.Errorf("got %s and %d rows in the ledger, want %s and one row", after, h.ledgerSize(), before)
		}
	})
}

func TestAReusedKeyIsRefusedUnlessAnErasureWithAReceiptHasFollowed(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t, withWritingReception(5))
		erasedBefore := h.deposit(ada)
		h.callSubject("DELETE", erasedBefore, "/fields?fields=email", "").want(t, 200, "")
		clearedAfter := h.deposit(ada)
		for _, d := range []deposited{erasedBefore, clearedAfter} {
			h.repeatAsReception("PATCH", "/v1/subjects/"+d.ID, withBirthDate(1)).want(t, 200, "")
			if d == clearedAfter { // as a form with an empty input does
				h.callSubject("PATCH", d, "", `{"fields":{"phone":null}}`).want(t, 200, "")
			}
			h.repeatAsReception("PATCH", "/v1/subjects/"+d.ID, withBirthDate(2)).want(t, 422, "idempotency")
		}
	})
}

func TestTheVersionOfAForgottenDepositConfirmsNoErasedValue(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t, withWritingReception(1), withShards(1))
		d := firstPerson(h.repeatAsReception("POST", "/v1/subjects", withBirthDate(1)))
		h.callSubject("DELETE", d, "/fields?fields=birth_date", "").want(t, 200, "")
		inBatch, other := deposited{ID: newID()}, newID()
		batch := func(day int) string {
			items := `{"id":"` + inBatch.ID + `",` + withBirthDate(day)[1:] + `,{"id":"` + other + `",` + withName("Bob")[1:]
			return h.repeatAsReception("POST", "/v1/subjects/batch", `{"if_absent":true,"subjects":[`+items+`]}`).want(t, 200, "").body
		}
		batch(1)
		h.callSubject("DELETE", inBatch, "/fields?fields=birth_date", "").want(t, 200, "")
		var items []string
		for range 900 {
			items = append(items, `{"id":"`+newID()+`",`+withName("Bea")[1:])
		}
		for i := range 6 { // the shard remembers 4,096 superseded writes
			h.callWithRetry("POST", "/v1/subjects/batch", `{"subjects":[`+strings.Join(items, ",")+`]}`, "Idempotency-Key", fmt.Sprint(i)).want(t, 200, "")
		}
		right := h.repeatAsReception("POST", "/v1/subjects", withBirthDate(1)).want(t, 201, "")
		wrong := h.repeatAsReception("POST", "/v1/subjects", withBirthDate(2)).want(t, 201, "")
		if right.body != wrong.body || firstPerson(right).ID != d.ID {
			t.Errorf("the right guess gets %s, and a wrong one %s", right.body, wrong.body)
		}
		if right, wrong := batch(1), batch(2); right != wrong {
			t.Errorf("in a batch, the right guess gets %s, and a wrong one %s", right, wrong)
		}
	})
}

func TestARepeatConfirmsNoErasedValueAfterARestore(t *testing.T) {
	bubble(t, func(t *testing.T) {
		l := newCluster(t, options{disk: "continuous"})
		d := l.deposit(ada)
		send := func(day int) response {
			return l.callSubject("PATCH", d, "", withBirthDate(day), "Idempotency-Key", "signup-5").want(t, 200, "")
		}
		first := send(1)
		backup := t.TempDir()
		l.powerCut("n1", func() error { return os.CopyFS(backup, os.DirFS(l.cfg.Folder)) })
		l.callSubject("DELETE", d, "/fields?fields=birth_date", "").want(t, 200, "")
		l.powerCut("n1", l.loseShards)
		if p := l.recover(backup); p.State != sysapi.Recovered {
			t.Fatalf("got %+v", p)
		}
		for day := 1; day <= 2; day++ {
			if a := send(day); a.body != first.body {
				t.Errorf("day %d: got %s, want %s", day, a.body, first.body)
			}
		}
	})
}
