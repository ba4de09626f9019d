package node_test

import (
	"fmt"
	"os"
	"reflect"
	"runtime/debug"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/fstest"
	"time"

	"cloakroom/client"
	"cloakroom/cluster/directory"
	"cloakroom/internal/actions"
	"cloakroom/internal/sysapi"
	"cloakroom/internal/test/server"
	"cloakroom/node"
)

// callSubject makes a call about a person, and repeats it after a stall.
func (h *testNode) callSubject(method string, d deposited, rest, body string, headers ...string) response {
	return h.callWithRetry(method, "/v1/subjects/"+d.ID+rest, body, headers...)
}

func (h *testNode) setFlags(d deposited, change string) {
	h.t.Helper()
	h.callSubject("PATCH", d, "/flags", change).want(h.t, 200, "")
}

func (h *testNode) reportOn(d deposited, headers ...string) (r client.Report) {
	h.t.Helper()
	h.callSubject("GET", d, "/report", "", headers...).want(h.t, 200, "").decode(h.t, &r)
	return r
}

func seenBy(r client.Report, principal string) bool {
	return slices.ContainsFunc(r.SeenBy, func(s client.SeenBy) bool { return s.Principal == principal })
}

// wantServed checks whether a get and a resolve show a person's name.
func (h *testNode) wantServed(want bool, d deposited, purpose string) {
	h.t.Helper()
	var headers []string
	if purpose != "" {
		headers = []string{"Cloakroom-Purpose", purpose}
	}
	status := h.callSubject("GET", d, "", "", headers...).status
	var p page
	h.callWithRetry("POST", "/v1/resolve", `{"fields":["display_name"],"ids":["`+d.ID+`"]}`, headers...).want(h.t, 200, "").decode(h.t, &p)
	if (status == 200) != want || (len(p.Subjects) == 1) != want {
		h.t.Errorf("purpose %q: got status %d and %d subjects, want served: %v", purpose, status, len(p.Subjects), want)
	}
}

func TestARestrictionHoldsOnEveryNodeAndForEveryPseudonym(t *testing.T) {
	bubble(t, func(t *testing.T) {
		nodes, who := mustStartCluster(t, 3, allowEvents, withOperators), newKey()
		h := nodes[0]
		first, secondary := h.post("", 201, upsertBody(who, "", "Ada")), h.post("", 201, upsertBody(who, "shop", "Ada"))
		h.setFlags(first, `{"objections":{"display":false}}`)
		cache := subscribe(t, nodes[2].clientWith(allToken, nil), "")
		cache.waitCaughtUp()
		clear(cache.changed)
		resets := cache.resets
		everywhere := func(want bool, purpose string) {
			t.Helper()
			for _, h := range nodes {
				h.wantServed(want, first, purpose)
				h.wantServed(want, secondary, purpose)
			}
		}
		h.setFlags(secondary, `{"restrictions":{"display":true},"objections":{"display":true}}`)
		everywhere(false, "display")
		everywhere(false, "")
		cache.readUntil("caches are told", func() bool { return cache.changed[first.ID] && cache.changed[secondary.ID] || cache.resets > resets })
		for _, h := range nodes {
			await(t, "another purpose is served", func() bool {
				return h.callSubject("GET", secondary, "", "", "Cloakroom-Purpose", "support").status == 200
			})
		}
		h.callSubject("PUT", first, "", ada).want(t, 200, "")
		h.setFlags(first, `{"restrictions":{"display":false}}`)
		everywhere(false, "display")
		h.setFlags(first, `{"objections":{"display":false},"restrictions":{"*":true}}`)
		everywhere(false, "support")
		h.setFlags(first, `{"restrictions":{"*":false}}`)
		everywhere(true, "")
	})
}

// A resolve looks up missing ids a second time, including restricted ones.
func TestARestrictionHoldsWhenTheViewGoesStaleDuringARead(t *testing.T) {
	bubble(t, func(t *testing.T) {
		var armed, lapsed atomic.Bool
		start := time.Now().Add(-time.Hour)
		h := mustStartCluster(t, 1, func(cfg *node.Config) {
			cfg.Shards, cfg.Uptime = 1, func() time.Duration {
				if armed.Load() {
					if stack := string(debug.Stack()); strings.Contains(stack, ".fetchWithoutFields(") && strings.Contains(stack, ".Stale(") {
						lapsed.Store(true)
						return time.Since(start) + time.Hour
					}
				}
				return time.Since(start)
			}
		})[0]
		restricted, other := h.deposit(ada), h.deposit(ada)
		h.setFlags(restricted, `{"restrictions":{"*":true}}`)
		armed.Store(true)
		defer armed.Store(false)
		await(t, "the lease ends during the second look", func() bool {
			var p page
			a := h.call("POST", "/v1/resolve", `{"fields":["email"],"ids":["`+restricted.ID+`","`+other.ID+`"]}`, "Cloakroom-Consistency", "linearizable")
			if a.decode(t, &p); p.Subjects[restricted.ID] != nil {
				t.Fatal("the restricted person was served")
			}
			return lapsed.Load() && len(p.Subjects) == 1
		})
	})
}

