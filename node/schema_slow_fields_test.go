package node_test

import (
	"errors"
	"fmt"
	"net"
	"os"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"cloakroom"
	"cloakroom/internal/sysapi"
	"cloakroom/node"
	"cloakroom/node/internal/api"
)

const (
	passport     = "C01X00T47"
	withPassport = `{"fields":{"display_name":"Ada Lovelace","passport":"` + passport + `"}}`
	passportOnly = `["passport"]`

	fieldRules = `"purposes":["display"],"max_retention":"1y"`
	slowField  = `{"name":"passport","type":"text",` + fieldRules + `,"protection":"slow","kdf":{"memory_mib":8,"passes":1}}`
	// The node cannot tell this from a value that a client has sealed.
	sealedField = `{"name":"diagnosis","type":"sealed",` + fieldRules + `}`
	sealedValue = "AQFyZWFkZXItMQBwc2VhbGVkIGJ5IGEgY2xpZW50IGZvciBvbmUgcmVhZGVyLCBhbmQgb3BhcXVlIHRvIGV2ZXJ5IG5vZGUgb2YgdGhlIGNsdXN0ZXIuLi4uLi4uLi4uLi4uLi4uLi4uLi4uLi4uLi4uLi4uLi4uLi4uLg=="
)

// addFields sends the schema with more fields.
func (h *testNode) addFields(fields ...string) response {
	h.t.Helper()
	epoch, old := h.getSchema()
	answer, _ := h.putSchema(epoch, strings.Trim(old, "[]")+","+strings.Join(fields, ","))
	return answer
}

func startWithSlowField(t *testing.T) *testNode {
	h := mustStart(t, func(cfg *node.Config) {
		withTwoShops(cfg)
		withSearch(cfg)
		cfg.Shards, cfg.Limits.Read, cfg.Limits.Request = 2, time.Minute, time.Minute
	})
	h.addFields(slowField, sealedField).want(t, 200, "")
	return h
}

func (h *testNode) derivations() uint64 {
	_, derived, _ := h.node.SlowStats()
	return derived
}

func (h *testNode) resolveMasked(d deposited, field string) response {
	return h.callWithRetry("POST", "/v1/resolve", `{"ids":["`+d.ID+`"],"fields":["`+field+`"],"form":"masked"}`)
}

func (a response) wantText(t *testing.T, text string) {
	t.Helper()
	if !strings.Contains(a.body, text) {
		t.Errorf("got %s, want %q in it", a.body, text)
	}
}

func TestEveryCallWorksWithASlowField(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := startWithSlowField(t)
		login := func(domain string) string {
			return `{"issuer":"` + issuer + `","subject":"s1","domain":"` + domain + `",` + withPassport[1:]
		}
		var d, secondary deposited
		for _, step := range []struct {
			name        string
			derivations uint64
			do          func()
		}{
			{"a first login", 1, func() { d = h.post("", 201, login("default")) }},
			{"a login that stores nothing", 0, func() { secondary = h.post("", 201, login("shop"), asShop...) }},
			{"an ordinary field", 0, func() { h.resolve([]string{d.ID}, `["display_name"]`) }},
			{"a change of another field", 0, func() { h.callSubject("PATCH", d, "", withName("Ada King")).want(t, 200, "") }},
			{"get", 1, func() { h.wantValues(d, passport) }},
			{"get by a secondary pseudonym", 1, func() { h.wantValues(secondary, passport) }},
			{"resolve", 1, func() {
				if p := h.resolve([]string{secondary.ID, newID()}, passportOnly); p.Subjects[secondary.ID]["passport"] != passport || len(p.Missing) != 1 {
					t.Errorf("got %+v", p)
				}
			}},
			{"a mask", 1, func() { h.resolveMasked(d, "passport").wantText(t, `"passport":"C***"`) }},
			{"report", 1, func() { h.callSubject("GET", d, "/report", "").wantText(t, passport) }},
			{"search", 1, func() {
				h.wantFound(contains("King"), []deposited{d})
				h.call("POST", "/v1/search", `{`+contains("King")+`,"limit":16,"fields":["passport"]}`).wantText(t, passport)
			}},
			{"another cost", 0, func() {
				h.changeField("passport", map[string]any{"kdf": map[string]any{"algorithm": "scrypt", "memory_mib": 8}}).wantText(t, `"passes":1`)
			}},
			{"a value of the old cost", 1, func() { h.wantValues(d, passport) }},
			{"a value of the new cost", 2, func() {
				h.callSubject("PATCH", d, "", `{"fields":{"passport":"X2"}}`).want(t, 200, "")
				h.wantValues(d, "X2")
			}},
			{"a restricted person", 0, func() {
				h.setFlags(d, `{"restrictions":{"*":true}}`)
				h.callSubject("GET", d, "", "").want(t, 404, "not-found")
			}},
			{"erasing the field", 0, func() { h.callSubject("DELETE", d, "/fields?fields=passport", "").want(t, 200, "") }},
		} {
			before := h.derivations()
			step.do()
			if got := h.derivations() - before; got != step.derivations {
				t.Errorf("%s took %d derivations, want %d", step.name, got, step.derivations)
			}
		}
		if !strings.Contains(h.node.AuditLines(), `"passport"`) || strings.Contains(h.node.AuditLines()+h.logs.String(), passport) {
			t.Error("the audit log does not name the field, or a log has its value")
		}
	})
}

