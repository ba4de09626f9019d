package node_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"cloakroom/cluster/directory"
	"cloakroom/node"
)

func TestFlagsApplyToEveryPseudonymOfAPersonReimportedAfterAShardLoss(t *testing.T) {
	bubble(t, func(t *testing.T) {
		l := newCluster(t, options{disk: "none"})
		pseudonyms := map[string]deposited{}
		login := func(who, domain string) { pseudonyms[who+" "+domain] = l.post("", 201, upsertBody(who, domain, "Ada")) }
		const flags = `{"hold":true,"restrictions":{"*":true}}`
		// The first person is flagged without links, as below level 2. The second gets another pseudonym later.
		login("old", "default")
		login("old", "shop")
		l.setFlags(pseudonyms["old shop"], flags)
		l.liftFlags(directory.Link)
		retryCommand(t, func() error { return l.node.SweepOnce(t.Context()) })
		login("new", "default")
		login("new", "shop")
		l.setFlags(pseudonyms["new default"], flags)
		login("new", "clinic")

		l.powerCut("n1", l.loseShards)
		_, err := l.node.Operators().AcceptLoss(t.Context(), "operator", nil, true)
		l.must(err)
		for name, d := range pseudonyms {
			_, domain, _ := strings.Cut(name, " ")
			body := `{"domain":"` + domain + `",` + ada[1:]
			l.callSubject("PUT", d, "", body, "Idempotency-Key", "import").want(t, 201, "")
			l.wantServed(false, d, "display")
			l.callSubject("DELETE", d, "", "").want(t, 409, "held")
			l.callSubject("PUT", d, "", body).want(t, 409, "held")
		}
		got := l.node.Trail().Readers(t.Context(), idOf(t, pseudonyms["new default"].ID), time.Time{}, time.Time{})
		if !strings.Contains(fmt.Sprint(got.Gaps), "shard was lost") {
			t.Errorf("got the gaps %v, want the loss among them", got.Gaps)
		}
	})
}

// After a loss and an import, a person's pseudonyms are separate subjects that share flags.
func TestLinkedSubjectsShareTheirFlags(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t, withTwoShops)
		first := h.deposit(ada)
		h.setFlags(first, `{"hold":true}`)
		shop, clinic := h.depositLinked(first, "shop"), h.depositLinked(first, "clinic")
		h.callSubject("GET", shop, "", "", asShop...).want(t, 200, "")
		h.wantReaders(first.ID, "", "shop@127.0.0.1")
		h.callSubject("PATCH", shop, "", ada).want(t, 409, "held")
		h.setFlags(clinic, `{"hold":false,"restrictions":{"*":true}}`)
		h.callSubject("PATCH", shop, "", ada).want(t, 200, "")
		h.callSubject("DELETE", first, "", "").want(t, 200, "")
		h.wantServed(false, shop, "display") // the erasure of another pseudonym lifts nothing
		h.setFlags(shop, `{"restrictions":{"*":false}}`)
		h.wantServed(true, clinic, "display")
		if got := h.node.DirectoryView().Flags.Len(); got != 0 {
			t.Errorf("%d flags or links are left", got)
		}
	})
}

func (h *testNode) depositLinked(first deposited, domain string) (d deposited) {
	h.t.Helper()
	var err error
	if d.ID, err = h.node.NewLinkedID(h.t.Context(), first.ID); err != nil {
		h.t.Fatal(err)
	}
	h.callSubject("PUT", d, "", `{"domain":"`+domain+`",`+ada[1:], "Idempotency-Key", "import").want(h.t, 201, "")
	return d
}

func TestErasingAPersonWithSeveralPseudonymsLeavesNoFlagInTheDirectory(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t, withTwoShops)
		h.post("", 201, upsertBody("s", "", "Ada"))
		shop := h.post("", 201, upsertBody("s", "shop", "Ada"))
		h.setFlags(shop, `{"objections":{"display":true}}`)
		h.callSubject("DELETE", shop, "", "").want(t, 200, "")
		await(t, "no flag is left", func() bool {
			h.callSubject("DELETE", shop, "", "").want(t, 200, "") // repeated, because freeing the flags times out after a second
			return h.node.DirectoryView().Flags.Len() == 0
		})
		h.wantReaders(shop.ID, "")
	})
}

func TestAnAuditQueryReportsAGapIfALevel0ErasureDroppedPseudonymLinks(t *testing.T) {
	bubble(t, func(t *testing.T) {
		l := newCluster(t, options{disk: "none"})
		first := l.post("", 201, upsertBody("s", "", "Ada"))
		l.callSubject("GET", l.post("", 201, upsertBody("s", "shop", "Ada")), "", "", asShop...).want(t, 200, "")
		l.must(l.node.EraseWithoutLinks(t.Context(), first.ID))
		l.wantReaders(first.ID, "did not keep the links")
	})
}

func TestAnAuditQueryReportsAGapIfAnExpiryDroppedPseudonymLinks(t *testing.T) {
	bubble(t, func(t *testing.T) {
		var c clock
		var u uptime
		h := mustStart(t, withTwoShops, func(cfg *node.Config) { cfg.Now, cfg.Uptime = c.now, u.now })
		short := func(who, domain string) deposited {
			return h.upsert(201, strings.Replace(upsertBody(who, domain, "Ada"), `"fields"`, `"ttl":"1h","fields"`, 1))
		}
		alone, first, shop := short("alone", ""), short("s", ""), short("s", "shop")
		h.callSubject("GET", shop, "", "", asShop...).want(t, 200, "")
		read := c.now()
		sweepUntilExpired(t, h, &c, &u, first.ID)
		u.advance(time.Hour)
		sweep(t, h)
		for _, d := range []deposited{alone, first} {
			h.callSubject("PUT", d, "", ada, "Idempotency-Key", "import").want(t, 201, "")
		}
		h.wantReaders(alone.ID, "")
		h.wantReaders(first.ID, "expired and was stored again", "dev@127.0.0.1")
		if got := h.node.Trail().Readers(t.Context(), idOf(t, first.ID), time.Time{}, read.Add(time.Minute)); got.Complete {
			t.Error("a query that ends before the expiry is complete, and misses the read by the shop")
		}
	})
}