func TestALegalHoldKeepsEveryValue(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t, withTwoShops)
		d, secondary := h.post("", 201, upsertBody("s1", "", "Ada")), h.post("", 201, upsertBody("s1", "shop", "Ada"))
		h.setFlags(secondary, `{"hold":true}`)
		h.post("", 200, upsertBody("s1", "", "Other"))
		h.post("", 201, `{"issuer":"`+issuer+`","subject":"s1","domain":"clinic","fields":{"email":"a@example.org"}}`)
		h.tie(d, sourceMember("second", "x")).want(t, 200, "")
		for _, p := range []deposited{d, secondary} {
			h.callSubject("DELETE", p, "", "").want(t, 409, "held")
			h.callSubject("DELETE", p, "?block_source=true", "").want(t, 409, "held")
			h.callSubject("DELETE", p, "/fields?fields=display_name", "").want(t, 409, "held")
			h.callSubject("PATCH", p, "", `{"fields":{"display_name":null}}`).want(t, 409, "held")
		}
		h.callSubject("PUT", d, "", `{"fields":{"email":"b@example.org"}}`).want(t, 409, "held")
		h.callSubject("PUT", d, "", `{"fields":{"email":"b@example.org"},"domain":"shop"}`, asShop...).want(t, 409, "conflict")
		h.callWithRetry("PUT", bySource, upsertBody("s1", "", "Other")).want(t, 409, "held")
		_ = h.node.EraseInShard(t.Context(), d.ID) // an erasure that was under way
		h.wantValues(d, "Ada")
		h.callSubject("PATCH", secondary, "/flags", `{"hold":false}`, asShop...).want(t, 403, "denied")
		h.setFlags(d, `{"hold":false,"objections":{"*":true}}`)
		h.callSubject("DELETE", secondary, "", "").want(t, 200, "")
		h.callSubject("PATCH", d, "/flags", `{"hold":true}`).want(t, 409, "erased")
		h.post("", 201, upsertBody("s1", "", "Ada")) // the refused erasure blocked nothing
	})
}

func TestAnExpiredPersonUnderALegalHoldIsHiddenButNotWiped(t *testing.T) {
	bubble(t, func(t *testing.T) {
		var c clock
		var u uptime
		h := mustStart(t, func(cfg *node.Config) { cfg.Now, cfg.Uptime, cfg.Shards = c.now, u.now, 1 })
		const brief = `{"fields":{"display_name":"Ada","email":"a@example.org"},"ttl":{"email":"1h","display_name":"2h"}}`
		held, other := h.deposit(brief), h.deposit(brief)
		h.setFlags(held, `{"hold":true}`)
		sweepUntilGone := func(d deposited) {
			await(t, "the person is wiped", func() bool {
				u.advance(2 * time.Hour)
				sweep(t, h)
				return h.callSubject("GET", d, "/report", "").status == 404
			})
		}
		c.advance(5 * time.Hour)
		sweepUntilGone(other)
		h.wantServed(false, held, "")
		h.callSubject("PUT", held, "", ada).want(t, 409, "held")
		if r := h.reportOn(held); r.State != "expired" || len(r.Fields) != 2 || !r.About["email"].Expired {
			t.Errorf("got %+v, want two expired values", r)
		}
		h.setFlags(held, `{"hold":false}`)
		sweepUntilGone(held)
	})
}