func TestProtectedValuesExpireAreHeldAndCountAgainstABudget(t *testing.T) {
	bubble(t, func(t *testing.T) {
		var c clock
		h := mustStart(t, func(cfg *node.Config) {
			withReception(1)(cfg)
			cfg.Shards, cfg.Now = 1, c.now
		})
		h.addFields(slowField, sealedField).want(t, 200, "")
		const both = `{"fields":{"passport":"` + passport + `","diagnosis":"` + sealedValue + `"},"ttl":"2h"}`
		expiring, held := h.deposit(both), h.deposit(both)

		h.callSubject("GET", expiring, "", "", asReception...).want(t, 200, "").wantText(t, passport)
		before := h.derivations()
		h.callSubject("GET", held, "", "", asReception...).want(t, 429, "budget")

		h.setFlags(held, `{"hold":true}`)
		c.advance(3 * time.Hour)
		await(t, "the shard's time has passed the expiry", func() bool {
			return len(h.resolve([]string{expiring.ID}, `["diagnosis"]`).Missing) == 1
		})
		if p := h.resolve([]string{expiring.ID, held.ID}, passportOnly); len(p.Missing) != 2 || h.derivations() != before {
			t.Errorf("got %+v, after %d derivations for people over the budget or expired", p, h.derivations()-before)
		}
		report := h.callSubject("GET", held, "/report", "").want(t, 200, "")
		report.wantText(t, passport)
		report.wantText(t, sealedValue)
		h.callSubject("PUT", held, "", both).want(t, 409, "held")
	})
}

func TestALostSlowValueDoesNotLookErased(t *testing.T) {
	bubble(t, func(t *testing.T) {
		l := newCluster(t, options{disk: "none"})
		l.addFields(slowField).want(t, 200, "")
		lost := l.deposit(withPassport)
		l.powerCut("n1", l.loseShards)
		kept := l.deposit(withPassport)
		await(t, "the new person is answered, and the lost one is unavailable", func() bool {
			var p page
			l.callWithRetry("POST", "/v1/resolve", `{"ids":`+quoted([]string{lost.ID, kept.ID})+`,"fields":["passport"]}`).want(t, 200, "").decode(t, &p)
			if len(p.Missing) > 0 {
				t.Fatalf("got %+v", p)
			}
			return p.Subjects[kept.ID]["passport"] == passport && slices.Equal(p.Unavailable, []string{lost.ID})
		})
	})
}

