package node_test

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"cloakroom"
	"cloakroom/client"
	"cloakroom/node"
)

const issuer = "https://login.example.org"

func sourceMember(issuer, subject string) string {
	return fmt.Sprintf(`{"issuer":%q,"subject":%q}`, issuer, subject)
}

func (h *testNode) tie(d deposited, body string, headers ...string) response {
	return h.callWithRetry("PUT", "/v1/subjects/"+d.ID+"/source", body, headers...)
}

// post sends a call by source and wants that status. The key lets it repeat the call
// after a stall, and one in headers replaces it.
func (h *testNode) post(path string, status int, body string, headers ...string) (d deposited) {
	h.t.Helper()
	headers = append([]string{"Idempotency-Key", fmt.Sprint("login-", depositCounter.Add(1))}, headers...)
	h.callWithRetry("POST", bySource+path, body, headers...).want(h.t, status, "").decode(h.t, &d)
	return d
}

// wantValues checks that a subject has those values.
func (h *testNode) wantValues(d deposited, values ...string) {
	h.t.Helper()
	body := h.call("GET", "/v1/subjects/"+d.ID, "").want(h.t, 200, "").body
	for i, value := range values {
		if !strings.Contains(body, `"`+value+`"`) {
			h.t.Errorf("the subject lacks value %d", i)
		}
	}
}

func TestALoginAddsMissingFieldsButOverwritesNoStoredValue(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t, withTwoShops)
		h.call("POST", bySource+"/lookup", sourceMember(issuer, "s1")).want(t, 404, "not-found")
		first := h.post("", 201, upsertBody("s1", "", "Ada"), "Idempotency-Key", "k")
		h.post("", 201, upsertBody("s1", "", "Ada"), "Idempotency-Key", "k")
		var chosen deposited
		h.call("PATCH", "/v1/subjects/"+first.ID, `{"fields":{"display_name":"Countess","email":"a@example.org"}}`).want(t, 200, "").decode(t, &chosen)
		if h.post("", 200, upsertBody("s1", "", "Ada")) != chosen || h.post("/lookup", 200, sourceMember(issuer, "s1")) != chosen {
			t.Error("a login or a look-up changed the pseudonym or the version")
		}
		h.call("PUT", bySource, upsertBody("s1", "", "Ada"), "If-None-Match", "*").want(t, 412, "version")

		inShop := `{"issuer":"` + issuer + `","subject":"s1","domain":"shop"`
		h.call("POST", bySource+"/lookup", inShop+"}", asShop...).want(t, 404, "not-found")
		shop := h.post("", 201, inShop+`,"fields":{"display_name":"Ada","phone":"+14155550123"}}`, asShop...)
		if shop.ID == first.ID || h.post("/lookup", 200, inShop+"}", asShop...) != shop {
			t.Error("the shop has no pseudonym of its own")
		}
		for _, id := range []string{first.ID, shop.ID} {
			h.call("PUT", "/v1/subjects/"+id, ada, "If-None-Match", "*").want(t, 412, "version")
		}
		h.wantValues(shop, "Countess", "a@example.org", "+14155550123")
		h.call("PUT", "/v1/subjects/"+newID(), ada, "If-None-Match", "*").want(t, 201, "")
		h.call("POST", bySource+"/lookup", inShop+"}", asClinic...).want(t, 403, "denied")
		h.call("POST", bySource+"/lookup", `{"issuer":"other","subject":"s1","domain":"shop"}`, asShop...).want(t, 403, "denied")
	})
}

