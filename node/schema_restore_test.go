package node_test

import (
	"fmt"
	"strings"
	"testing"

	"cloakroom/client"
)

const restoredEmail = `{"number":3,"name":"email","type":"email","purposes":["contact"],"max_retention":"1y","unique":true}`

func (h *testNode) mustPutSchema(epoch int, fields string) int {
	h.t.Helper()
	answer, _ := h.putSchema(epoch, fields)
	answer.want(h.t, 200, "")
	epoch, _ = h.getSchema() // a field becomes unique in two steps
	return epoch
}

func TestRestoringARetiredFieldRevivesNoErasedOrExpiredValue(t *testing.T) {
	bubble(t, func(t *testing.T) {
		a := startRetentionNode(t)
		epoch := a.mustPutSchema(1, keptField+","+restoredEmail)
		person := func(name string) string {
			return `{"fields":{"display_name":"Ada","email":"` + name + `@example.org"}}`
		}
		stays, erased, replaced := a.deposit(person("stays")), a.deposit(person("erased")), a.deposit(person("replaced"))
		objects, expires := a.deposit(person("objects")), a.deposit("{"+nameAndEmail+`,"ttl":{"email":"1h"}}`)

		var preview client.SchemaPreview
		a.call("POST", "/v1/schema/preview", fmt.Sprintf(`{"epoch":%d,"fields":[%s]}`, epoch, keptField)).want(t, 200, "").decode(t, &preview)
		if r := preview.Retired; len(r) != 1 || r[0].Name != "email" || r[0].Stored != 5 || !r[0].RestoreUntil.After(a.wall.now().AddDate(0, 0, 6)) {
			t.Errorf("got the preview %+v", preview)
		}
		epoch = a.mustPutSchema(epoch, keptField)
		if body := a.callSubject("GET", stays, "?fields=email", "").want(t, 422, "schema").body; !strings.Contains(body, `"field":"email","reason":"is retired`) {
			t.Errorf("a read of a retired field: %s", body)
		}
		a.callSubject("DELETE", erased, "/fields?fields=email", "").want(t, 200, "")
		a.callSubject("PUT", replaced, "", `{"fields":{"display_name":"Ada"}}`).want(t, 200, "")
		a.setFlags(objects, `{"objections":{"contact":true}}`) // only the retired field has this purpose
		a.advance(2)

		a.mustPutSchema(epoch, keptField+","+restoredEmail)
		for d, want := range map[deposited]bool{stays: true, erased: false, replaced: true, expires: false} {
			if got := strings.Contains(a.callSubject("GET", d, "", "").want(t, 200, "").body, "example.org"); got != want {
				t.Errorf("a person has an address: got %v, want %v", got, want)
			}
		}
		if strings.Contains(a.callSubject("GET", objects, "", "", "Cloakroom-Purpose", "contact").body, "example.org") {
			t.Error("the objection does not hold")
		}
		a.callWithRetry("POST", "/v1/subjects", person("stays")).want(t, 409, "value-taken")
		a.deposit(person("erased"))
	})
}

func TestARetiredFieldCannotBeRestoredAfterSevenDays(t *testing.T) {
	bubble(t, func(t *testing.T) {
		a := startRetentionNode(t)
		epoch := a.mustPutSchema(1, keptField)
		a.advance(7*24 - 1)
		epoch = a.mustPutSchema(epoch, keptField) // another schema change does not extend the time for restoring the field
		a.advance(2)
		answer, _ := a.putSchema(epoch, keptField+","+restoredEmail)
		if !strings.Contains(answer.want(t, 422, "schema").body, "seven days") {
			t.Errorf("got %s", answer.body)
		}
	})
}