func TestABlockedSourceIsRefusedUntilItIsUnblocked(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t, withTwoShops)
		d, secondary := h.post("", 201, upsertBody("s1", "", "Ada")), h.post("", 201, upsertBody("s1", "shop", "Ada"))
		h.tie(d, sourceMember("second", "x")).want(t, 200, "")
		h.callWithRetry("POST", bySource+"/block", sourceMember(issuer, "s1")).want(t, 409, "conflict")
		receipt := h.callSubject("DELETE", secondary, "?block_source=true", "", asShop...).want(t, 200, "").body
		if !strings.Contains(receipt, `"blocked_sources":2`) || h.callSubject("DELETE", secondary, "?block_source=true", "").body != receipt {
			t.Error("want the same receipt twice, with two blocked sources")
		}
		for _, method := range []string{"PUT", "POST"} {
			h.callWithRetry(method, bySource, upsertBody("s1", "clinic", "Ada")).want(t, 409, "blocked")
			h.callWithRetry(method, bySource, `{"issuer":"second","subject":"x","fields":{"email":"b@example.org"}}`).want(t, 409, "blocked")
		}
		h.tie(h.deposit(ada), sourceMember(issuer, "s1")).want(t, 409, "blocked")
		h.callWithRetry("POST", bySource+"/unblock", sourceMember(issuer, "s1"), asShop...).want(t, 403, "denied")
		other := h.post("", 201, upsertBody("s2", "", "Bea"))
		h.callSubject("DELETE", other, "?block_source=true", "").want(t, 200, "")
		h.callSubject("DELETE", d, "?block_source=true", "").want(t, 200, "")
		h.post("/unblock", 200, sourceMember(issuer, "s1"))
		h.callSubject("DELETE", secondary, "?block_source=true", "").want(t, 409, "conflict").wantText(t, "unblocked since")
		h.callSubject("DELETE", other, "?block_source=true", "").want(t, 200, "")

		d = h.post("", 201, upsertBody("s1", "", "Ada"))
		h.callSubject("DELETE", d, "", "").want(t, 200, "")
		h.callSubject("DELETE", d, "?block_source=true", "").want(t, 409, "conflict")
		h.post("/block", 200, sourceMember(issuer, "s1"))
		h.callWithRetry("PUT", bySource, upsertBody("s1", "", "Ada")).want(t, 409, "blocked")
	})
}

// A block from below level 3 names no person.
func TestARepeatedErasureWithABlockThatNamesNobodySucceedsUntilAnUnblock(t *testing.T) {
	bubble(t, func(t *testing.T) {
		l := newCluster(t, options{disk: "continuous"})
		d := l.post("", 201, upsertBody("s1", "", "Ada"))
		l.callSubject("DELETE", d, "?block_source=true", "").want(t, 200, "")
		blocks := l.liftFlags(directory.SourceBlock)
		blocks[0].First = directory.ID{}
		l.must(l.node.SetFlags(t.Context(), directory.SetFlags{Place: blocks}))
		l.callSubject("DELETE", d, "?block_source=true", "").want(t, 200, "")
		l.post("/unblock", 200, sourceMember(issuer, "s1"))
		l.callSubject("DELETE", d, "?block_source=true", "").want(t, 409, "conflict")
	})
}

// copyRunning takes a consistent copy of a running node's folder. It reads until two passes agree.
func (l *testCluster) copyRunning() string {
	folder := os.DirFS(l.cfg.Folder)
	var files fstest.MapFS
	await(l.t, "the folder stands still", func() bool {
		files = server.ReadFiles(l.t, folder)
		return reflect.DeepEqual(files, server.ReadFiles(l.t, folder))
	})
	backup := l.t.TempDir()
	l.must(os.CopyFS(backup, files))
	return backup
}

func TestFlagsOutliveALostShardAndAnOlderBackup(t *testing.T) {
	bubble(t, func(t *testing.T) {
		l := newCluster(t, options{disk: "continuous"})
		old, erased := l.deposit(ada), l.post("", 201, upsertBody("s1", "", "Ada"))
		backup := l.copyRunning() // after a restart, a flag would wait for the lease of the old view
		lost := l.deposit(ada)
		for _, d := range []deposited{old, lost} {
			l.setFlags(d, `{"hold":true,"objections":{"display":true}}`)
		}
		receipt := l.callSubject("DELETE", erased, "?block_source=true", "").want(t, 200, "").body
		l.powerCut("n1", l.loseShards)
		if p := l.recover(backup); p.State != sysapi.Recovered {
			t.Fatalf("got %+v", p)
		}
		l.callSubject("DELETE", lost, "", "").want(t, 409, "held")
		l.callSubject("PUT", lost, "", ada, "Idempotency-Key", "import")
		for _, d := range []deposited{old, lost} {
			l.callSubject("PUT", d, "", `{"fields":{"email":"b@example.org"}}`).want(t, 409, "held")
			l.wantServed(true, d, "support")
			l.callByID("GET", d, "", "Cloakroom-Purpose", "display").want(t, 503, "unavailable") // as any unknown id after a loss
		}
		l.callWithRetry("PUT", bySource, upsertBody("s1", "", "Ada")).want(t, 409, "blocked")
		if l.callSubject("DELETE", erased, "?block_source=true", "").body != receipt {
			t.Error("the receipt is another one")
		}
	})
}