func TestLoginExtendsExpiryOnlyForAddedFields(t *testing.T) {
	bubble(t, func(t *testing.T) {
		var c clock
		h := mustStart(t, withTwoShops, func(cfg *node.Config) { cfg.Now, cfg.Shards = c.now, 1 })
		for who, field := range map[string]string{"named": `"display_name":"Ada"`, "nameless": `"email":"a@example.org"`} {
			h.post("", 201, fmt.Sprintf(`{"issuer":%q,"subject":%q,"fields":{%s},"ttl":"1h"}`, issuer, who, field))
			h.post("", 201, upsertBody(who, "shop", "Ada"))
		}
		c.advance(2 * time.Hour)
		await(t, "the person has expired", func() bool { return h.call("POST", bySource+"/lookup", sourceMember(issuer, "named")).status == 404 })
		h.wantValues(h.post("/lookup", 200, sourceMember(issuer, "nameless")), "Ada")
	})
}

func TestATiedSourceLeadsToItsPerson(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t, withTwoShops)
		for i := range 8 { // in the same shard as the handle, and in others
			who, p := fmt.Sprint("s", i), h.deposit(ada)
			h.tie(p, sourceMember(issuer, who)).want(t, 200, "")
			h.tie(p, sourceMember(issuer, who)).want(t, 200, "")
			if h.post("", 200, upsertBody(who, "", "Other")).ID != p.ID || h.upsert(200, upsertBody(who, "", "New")).ID != p.ID {
				t.Fatal("a login found another pseudonym")
			}
			h.wantValues(p, "New")
			h.tie(p, sourceMember(issuer, "another")).want(t, 409, "conflict")
			h.tie(h.deposit(ada), sourceMember(issuer, who)).want(t, 409, "conflict")
		}
		native := h.upsert(201, upsertBody("native", "", "Ada"))
		shop := h.upsert(201, upsertBody("native", "shop", "Ada"))
		h.tie(native, sourceMember(issuer, "another")).want(t, 409, "conflict")
		h.tie(native, sourceMember(issuer, "another"), asShop...).want(t, 404, "not-found")
		h.tie(shop, sourceMember("second", "x"), asShop...).want(t, 403, "denied")
		h.tie(shop, sourceMember("second", "x"), "If-Match", `"0000000000000000"`).want(t, 412, "version")
		h.tie(shop, sourceMember("second", "x")).want(t, 200, "")
		if h.post("/lookup", 200, `{"issuer":"second","subject":"x","domain":"shop"}`).ID != shop.ID {
			t.Error("two sources of one person have two pseudonyms in one domain")
		}
		if lines := h.node.AuditLines(); !strings.Contains(lines, `"action":"tie"`) || strings.Contains(lines, issuer) {
			t.Error("the audit log must name the tie, and not the source")
		}
	})
}

func TestABatchTiesOnlyFreeSourcesToPeopleWithoutOne(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t, withTwoShops)
		var items []string
		add := func(p deposited, who string) deposited {
			items = append(items, fmt.Sprintf(`{"id":%q,"subject":%q}`, p.ID, who))
			return p
		}
		h.call("POST", bySource+"/block", sourceMember(issuer, "blocked")).want(t, 200, "")
		first, second := add(h.deposit(ada), "a"), add(h.deposit(ada), "b")
		add(h.deposit(ada), "a")
		add(first, "c")
		add(h.upsert(201, upsertBody("native", "", "Ada")), "d")
		add(h.deposit(ada), "native")
		add(h.deposit(ada), "blocked")
		add(deposited{ID: newID()}, "e")
		h.callSubject("DELETE", add(h.deposit(ada), "f"), "", "").want(t, 200, "")
		body := `{"issuer":"` + issuer + `","subjects":[` + strings.Join(items, ",") + `]}`
		if got := h.callWithRetry("POST", "/v1/subjects/sources", body, asShop...).want(t, 200, "").body; strings.Contains(got, "true") {
			t.Errorf("a caller of another domain got %s", got)
		}
		for range 2 {
			got := h.callWithRetry("POST", "/v1/subjects/sources", body).want(t, 200, "").body
			if !strings.Contains(got, "[true,true,false,false,false,false,false,false,false]") {
				t.Errorf("got %s", got)
			}
		}
		if h.post("", 200, upsertBody("a", "", "Other")).ID != first.ID || h.post("/lookup", 200, sourceMember(issuer, "b")).ID != second.ID {
			t.Error("a login found another pseudonym")
		}
		h.tie(first, sourceMember(issuer, "another")).want(t, 409, "conflict")
		h.callSubject("DELETE", first, "?block_source=true", "").want(t, 200, "")
		h.callWithRetry("POST", bySource, upsertBody("a", "", "Ada")).want(t, 409, "blocked")
		h.call("POST", "/v1/subjects/sources", `{"issuer":"i","subjects":[{"subject":"s"}]}`).want(t, 400, "malformed")
	})
}