func TestInvalidUseOfSlowOrSealedFieldsIsRefusedWithoutAKeyDerivation(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := startWithSlowField(t)
		for members, want := range map[string]string{
			`"protection":"slow","search":"exact"`:                             "cannot be slow and have search",
			`"protection":"slow","unique":true`:                                "cannot be slow and have search or unique",
			`"protection":"slow","kdf":{"memory_mib":4096}`:                    "kdf.memory_mib must be 8 to 64",
			`"protection":"slow","kdf":{"passes":-1}`:                          "kdf.passes must be 1 to 4",
			`"protection":"slow","kdf":{"algorithm":"scrypt","memory_mib":19}`: "8, 16, 32 or 64",
			`"protection":"slow","kdf":{"algorithm":"bcrypt"}`:                 "argon2id or scrypt",
			`"protection":"slow","max_bytes":65536`:                            "at most 32768",
			`"protection":"fast"`:                                              "protection must be slow",
			`"kdf":{"passes":1}`:                                               "only with protection: slow",
		} {
			h.addFields(`{"name":"x","type":"text",`+fieldRules+`,`+members+`}`).want(t, 422, "schema").wantText(t, want)
		}
		var many []string
		for i := range cloakroom.MaxSlowValues {
			many = append(many, strings.Replace(slowField, "passport", fmt.Sprint("slow", i), 1))
		}
		h.addFields(many...).want(t, 422, "schema").wantText(t, "more than 16 slow fields")
		h.changeField("phone", map[string]any{"protection": "slow", "search": nil}).want(t, 422, "schema").wantText(t, "changes its protection")
		h.changeField("passport", map[string]any{"protection": nil, "kdf": nil}).want(t, 422, "schema").wantText(t, "changes its protection")
		h.changeField("diagnosis", map[string]any{"unique": true}).want(t, 422, "schema")
		h.changeField("diagnosis", map[string]any{"protection": "slow"}).want(t, 422, "schema").wantText(t, "cannot be slow with the type sealed")

		var ids []string
		for range cloakroom.MaxSlowValues + 1 {
			ids = append(ids, newID())
		}
		const tooMany = "one call takes at most 16 slow values"
		for _, c := range [][3]string{
			{"/v1/resolve", `{"ids":` + quoted(ids) + `,"fields":["display_name","passport"]}`, tooMany},
			{"/v1/subjects/batch", `{"subjects":[` + strings.Repeat(withPassport+",", 16) + withPassport + `]}`, tooMany},
			{"/v1/search", `{` + contains("Ada") + `,"limit":17,"fields":["passport"]}`, tooMany},
			{"/v1/browser-grants", mintBody(`"ids":` + quoted(ids) + `,"fields":["passport"]`), tooMany},
			{"/v1/search", `{"field":"passport","equals":"x"}`, "cannot have search"},
			{"/v1/search", `{"field":"diagnosis","equals":"x"}`, "cannot have search"},
			{"/v1/search", `{` + byName + `,"order_by":"passport"}`, "cannot filter or sort"},
			{"/v1/search", `{` + byName + `,"order_by":"diagnosis"}`, "cannot filter or sort"},
			{"/v1/arrange", `{"ids":` + quoted(ids[:1]) + `,"field":"passport","order":"ascending"}`, "cannot filter or sort"},
			{"/v1/arrange", `{"ids":` + quoted(ids[:1]) + `,"field":"diagnosis","order":"ascending"}`, "cannot filter or sort"},
			{"/v1/subjects", `{"fields":{"diagnosis":"Diabetes"}}`, "no value in clear"},
			{"/v1/subjects", `{"fields":{"diagnosis":"` + strings.Repeat("A", 20_000) + `"}}`, "is too long"},
		} {
			h.call("POST", c[0], c[1]).want(t, 422, "schema").wantText(t, c[2])
		}
		if n := h.derivations(); n != 0 {
			t.Errorf("refused calls took %d derivations", n)
		}
	})
}

func TestAnExcessiveStoredKDFCostMakesOnlyThatPersonUnavailable(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := startWithSlowField(t)
		good, bad := h.deposit(withPassport), h.deposit(ada)
		field := h.node.DirectoryView().Schema.Field([]byte("passport")).Number
		retryCommand(t, func() error {
			return h.node.StoreUnchecked(t.Context(), bad.ID, field, "\x01\x01\xff\xff"+strings.Repeat("x", 60))
		})
		var p page
		h.call("POST", "/v1/resolve", `{"ids":`+quoted([]string{bad.ID, good.ID})+`,"fields":["passport"]}`).want(t, 200, "").decode(t, &p)
		if p.Subjects[good.ID]["passport"] != passport || !slices.Equal(p.Unavailable, []string{bad.ID}) {
			t.Errorf("got %+v", p)
		}
		h.callSubject("GET", bad, "", "").want(t, 503, "unavailable").wantText(t, "a cost that this node does not accept")
	})
}