func TestAReportShowsNoMoreThanItsGrantReads(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t, func(cfg *node.Config) {
			withTwoShops(cfg)
			for name, allowed := range map[string][]actions.Action{"blind": {actions.Rights}, "masked": {actions.Rights, actions.Read}} {
				cfg.Principals = append(cfg.Principals, node.Principal{Name: name, Token: []byte("token-" + name), Grant: directory.Grant{
					Actions: allowed, AllFields: true, Domains: node.DomainNumbers(1), Form: directory.FormMasked}})
			}
		})
		masked := []string{"Authorization", "Bearer token-masked", "Cloakroom-Purpose", "display"}
		d, secondary := h.post("", 201, upsertBody("s1", "clinic", "Ada Lovelace")), h.post("", 201, upsertBody("s1", "shop", "Ada Lovelace"))
		h.callSubject("GET", d, "", "", asClinic...).want(t, 200, "")
		h.callSubject("GET", secondary, "", "", asShop...).want(t, 200, "")
		h.setFlags(d, `{"restrictions":{"*":true}}`)
		r := h.reportOn(secondary)
		if about := r.About["display_name"]; r.ID != secondary.ID || r.Fields["display_name"].Text() != "Ada Lovelace" ||
			fmt.Sprint(about.Purposes) != "[display support]" || about.Expires.IsZero() || about.Since.IsZero() ||
			len(r.Flags.Restrictions) != 1 || !seenBy(r, "clinic") {
			t.Errorf("got %+v", r)
		}
		if r = h.reportOn(secondary, masked...); r.Fields["display_name"].Text() == "Ada Lovelace" || len(r.Withheld) != 5 ||
			!seenBy(r, "shop") || seenBy(r, "clinic") {
			t.Errorf("got %+v, want a masked name, five fields withheld, and no reader of another domain", r)
		}
		h.callSubject("GET", d, "/report", "", masked...).want(t, 404, "not-found")
		h.callSubject("PATCH", d, "/flags", `{"hold":true}`, masked...).want(t, 404, "not-found")
		h.callSubject("GET", secondary, "/report", "", asShop...).want(t, 403, "denied")
		h.callSubject("GET", secondary, "/report", "", "Authorization", "Bearer token-blind").want(t, 403, "denied")
		refusal := h.callSubject("PATCH", d, "/flags", `{"objections":{"`+secretMark+`":true}}`).want(t, 422, "schema").body
		if strings.Contains(refusal+h.node.AuditLines(), secretMark) {
			t.Error("an unknown purpose is repeated")
		}
		h.callSubject("DELETE", d, "", "").want(t, 200, "")
		if r = h.reportOn(secondary); r.State != "erased" || r.Erased.IsZero() || len(r.Fields) != 0 || !seenBy(r, "clinic") {
			t.Errorf("got %+v, want the time of the erasure and no value", r)
		}
	})
}

func TestAChangedReceiptIsNotValid(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t, allowEvents)
		d := h.deposit(ada)
		keys, err := client.ParseReceiptKeys([]byte(h.call("GET", "/v1/keys", "").body))
		if err != nil {
			t.Fatal(err)
		}
		for _, c := range [][2]string{{"DELETE", "/fields?fields=email"}, {"DELETE", ""}, {"GET", "/receipt"}} {
			receipt := h.callSubject(c[0], d, c[1], "").want(t, 200, "").body
			if stated, err := keys.Verify([]byte(receipt)); err != nil || stated.ID != d.ID {
				t.Errorf("%s: %v", c, err)
			}
			for i, change := range [][2]string{{d.ID, newID()}, {`"signed":"`, `"signed":"ICAg`}, {`"key":"`, `"key":"0`}} {
				if _, err := keys.Verify([]byte(strings.Replace(receipt, change[0], change[1], 1))); err == nil {
					t.Errorf("%s: change %d went unnoticed", c, i)
				}
			}
		}
	})
}

// liftFlags removes all flags of those kinds from the directory, and returns them. It fails the test if there is none.
func (s *testCluster) liftFlags(kinds ...directory.FlagKind) (lifted []directory.Flag) {
	s.t.Helper()
	for f := range s.node.DirectoryView().Flags.All() {
		if slices.Contains(kinds, f.Kind) {
			lifted = append(lifted, f)
		}
	}
	if len(lifted) == 0 {
		s.t.Fatalf("the directory has no flag of the kinds %v", kinds)
	}
	s.must(s.node.SetFlags(s.t.Context(), directory.SetFlags{Lift: lifted}))
	return lifted
}
