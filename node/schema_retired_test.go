package node_test

import (
	"strings"
	"testing"
)

const emailField = `{"name":"email","type":"email","purposes":["contact"],"max_retention":"10h"}`

func TestARetiredValueIsReportedHeldAndErased(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t)
		held, free := h.deposit("{"+nameAndEmail+"}"), h.deposit("{"+nameAndEmail+"}")
		h.setFlags(held, `{"hold":true}`)
		a, epoch := h.putSchema(1, keptField)
		a.want(t, 200, "")
		if r := h.reportOn(held); r.Fields["email"].Text() != "ada@example.org" || !r.About["email"].Retired {
			t.Errorf("the report hides a retired value: %+v", r.About)
		}
		if r := h.reportOn(held, "Cloakroom-Purpose", "display"); len(r.Fields) != 1 || !strings.Contains(strings.Join(r.Withheld, " "), "email") {
			t.Errorf("a purpose that the field never had: got %d values, and %v withheld", len(r.Fields), r.Withheld)
		}
		if strings.Contains(h.callSubject("GET", free, "", "").want(t, 200, "").body, "example.org") {
			t.Error("a read shows a retired value")
		}
		h.callSubject("DELETE", held, "/fields?fields=email", "").want(t, 409, "held")
		h.callSubject("PATCH", free, "", `{"fields":{"email":"b@example.org"}}`).want(t, 422, "schema")

		a, _ = h.putSchema(epoch, keptField+","+emailField) // a new field takes the name
		a.want(t, 200, "")
		h.callSubject("PATCH", free, "", `{"fields":{"email":"b@example.org"}}`).want(t, 200, "")
		if r := h.reportOn(free); r.Fields["email"].Text() != "b@example.org" || r.Fields["email.3"].Text() != "ada@example.org" {
			t.Errorf("two fields of one name: %+v", r.About)
		}
		receipt := h.callSubject("DELETE", free, "/fields?fields=email,email.3", "").want(t, 200, "").body
		if r := h.reportOn(free); len(r.Fields) != 1 || !strings.Contains(receipt, `"fields":["email.3","email"]`) {
			t.Errorf("after the erasure: %+v, with the receipt %s", r.About, receipt)
		}
		h.setFlags(held, `{"hold":false}`)
		h.callSubject("DELETE", held, "/fields?fields=email", "").want(t, 200, "")
		if r := h.reportOn(held); len(r.Fields) != 1 {
			t.Errorf("the name did not reach the retired field: %+v", r.About)
		}
	})
}

func TestAShorterRetentionReachesRetiredValues(t *testing.T) {
	bubble(t, func(t *testing.T) {
		a := startRetentionNode(t)
		put := func(epoch int, email string) int {
			answer, epoch := a.putSchema(epoch, keptField+","+email)
			answer.want(t, 200, "")
			return epoch
		}
		epoch := put(1, strings.Replace(emailField, "10h", "1000h", 1))
		d := a.deposit("{" + nameAndEmail + "}")
		epoch = put(epoch, `{"number":3,"name":"email","type":"email","retired":true,"max_retention":"2h"}`)
		put(epoch, `{"number":3,"name":"email","type":"email","retired":true}`) // this does not lift the limit
		a.advance(27)
		if r := a.reportOn(d); len(r.Fields) != 1 {
			t.Errorf("the report still has %+v", r.About)
		}
		a.wipe()
		if got := a.node.Records(); got != 2 {
			t.Errorf("got %d records, want the subject and its name", got)
		}
	})
}
