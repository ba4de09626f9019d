package node_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"cloakroom/node"
)

func TestFlagsReachEveryPseudonymAfterALoss(t *testing.T) {
	l := newLone(t, "none", atLevel(1))
	pseudonyms := map[string]deposited{}
	login := func(who, domain string) { pseudonyms[who+" "+domain] = l.post("", 201, source(who, domain, "Ada")) }
	const flags = `{"hold":true,"restrictions":{"*":true}}`
	// One person is flagged below level 2, one at it, and that one gets another pseudonym later.
	login("old", "default")
	login("old", "shop")
	l.flag(pseudonyms["old shop"], flags)
	l.must(l.node.Desk().ChangeSetting(t.Context(), "operator", "level", "2"))
	insisted(t, func() error { return l.node.SweepOnce(t.Context()) })
	login("new", "default")
	login("new", "shop")
	l.flag(pseudonyms["new default"], flags)
	login("new", "clinic")

	l.restart(l.loseShards)
	_, err := l.node.Desk().AcceptLoss(t.Context(), "operator", nil, true)
	l.must(err)
	for name, d := range pseudonyms {
		_, domain, _ := strings.Cut(name, " ")
		body := `{"domain":"` + domain + `",` + ada[1:]
		l.on("PUT", d, "", body, "Idempotency-Key", "import").want(t, 201, "")
		l.serves(false, d, "display")
		l.on("DELETE", d, "", "").want(t, 409, "held")
		l.on("PUT", d, "", body).want(t, 409, "held")
	}
	got := l.node.Trail().Readers(t.Context(), idOf(t, pseudonyms["new default"].ID), time.Time{}, time.Time{})
	if !strings.Contains(fmt.Sprint(got.Gaps), "shard was lost") {
		t.Errorf("got the gaps %v, want the loss among them", got.Gaps)
	}
}

// After a loss and an import, a person's pseudonyms are separate subjects that share flags.
func TestLinkedSubjectsShareTheirFlags(t *testing.T) {
	t.Parallel()
	h := open(t, twoShops)
	first := h.deposit(ada)
	h.flag(first, `{"hold":true}`)
	shop, clinic := h.linkedTo(first, "shop"), h.linkedTo(first, "clinic")
	h.on("GET", shop, "", "", asShop...).want(t, 200, "")
	h.wantReaders(first.ID, "", "shop@127.0.0.1")
	h.on("PATCH", shop, "", ada).want(t, 409, "held")
	h.flag(clinic, `{"hold":false,"restrictions":{"*":true}}`)
	h.on("PATCH", shop, "", ada).want(t, 200, "")
	h.on("DELETE", first, "", "").want(t, 200, "")
	h.serves(false, shop, "display") // the erasure of another pseudonym lifts nothing
	h.flag(shop, `{"restrictions":{"*":false}}`)
	h.serves(true, clinic, "display")
	if got := h.node.ViewNow().Flags.Len(); got != 0 {
		t.Errorf("%d flags or links are left", got)
	}
}

func (h *house) linkedTo(first deposited, domain string) (d deposited) {
	h.t.Helper()
	var err error
	if d.ID, err = h.node.DrawLinked(h.t.Context(), first.ID); err != nil {
		h.t.Fatal(err)
	}
	h.on("PUT", d, "", `{"domain":"`+domain+`",`+ada[1:], "Idempotency-Key", "import").want(h.t, 201, "")
	return d
}

func TestAnErasureFreesTheLinksOfFlags(t *testing.T) {
	t.Parallel()
	h := open(t, twoShops)
	h.post("", 201, source("s", "", "Ada"))
	shop := h.post("", 201, source("s", "shop", "Ada"))
	h.flag(shop, `{"objections":{"display":true}}`)
	h.on("DELETE", shop, "", "").want(t, 200, "")
	await(t, "no flag is left", func() bool {
		h.on("DELETE", shop, "", "").want(t, 200, "") // freeing them gives up after a second
		return h.node.ViewNow().Flags.Len() == 0
	})
	h.wantReaders(shop.ID, "")
}

func TestAnAuditQueryKnowsThatAnErasureAtLevel0KeptNoLinks(t *testing.T) {
	l := newLone(t, "none", atLevel(0))
	first := l.post("", 201, source("s", "", "Ada"))
	l.on("GET", l.post("", 201, source("s", "shop", "Ada")), "", "", asShop...).want(t, 200, "")
	l.on("DELETE", first, "", "").want(t, 200, "")
	l.wantReaders(first.ID, "did not keep the links")
}

func TestAnAuditQueryKnowsThatAnExpiryDroppedLinks(t *testing.T) {
	t.Parallel()
	var c clock
	var u uptime
	h := open(t, func(cfg *node.Config) { twoShops(cfg); cfg.Now, cfg.Uptime = c.now, u.now })
	short := func(who, domain string) deposited {
		return h.upsert(201, strings.Replace(source(who, domain, "Ada"), `"fields"`, `"ttl":"1h","fields"`, 1))
	}
	alone, first, shop := short("alone", ""), short("s", ""), short("s", "shop")
	h.on("GET", shop, "", "", asShop...).want(t, 200, "")
	read := c.now()
	sweepUntilExpired(t, h, &c, &u, first.ID)
	u.advance(time.Hour)
	sweep(t, h)
	for _, d := range []deposited{alone, first} {
		h.on("PUT", d, "", ada, "Idempotency-Key", "import").want(t, 201, "")
	}
	h.wantReaders(alone.ID, "")
	h.wantReaders(first.ID, "expired and was stored again", "dev@127.0.0.1")
	if got := h.node.Trail().Readers(t.Context(), idOf(t, first.ID), time.Time{}, read.Add(time.Minute)); got.Complete {
		t.Error("a query that ends before the expiry is complete, and misses the read by the shop")
	}
}