// duringDerivation is a client that runs a function when the first derivation of its request is about to start.
type duringDerivation struct {
	once sync.Once
	do   func()
}

func (c *duringDerivation) Gone() bool {
	c.once.Do(c.do)
	return false
}

// slowRequest returns a request with the token, during whose derivation do runs.
func (h *testNode) slowRequest(token string, do func()) *api.Request {
	h.t.Helper()
	caller, err := h.node.APICallers().Authenticate([]byte(token), "")
	if err != nil {
		h.t.Fatal(err)
	}
	return &api.Request{Caller: caller, Client: &duringDerivation{do: do}}
}

// slowWrite is slowRequest for a write.
func (h *testNode) slowWrite(token string, do func()) *api.WriteRequest {
	h.t.Helper()
	return &api.WriteRequest{Request: h.slowRequest(token, do)}
}

// getWith reads a subject without HTTP.
func (h *testNode) getWith(req *api.Request, d deposited) (string, error) {
	reply, err := api.NewSubjectReply(h.t.Context(), h.node.Pool())
	if err != nil {
		return "", err
	}
	defer reply.Release()
	id, _ := cloakroom.ParsePseudonym([]byte(d.ID))
	if err := h.node.APIRoutes().Reader.Get(h.t.Context(), req, id, &api.Query{}, reply); err != nil {
		return "", err
	}
	content, err := reply.Content()
	return string(content), err
}

func TestACallHonoursAnErasureOrRevocationMadeDuringItsKeyDerivation(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := startWithSlowField(t)
		erase := func(d deposited) { h.callSubject("DELETE", d, "", "").want(t, 200, "") }
		revoke := func(name string) { retryCommand(t, func() error { return h.node.Revoke(t.Context(), name) }) }
		inDomain := func(domain string) deposited { return h.deposit(`{"domain":"` + domain + `",` + withPassport[1:]) }
		for name, c := range map[string]struct {
			domain, token string
			do            func(deposited)
			want          error
		}{
			"an erasure":          {"default", allToken, erase, cloakroom.ErrNotFound},
			"a restriction":       {"default", allToken, func(d deposited) { h.setFlags(d, `{"restrictions":{"*":true}}`) }, cloakroom.ErrNotFound},
			"a revocation":        {"shop", "token-shop", func(deposited) { revoke("shop") }, cloakroom.ErrUnauthenticated},
			"the field is erased": {"default", allToken, func(d deposited) { h.callSubject("PATCH", d, "", `{"fields":{"passport":null}}`).want(t, 200, "") }, nil},
		} {
			d := inDomain(c.domain)
			if got, err := h.getWith(h.slowRequest(c.token, func() { c.do(d) }), d); !errors.Is(err, c.want) || strings.Contains(got, passport) {
				t.Errorf("a read and %s: got %q, %v", name, got, err)
			}
		}

		value := api.Deposit{Fields: []api.FieldValue{{Name: []byte("passport"), Kind: api.String, Value: []byte("X2")}}}
		routes, erased, kept := h.node.APIRoutes(), h.deposit(ada), inDomain("clinic")
		if _, err := routes.Writer.Patch(t.Context(), h.slowWrite(allToken, func() { erase(erased) }), idOf(t, erased.ID), &value); !errors.Is(err, cloakroom.ErrErased) {
			t.Errorf("a write and an erasure: %v", err)
		}
		block := func() { h.callWithRetry("POST", bySource+"/block", sourceMember(issuer, "s1")).want(t, 200, "") }
		if _, err := routes.Sources.Upsert(t.Context(), h.slowWrite(allToken, block), &api.Source{Issuer: []byte(issuer), Subject: []byte("s1")}, &value); !errors.Is(err, cloakroom.ErrBlocked) {
			t.Errorf("a login and a block: %v", err)
		}
		value.Domain = []byte("clinic")
		if _, err := routes.Writer.Put(t.Context(), h.slowWrite("token-clinic", func() { revoke("clinic") }), idOf(t, kept.ID), &value); !errors.Is(err, cloakroom.ErrDenied) {
			t.Errorf("a write and a revocation: %v", err)
		}
		h.wantValues(kept, passport)
	})
}

