package node_test

import (
	"strings"
	"testing"
)

func TestClearedFieldsShareARowOfTheLedger(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t)
		person, draft := h.deposit(withName("Ada")), h.deposit(`{"provisional":true,`+ada[1:])
		for i, c := range []struct {
			fields string
			rows   int
		}{
			{`"email":null,"phone":null`, 1},
			{`"address":null`, 1},
			{`"email":"ada@example.org"`, 1},
			{`"birth_date":null`, 2}, // a restore must keep the new e-mail address
			{`"email":null`, 2},
		} {
			h.callSubject("PATCH", person, "", `{"fields":{`+c.fields+`}}`).want(t, 200, "")
			if got := h.ledgerSize(); got != c.rows {
				t.Errorf("after patch %d: got %d rows, want %d", i, got, c.rows)
			}
		}
		h.callSubject("DELETE", draft, "/fields?fields=email", "").want(t, 200, "")
		if got := h.ledgerSize(); got != 3 {
			t.Errorf("after a receipt for a provisional person: got %d rows, want 3", got)
		}
	})
}

func TestAFieldErasedBeforeTheClaimStaysErasedAfterARestore(t *testing.T) {
	bubble(t, func(t *testing.T) {
		l := newCluster(t, options{disk: "continuous"})
		erased := l.deposit(signUp("a@example.org"))
		refilled := l.deposit(signUp("b@example.org"))
		l.callSubject("PATCH", refilled, "", `{"fields":{"email":null}}`).want(t, 200, "")
		l.callSubject("PATCH", refilled, "", withEmail("c@example.org")).want(t, 200, "")
		before := takeBackup(t, l.node, full)
		l.callSubject("PATCH", erased, "", `{"fields":{"email":null}}`).want(t, 200, "")
		l.wantClaim("claimed", erased)
		await(t, "the ledger has both erasures", func() bool { return l.ledgerSize() == 2 })

		r := l.restore(before, takeBackup(t, l.node, directoryOnly)).accept()
		r.wantClaim("claimed claimed", erased, refilled)
		if got := r.callSubject("GET", erased, "", "").want(t, 200, "").body; strings.Contains(got, "a@example.org") {
			t.Errorf("the erased value is back: %s", got)
		}
		r.callSubject("GET", refilled, "", "").want(t, 200, "").wantText(t, "c@example.org")
	})
}
