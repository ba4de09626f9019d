package node_test

import "testing"

func TestClearedFieldsShareARowOfTheLedger(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t)
		person, draft := h.deposit(withName("Ada")), h.deposit(`{"provisional":true,`+ada[1:])
		for i, c := range []struct {
			who    deposited
			fields string
			rows   int
		}{
			{draft, `"email":null`, 0},
			{person, `"email":null,"phone":null`, 1},
			{person, `"address":null`, 1},
			{person, `"email":"ada@example.org"`, 1},
			{person, `"birth_date":null`, 2}, // a restore must keep the new e-mail address
			{person, `"email":null`, 2},
		} {
			h.callSubject("PATCH", c.who, "", `{"fields":{`+c.fields+`}}`).want(t, 200, "")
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