func TestAFullQueueRefusesSlowCallsAndNoOthers(t *testing.T) {
	t.Parallel()
	h := startWithSlowField(t)
	d := h.deposit(withPassport)
	before := h.derivations()
	var held sync.WaitGroup
	release := make(chan struct{})
	workers := max(1, min(runtime.GOMAXPROCS(0)/4, 8))
	for range workers {
		req := h.slowRequest(allToken, func() { <-release })
		held.Go(func() { _, _ = h.getWith(req, d) })
	}
	await(t, "every worker is held", func() bool { waiting, _, _ := h.node.SlowStats(); return waiting == workers })

	const callers = 300
	var conns []net.Conn
	for range callers {
		conn := dial(t, strings.TrimPrefix(h.url, "http://"))
		fmt.Fprintf(conn, "GET /v1/subjects/%s HTTP/1.1\r\nHost: x\r\nAuthorization: Bearer %s\r\n\r\n", d.ID, allToken)
		conns = append(conns, conn)
	}
	await(t, "every caller waits or was refused", func() bool {
		waiting, _, refused := h.node.SlowStats()
		return waiting-workers+int(refused) == callers && waiting <= 32*workers
	})
	full := h.callSubject("GET", d, "", "").want(t, 503, "overloaded")
	if full.wantText(t, "too many slow values are waiting"); full.header.Get("Retry-After") == "" {
		t.Error("no Retry-After")
	}
	if p := h.resolve([]string{h.deposit(ada).ID, d.ID}, `["display_name"]`); len(p.Subjects) != 2 {
		t.Errorf("an ordinary page: %+v", p)
	}

	for _, conn := range conns {
		conn.Close()
	}
	close(release)
	held.Wait()
	await(t, "the queue is empty", func() bool { waiting, _, _ := h.node.SlowStats(); return waiting == 0 })
	if got := h.derivations() - before; got != uint64(workers) {
		t.Errorf("%d derivations, but only %d callers stayed", got, workers)
	}
}

func TestReplicasDoNotRepeatADerivation(t *testing.T) {
	bubble(t, func(t *testing.T) {
		nodes := mustStartCluster(t, 3, withShards(1))
		nodes[0].addFields(slowField).want(t, 200, "")
		d := nodes[0].deposit(withPassport)
		nodes[0].crash()
		if p := nodes[1].resolveLatest([]string{d.ID}, passportOnly); p.Subjects[d.ID]["passport"] != passport || nodes[2].derivations() != 0 {
			t.Errorf("got %+v, and %d derivations at a node that nobody called", p, nodes[2].derivations())
		}
	})
}

func TestProtectedFieldsSurviveACrashAndARecovery(t *testing.T) {
	bubble(t, func(t *testing.T) {
		l := newCluster(t, options{disk: "continuous"})
		l.addFields(slowField, sealedField).want(t, 200, "")
		both := `{"fields":{"passport":"` + passport + `","diagnosis":"` + sealedValue + `"}}`
		kept, erased := l.deposit(both), l.deposit(both)
		backup := t.TempDir()
		l.powerCut("n1", func() error { return os.CopyFS(backup, os.DirFS(l.cfg.Folder)) })
		l.wantValues(kept, passport, sealedValue)
		l.resolveMasked(kept, "diagnosis").wantText(t, `"diagnosis":"***"`)
		l.callByID("DELETE", erased, "").want(t, 200, "")

		l.powerCut("n1", l.loseShards)
		if p := l.recover(backup); p.State != sysapi.Recovered {
			t.Fatalf("got %+v", p)
		}
		await(t, "the shard answers", func() bool { return l.callByID("GET", kept, "").status == 200 })
		l.wantValues(kept, passport, sealedValue)
		if got := l.callByID("GET", erased, ""); got.status == 200 {
			t.Errorf("the erased person is back: %s", got.body)
		}
	})
}