func TestErasingAPersonFreesTheirTiedSource(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t, withTwoShops)
		inShard := func(p deposited) {
			if err := h.node.EraseInShard(t.Context(), p.ID); err != nil {
				t.Fatal(err)
			}
		}
		for name, c := range map[string]struct {
			end  func(deposited)
			left int // records
		}{
			"erased": {func(p deposited) { h.call("DELETE", "/v1/subjects/"+p.ID, "").want(t, 200, "") }, 1},
			"died":   {inShard, 2},
			"swept": {func(p deposited) {
				inShard(p)
				for shard := range cloakroom.ShardID(2) {
					if err := h.node.ScrubAll(t.Context(), shard); err != nil {
						t.Fatal(err)
					}
				}
			}, 1},
		} {
			h.tie(h.deposit(ada), sourceMember("stays", name)).want(t, 200, "")
			// The node's own sweep may come in between, and a stalled erasure leaves the forward to it.
			left := 0
			for try := 0; try < 5 && left != c.left; try++ {
				before := h.node.Records()
				who, p := fmt.Sprint(name, try), h.deposit(ada)
				h.tie(p, sourceMember(issuer, who)).want(t, 200, "")
				c.end(p)
				left = h.node.Records() - before
				h.call("POST", bySource+"/lookup", sourceMember(issuer, who)).want(t, 404, "not-found")
				h.tie(p, sourceMember(issuer, who)).want(t, 409, "erased")
				h.post("", 201, upsertBody(who, "", "Ada"))
			}
			if left != c.left {
				t.Errorf("%s: %d records are left, want %d", name, left, c.left)
			}
		}
	})
}

func TestAnInterruptedTieCanBeRetriedAndBlocksOthersUntilItsSourceIsTaken(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t, withTwoShops)
		p := h.deposit(ada)
		var records [2]int
		for i := range records {
			h.tie(p, sourceMember(issuer, "s1")).want(t, 200, "")
			records[i] = h.node.Records()
			if err := h.node.RemoveForward(t.Context(), issuer, "s1"); err != nil {
				t.Fatal(err)
			}
		}
		if records[0] != records[1] {
			t.Errorf("the repetition left %d records, the first try %d", records[1], records[0])
		}
		h.tie(p, sourceMember(issuer, "s2")).want(t, 409, "conflict") // the first may still arrive
		h.post("", 201, upsertBody("s1", "", "Ada"))
		h.tie(p, sourceMember(issuer, "s1")).want(t, 409, "conflict")
		h.tie(p, sourceMember(issuer, "s2")).want(t, 200, "")
	})
}

