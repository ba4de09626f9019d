package node_test

import (
	"fmt"
	"testing"
)

func TestCheckReportsEachPersonsStateAndAnIfAbsentBatchOnlyCreates(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t, withTwoShops)
		stored, erased := h.upsert(201, upsertBody("stored", "shop", "Ada"), asShop...).ID, h.upsert(201, upsertBody("erased", "shop", "Eve"), asShop...).ID
		foreign, absent := h.upsert(201, upsertBody("foreign", "clinic", "Bob"), asClinic...).ID, newID()
		h.call("DELETE", "/v1/subjects/"+erased+"?block_source=true", "").want(t, 200, "")

		var checked struct{ States []string }
		people := fmt.Sprintf(`"subjects":[{"id":%q},{"id":%q},{"id":%q},{"id":%q,"subject":"erased"},{"subject":"stored"}]}`, stored, erased, foreign, absent)
		h.call("POST", "/v1/subjects/check", `{"issuer":"`+issuer+`",`+people, asShop...).want(t, 200, "").decode(t, &checked)
		if got := fmt.Sprint(checked.States); got != "[stored erased absent blocked absent]" {
			t.Errorf("got the states %s", got)
		}
		h.call("POST", "/v1/subjects/check", `{"issuer":"other",`+people, asShop...).want(t, 403, "denied")

		var batch struct {
			Results []struct{ Problem struct{ Type string } }
		}
		const rest = `"domain":"shop","fields":{"display_name":"Old"}`
		body := fmt.Sprintf(`{"if_absent":true,"subjects":[{"id":%q,%s},{"id":%q,%[2]s},{"id":%[4]q,%[2]s},{%[2]s}]}`, stored, rest, erased, absent)
		h.call("POST", "/v1/subjects/batch", body, append(asShop, "Idempotency-Key", "k")...).want(t, 200, "").decode(t, &batch)
		if got := fmt.Sprint(batch.Results); got != "[{{/problems/version}} {{/problems/erased}} {{}} {{}}]" {
			t.Errorf("got the results %s", got)
		}
	})
}

func TestACheckWithDetailsSaysWhyAPersonCannotBeRead(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t, withTwoShops, withDelayed(0))
		stored, restricted, scheduled, provisional := h.deposit(ada), h.deposit(ada), h.deposit(ada), h.deposit(signUp("a@example.org"))
		h.setFlags(stored, `{"objections":{"contact":true}}`)
		h.setFlags(restricted, `{"objections":{"display":true}}`)
		h.scheduleErasure(scheduled)
		const path = "/v1/subjects/check?details=true"
		body := fmt.Sprintf(`{"subjects":[{"id":%q},{"id":%q},{"id":%q},{"id":%q}]}`, stored.ID, restricted.ID, scheduled.ID, provisional.ID)
		h.call("POST", path, body, "Cloakroom-Purpose", "display").wantText(t, `["stored","restricted","erasure-scheduled","provisional"]`)
		h.call("POST", path, body, asShop...).wantText(t, `["absent","absent","absent","absent"]`)
		h.call("POST", path, body, asDelayed...).want(t, 403, "denied")
	})
}
