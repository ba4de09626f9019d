package node_test

import (
	"strings"
	"testing"
)

func (b *revertCluster) eraseFields(d deposited, fields string) {
	b.t.Helper()
	b.tick()
	b.callSubject("DELETE", d, "/fields?fields="+fields, "").want(b.t, 200, "")
	b.tick()
}

func TestACancellationTellsOfAnErasedTakerOnlyInTheGrantsDomains(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t, withUniqueEmail, withTwoShops, withOfficer("officer"))
		for _, domain := range []string{"shop", "clinic"} {
			email := withEmail(domain + "@example.org")[1:]
			first := h.deposit(`{"domain":"shop",` + email)
			h.scheduleErasure(first)
			h.callSubject("DELETE", h.deposit(`{"domain":"`+domain+`",`+email), "", "").want(t, 200, "")
			if got := h.callErasure("POST", "/cancel", "cancelled", first, asCaller("officer")...); got.SecondErased != (domain == "shop") {
				t.Errorf("%s: got %+v", domain, got)
			}
		}
	})
}

func TestTakeBackReturnsNoValueFromBeforeAReceipt(t *testing.T) {
	bubble(t, func(t *testing.T) {
		b := startRevertCluster(t, 1)
		plain, second := b.comeBack("plain")
		b.eraseFields(second, "display_name")

		later, second := b.comeBack("later")
		b.eraseFields(second, "display_name,email")
		b.patch(second, withEmail("new@example.org"))
		b.cancelErasure(later)
		b.wantValues(map[deposited]string{later: "Ada <nil>"}) // a plain cancellation erases nothing
		b.patch(later, withName("Later"))

		own, _ := b.comeBack("own")
		b.cancelErasure(own)
		b.eraseFields(own, "email")

		chain, second := b.comeBack("chain")
		b.eraseFields(second, "display_name")
		b.scheduleErasure(second)
		b.logIn(201, "chain")
		b.cancelErasure(second)

		for range 2 {
			for _, d := range only(plain, later, own, chain) {
				b.takeBack(d).want(t, 200, "")
			}
			b.wantValues(map[deposited]string{plain: "<nil> plain", later: "Later new", own: "Ada <nil>", chain: "<nil> chain"})
		}
	})
}

func TestReplacingASourceCarriesRestrictionsAndObjectionsButNoErasure(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t)
		for _, kind := range []string{"objections", "restrictions"} {
			first, second := h.logIn(201, "old-"+kind), h.logIn(201, kind)
			h.setFlags(second, `{"`+kind+`":{"display":true}}`)
			leaves := kind == "restrictions"
			if leaves {
				h.scheduleErasure(second)
			}
			for range 2 {
				got := h.takeSource(first, second, kind).want(t, 200, "")
				if strings.Contains(string(got.body), `"second_erased":true`) != leaves {
					t.Errorf("%s: got %s", kind, got.body)
				}
			}
			h.callSubject("GET", first, "/flags", "").wantText(t, "display")
			h.wantErasure("none", first)
			if leaves {
				h.wantErasure("scheduled", second)
			}
		}
	})
}

func TestTakeBackErasesNoLaterValueWhileTheNodeThatRecordedItIsDown(t *testing.T) {
	if testing.Short() {
		t.Skip("three nodes on disk take long")
	}
	bubble(t, func(t *testing.T) {
		b := startRevertCluster(t, 3)
		first, second := b.comeBack("s")
		unaffected, _ := b.comeBack("other")
		b.eraseFields(second, "display_name")
		b.cancelErasure(first)
		b.nodes["n3"].callSubject("PATCH", first, "", withName("Later")).want(t, 200, "")
		b.kill("n3")
		b.takeBack(unaffected).want(t, 200, "")
		await(t, "the call names the cause", func() bool {
			return strings.Contains(b.callSubject("POST", first, "/erasure"+takeBackPath, "").body, "only its audit log can tell")
		})
		b.wantValues(map[deposited]string{first: "Later <nil>"})
		b.start("n3")
		b.takeBack(first).want(t, 200, "")
		b.wantValues(map[deposited]string{first: "Later s"})
	})
}

func TestTakeBackTellsAReceiptFromAnOrdinaryEdit(t *testing.T) {
	bubble(t, func(t *testing.T) {
		b := startRevertCluster(t, 1)
		edit := func(d deposited) {
			b.tick()
			b.patch(d, `{"fields":{"display_name":null}}`)
			b.patch(d, withName("Ada"))
			b.patch(d, `{"fields":{"phone":null}}`) // the name now gets a row of its own in the ledger
		}
		edited, second := b.comeBack("edited")
		edit(second)
		erased, second := b.comeBack("erased")
		b.eraseFields(second, "display_name")
		b.patch(second, `{"fields":{"phone":null}}`)
		for d, want := range map[deposited]string{edited: "", erased: "display_name"} {
			if got := b.callErasure("POST", takeBackPath, "", d).ErasedFields; strings.Join(got, " ") != want {
				t.Errorf("got the erased fields %q, want %q", got, want)
			}
		}
		b.wantValues(map[deposited]string{edited: "Ada edited", erased: "<nil> erased"})
	})
}