// Two people, two sources and a login race. Whatever was acknowledged must hold.
func TestEveryAcknowledgedTieHoldsWhenTiesRaceWithALogin(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t, withTwoShops)
		c := h.clientWith(allToken, nil)
		for round := range 30 {
			sources := []client.Source{{Issuer: issuer, Subject: fmt.Sprint("a", round)}, {Issuer: issuer, Subject: fmt.Sprint("b", round)}}
			people := []deposited{h.deposit(ada), h.deposit(ada)}
			var told [5]client.Deposited
			var errs [5]error
			var race sync.WaitGroup
			for i := range 4 {
				id, _ := cloakroom.ParsePseudonym([]byte(people[i/2].ID))
				race.Go(func() { told[i], errs[i] = c.TieSource(t.Context(), id, sources[i%2]) })
			}
			told[4], errs[4] = c.FindOrCreate(t.Context(), sources[0], client.Subject{Fields: client.Fields{"display_name": client.Text("Ada")}})
			race.Wait()
			if errs[0] == nil && errs[1] == nil || errs[2] == nil && errs[3] == nil {
				t.Fatal("a person has two sources of one issuer")
			}
			for i, err := range errs {
				if i < 4 && errors.Is(err, cloakroom.ErrConflict) {
					continue
				}
				if now, failed := c.LookUp(t.Context(), sources[i%2], ""); err != nil || failed != nil || now.ID != told[i].ID {
					t.Fatalf("call %d does not hold: %v, %v", i, err, failed)
				}
			}
		}
	})
}

func TestASourceFromLevel0MustBeTiedAgainBeforeAnotherIs(t *testing.T) {
	bubble(t, func(t *testing.T) {
		l := newCluster(t, options{disk: "none"})
		id := must[string](t)(l.node.CreateWithoutIssuer(t.Context(), issuer, "old"))
		old := l.upsert(200, upsertBody("old", "", "Ada"))
		if old.ID != id {
			t.Fatal("the source leads to another person")
		}
		l.tie(old, sourceMember("second", "x")).want(t, 409, "conflict").wantText(t, "whose issuer is unknown")
		l.tie(old, sourceMember(issuer, "old")).want(t, 200, "")
		l.tie(old, sourceMember(issuer, "x")).want(t, 409, "conflict")
		l.tie(old, sourceMember("second", "x")).want(t, 200, "")
	})
}

func TestTextHasLineBreaksOnlyInAFieldWithLines(t *testing.T) {
	bubble(t, func(t *testing.T) {
		l := newCluster(t, options{disk: "none"})
		schema := func(epoch int, kind string) string {
			return fmt.Sprintf(`{"epoch":%d,"fields":[{"name":"display_name",%s,"purposes":["display"],"max_retention":"87600h"}]}`, epoch, kind)
		}
		l.upsert(201, upsertBody("old", "", "Ada"))
		l.call("PUT", bySource, upsertBody("old", "", `a\nb`)).want(t, 422, "schema")
		l.call("PUT", "/v1/schema", schema(1, `"type":"text","lines":true`)).want(t, 200, "")
		l.wantValues(l.upsert(200, upsertBody("old", "", `a\nb\r\nc`)), `a\nb\r\nc`)
		l.call("PUT", bySource, upsertBody("old", "", `a\rb`)).want(t, 422, "schema")
		l.call("PUT", "/v1/schema", schema(2, `"type":"text"`)).want(t, 422, "schema")
	})
}

func TestARestoreKeepsTiesButNotOfTheErased(t *testing.T) {
	bubble(t, func(t *testing.T) {
		l := newCluster(t, options{disk: "continuous"})
		kept, gone := l.deposit(ada), l.deposit(ada)
		l.tie(kept, sourceMember(issuer, "kept")).want(t, 200, "")
		l.tie(gone, sourceMember(issuer, "gone")).want(t, 200, "")
		backup := t.TempDir()
		l.powerCut("n1", func() error { return os.CopyFS(backup, os.DirFS(l.cfg.Folder)) })
		l.callByID("DELETE", gone, "").want(t, 200, "")
		l.powerCut("n1", l.loseShards)
		l.recover(backup)
		_, err := l.node.Operators().AcceptLoss(t.Context(), "operator", []cloakroom.ShardID{0}, true)
		l.must(err)
		if l.post("/lookup", 200, sourceMember(issuer, "kept")).ID != kept.ID || l.post("", 201, upsertBody("gone", "", "Ada")).ID == gone.ID {
			t.Error("a source leads to the wrong person")
		}
	})
}
