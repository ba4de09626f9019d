package node_test

import (
	"crypto/ed25519"
	"encoding/json"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"filippo.io/age"

	"cloakroom/internal/test/described"
	"cloakroom/internal/test/jwttest"
	"cloakroom/node"
)

// TestResponseBodiesMatchTheOpenAPISchemas checks the documents that this package writes against the OpenAPI
// description. Package api does the same for the HTTP server.
func TestResponseBodiesMatchTheOpenAPISchemas(t *testing.T) {
	bubble(t, func(t *testing.T) {
		doc := described.Load(t, "../docs/openapi.yaml")
		h := mustStart(t)
		d := h.deposit(ada)
		retire := `{"epoch":1,"fields":[{"name":"nick","type":"text","max_retention":"24h","purposes":["display"]}]}`
		for _, c := range []struct{ schema, method, path, body string }{
			{"Flags", "PATCH", "/v1/subjects/" + d.ID + "/flags", `{"objections":{"*":true}}`},
			{"FieldsReceipt", "DELETE", "/v1/subjects/" + d.ID + "/fields?fields=email", ""},
			{"Report", "GET", "/v1/subjects/" + d.ID + "/report", ""},
			{"Schema", "GET", "/v1/schema", ""},
			{"Schema", "PUT", "/v1/schema", retire},
			{"Keys", "GET", "/v1/keys", ""},
			{"Status", "GET", "/v1/sys/status", ""},
			{"Ready", "GET", "/readyz", ""},
			{"Ready", "GET", "/readyz?verbose", ""},
			{"Receipt", "DELETE", "/v1/subjects/" + d.ID, ""},
			{"FilesReceipt", "GET", "/v1/subjects/" + d.ID + "/receipt", ""},
		} {
			a := h.call(c.method, c.path, c.body).want(t, 200, "")
			var content any
			a.decode(t, &content)
			if err := doc.Components.Schemas[c.schema].Value.VisitJSON(content); err != nil {
				t.Errorf("%s %s: %v", c.method, c.path, err)
			}
		}
	})
}

// TestAReceiptCanBeVerified verifies a receipt with nothing but the OpenAPI description.
func TestAReceiptCanBeVerified(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t, allowEvents)
		d := h.deposit(ada)
		var receipt struct {
			Receipt           json.RawMessage
			Signed, Signature []byte
			Key               string
		}
		h.call("DELETE", "/v1/subjects/"+d.ID, "").want(t, 200, "").decode(t, &receipt)
		var keys struct {
			Keys []struct {
				ID  string
				Key []byte
			}
		}
		h.call("GET", "/v1/keys", "").want(t, 200, "").decode(t, &keys)
		if len(keys.Keys) != 1 || keys.Keys[0].ID != receipt.Key {
			t.Fatalf("the receipt is signed with key %s; published: %+v", receipt.Key, keys.Keys)
		}
		text := append([]byte("cloakroom/v1/erasure-receipt\x00"), receipt.Signed...)
		if !ed25519.Verify(keys.Keys[0].Key, text, receipt.Signature) {
			t.Error("the signature does not hold")
		}
		if string(receipt.Receipt) != string(receipt.Signed) {
			t.Errorf("shown %s, signed %s", receipt.Receipt, receipt.Signed)
		}
	})
}

// TestEveryOperatorCallMatchesItsOpenAPIDescription makes every operator call to a single-person cluster.
func TestEveryOperatorCallMatchesItsOpenAPIDescription(t *testing.T) {
	t.Parallel()
	doc := described.Load(t, "../docs/operator.yaml")
	auditFile := filepath.Join(t.TempDir(), "audit.log")
	s := newCluster(t, options{disk: "continuous", config: func(cfg *node.Config) { cfg.AuditFile = auditFile }})
	made, way := s.made, s.operatorTransport()
	tokens := map[string]string{"": ""}
	for _, token := range made.Tokens {
		tokens[token.Principal] = secretText(token.Token)
	}
	there, called := 0, map[string]bool{}
	for _, call := range operatorCalls(t, secretText(made.Shares[0])) {
		e := exchangeWith(t, way, tokens[call.who], call.method, call.path, call.body)
		if e.Status != call.status {
			t.Errorf("%s %s: %d %s; want %d", call.method, call.path, e.Status, e.Answer, call.status)
		}
		doc.Check(t, e, true)
		called[call.method+" "+doc.Path(t, e)] = true
	}
	for _, call := range operatorAnswers {
		if e := exchangeWith(t, way, tokens[call.who], call.method, call.path, call.body); e.Status != call.status || !strings.Contains(e.Answer, call.text) {
			t.Errorf("%s %s %s: %d %s; want %d with %s", call.method, call.path, call.body, e.Status, e.Answer, call.status, call.text)
		}
	}
	s.wantOutcomes()
	log := must[[]byte](t)(os.ReadFile(auditFile))
	for _, action := range []string{"ask-principal", "suspend-principal", "set-budgets", "revoke-principal"} {
		if !regexp.MustCompile(`"action":"` + action + `".*"target":"renderer".*"outcome":"ok"`).Match(log) {
			t.Errorf("the audit log lacks %s with its target", action)
		}
	}
	doc.Check(t, exchangeWith(t, way, tokens["operator"], "POST", "/v1/sys/seal", `{}`), true) // last, since it stops the node
	for path, item := range doc.Paths.Map() {
		for method := range item.Operations() {
			there++
			if !called[method+" "+path] {
				t.Errorf("%s %s is described and not tested", method, path)
			}
		}
	}
	if there != len(called) {
		t.Errorf("%d calls are described, %d were made", there, len(called))
	}
}

// operatorAnswers are calls whose answer must contain a text. Most of these requests violate the description.
var operatorAnswers = []struct {
	who, method, path, body string
	status                  int
	text                    string
}{
	{"operator", "POST", "/v1/sys/nodes/n1/admit", `{"fingerprint":"x"}`, 400, "43 characters"},
	{"operator", "POST", "/v1/sys/nodes/n1/admit", `{}`, 400, "fingerprint is missing"},
	{"operator", "POST", "/v1/sys/nodes/n1/drain", `{"cancel":true,"leaders_only":true}`, 400, "exclude each other"},
	{"operator", "POST", "/v1/sys/nodes/n2/drain", `{}`, 404, "no-node"},
	{"operator", "DELETE", "/v1/sys/nodes/n1?dead=yes", "", 400, "dead=true"},
	{"operator", "GET", "/v1/sys/nodes/n1/safe-to-stop", "", 200, `"reasons":[`},
	{"operator", "POST", "/v1/sys/join-tokens", `{}`, 200, `{"tokens":["cloakroom-join-`},
	{"operator", "POST", "/v1/sys/join-tokens", `{"count":2}`, 200, `","cloakroom-join-`},
	{"operator", "POST", "/v1/sys/join-tokens", `{"ttl":"1s"}`, 400, "from 1m to 168h"},
	{"operator", "POST", "/v1/sys/join-tokens", `{"ttl":"soon"}`, 400, "such as 1h"},
	{"operator", "POST", "/v1/sys/join-tokens", `{"count":65}`, 400, "from 1 to 64"},
	{"operator", "POST", "/v1/sys/join-tokens", `{"count":0}`, 400, "from 1 to 64"},
	{"operator", "GET", "/v1/sys/join-tokens", "", 200, `{"seconds_left":{"`},
	{"access", "POST", "/v1/sys/join-tokens", `{}`, 403, "the action operate"},
	{"operator", "POST", "/v1/sys/principals", `{"name":"reader","actions":["status"]}`, 403, "the action access"},
	{"access", "POST", "/v1/sys/principals", `{"name":"Renderer","actions":["resolve"]}`, 400, "lower-case"},
	{"access", "POST", "/v1/sys/principals", `{"name":"renderer","quotas":["1/1m"]}`, 400, "malformed"},
	{"access", "POST", "/v1/sys/principals/renderer/approve", `{}`, 400, "hash is missing"},
	{"access", "POST", "/v1/sys/principals/renderer/revoke", `{"why":"x"}`, 400, "no body"},
	{"operator", "POST", "/v1/sys/principals/renderer/revoke", "", 403, "denied"},
	{"operator", "GET", "/v1/sys/principals", "", 403, "denied"},
	{"auditor", "GET", "/v1/sys/principals", "", 200, `"state":"revoked"`},
	{"auditor", "GET", "/v1/sys/requests", "", 200, `"requests":[]`},
}

// operatorCall is a call to the operator port and its expected status.
type operatorCall struct {
	who, method, path, body string
	status                  int
}

// operatorCalls returns all operator calls, in an order in which they can be made.
func operatorCalls(t *testing.T, share string) []operatorCall {
	const renderer = `{"name":"renderer","actions":["resolve"],"fields":["display_name"],"purposes":["display"],"expires":"720h"}`
	stranger, none := "sha256:"+strings.Repeat("A", 43), "sha256:"+strings.Repeat("0", 64)
	calls := []operatorCall{
		{"", "GET", "/livez", "", 200},
		{"", "GET", "/readyz", "", 200},
		{"", "GET", "/readyz?verbose", "", 200},
		{"", "GET", "/metrics", "", 200},
		{"", "GET", "/v1/sys/status", "", 200},
		{"operator", "GET", "/v1/sys/status", "", 200},
		{"", "GET", "/v1/sys/ca", "", 200},
		{"auditor", "GET", "/v1/sys/caller", "", 200},
		{"", "GET", "/v1/sys/caller", "", 401},
		{"operator", "GET", "/v1/sys/shards", "", 200},
		{"", "POST", "/v1/sys/unseal", `{"share":"` + share + `"}`, 200},
		{"", "POST", "/v1/sys/principals/other/reinstate?revoke=access&token_hash=sha256:" + strings.Repeat("ab", 32), `{"share":"` + share + `"}`, 200},
		{"", "POST", "/v1/sys/recovery/shares?gone=n2&from=/backup", `{"share":"` + share + `"}`, 200},
		{"", "POST", "/v1/sys/recovery/shares?from=backup", `{"share":"` + share + `"}`, 400},
		{"", "POST", "/v1/sys/recovery/recipients", `{"custodians":["age1"],"threshold":1}`, 200},
		{"", "POST", "/v1/sys/recovery/shares?new_keys=00", `{"share":"` + share + `"}`, 409},
		{"auditor", "POST", "/v1/sys/seal", `{}`, 403},
		{"", "POST", "/v1/sys/recovery", `{"ticket":"guessed","confirm":true}`, 409},
		{"operator", "POST", "/v1/sys/backups", `{"directory_only":true}`, 200},
		{"auditor", "POST", "/v1/sys/backups", `{}`, 403},
		{"operator", "POST", "/v1/sys/backups/revert", "{}\n", 400},
		{"auditor", "POST", "/v1/sys/backups/revert", "{}\n", 403},
		{"operator", "PUT", "/v1/sys/backups/last", `{"manifest":"e30=","signature":"e30="}`, 400},
		{"operator", "POST", "/v1/sys/backups/compare", `{"manifest":"e30=","signature":"e30="}`, 400},
		{"operator", "PUT", "/v1/sys/backups/store", `{"id":"a","name":"/backups/","max_age_s":3600,"oldest":[[1,2]]}`, 200},
		{"operator", "GET", "/v1/sys/backups/store", "", 200},
		{"operator", "GET", "/v1/sys/backups/audit", "", 200},
		{"operator", "PUT", "/v1/sys/backups/audit?piece=../node.key", "{}\n", 400},
		{"auditor", "PUT", "/v1/sys/backups/audit?piece=a", "{}\n", 403},
		{"operator", "POST", "/v1/sys/backups/audit/rewrap?piece=../node.key&epoch=1", "{}\n", 400},
		{"auditor", "POST", "/v1/sys/backups/audit/rewrap?piece=a&epoch=1", "{}\n", 403},
		{"auditor", "GET", "/v1/sys/backups/audit", "", 403},
		{"operator", "POST", "/v1/sys/backups/audit", `{"file":{"node":"n1","removed":"..","handle":"a:node.key","size":9},"epoch":1}`, 400},
		{"operator", "GET", "/v1/sys/losses", "", 200},
		{"operator", "DELETE", "/v1/sys/losses?shard=0", "", 409},
		{"auditor", "DELETE", "/v1/sys/losses", "", 403},
		{"operator", "DELETE", "/v1/sys/nodes/n2/files", "", 404},
		{"operator", "GET", "/v1/sys/nodes", "", 200},
		{"operator", "GET", "/v1/sys/nodes/n1", "", 200},
		{"operator", "GET", "/v1/sys/nodes/n2", "", 404},
		{"operator", "DELETE", "/v1/sys/nodes/n1", "", 409},
		{"operator", "DELETE", "/v1/sys/nodes/n2?dead=true", "", 404},
		{"operator", "POST", "/v1/sys/nodes/n1/admit", `{"fingerprint":"` + stranger + `"}`, 422},
		{"operator", "POST", "/v1/sys/addresses", `{"addresses":{"n2":"127.0.0.1:1"}}`, 404},
		{"operator", "POST", "/v1/sys/addresses", `{"addresses":{"n1":"127.0.0.1:1"}}`, 409},
		{"operator", "POST", "/v1/sys/addresses", `{"addresses":{"n1":"0.0.0.0:1"}}`, 400},
		{"operator", "POST", "/v1/sys/nodes/n1/drain", `{}`, 200},
		{"operator", "GET", "/v1/sys/nodes/n1", "", 200},
		{"operator", "POST", "/v1/sys/nodes/n1/drain", `{"cancel":true}`, 200},
		{"operator", "GET", "/v1/sys/nodes/n1/safe-to-stop", "", 200},
		{"operator", "POST", "/v1/sys/join-tokens", `{"ttl":"10m","count":2}`, 200},
		{"operator", "GET", "/v1/sys/join-tokens", "", 200},
		{"operator", "GET", "/v1/sys/settings", "", 200},
		{"operator", "POST", "/v1/sys/settings/cluster.dead_after", `{"value":"90s"}`, 200},
		{"operator", "POST", "/v1/sys/settings/cluster.shards", `{"value":"8"}`, 409},
		{"operator", "POST", "/v1/sys/settings/recovery.mode", `{"value":"none"}`, 409},
		{"operator", "POST", "/v1/sys/settings/level", `{"value":"0"}`, 200},
		{"access", "POST", "/v1/sys/principals", renderer, 200},
		{"access", "POST", "/v1/sys/principals/renderer/rotate", `{"token_hash":"` + none + `","overlap":"1h","wrap":"1h"}`, 200},
		{"access", "GET", "/v1/sys/principals", "", 200},
		{"access", "POST", "/v1/sys/principals/renderer/end-old-tokens", "", 200},
		{"access", "POST", "/v1/sys/principals/renderer/budgets", `{"budgets":["100/1m"]}`, 200},
		{"access", "POST", "/v1/sys/principals/renderer/budgets", `{}`, 400},
		{"access", "POST", "/v1/sys/principals/renderer/grant", `{"add":true,"actions":["search"],"actor_budgets":["10/1h"]}`, 200},
		{"access", "POST", "/v1/sys/principals/renderer/grant", `{"fields":["nickname"]}`, 422},
		{"access", "POST", "/v1/sys/principals/renderer/suspend", "", 200},
		{"access", "POST", "/v1/sys/principals/renderer/resume", "", 200},
		{"access", "POST", "/v1/sys/principals/renderer/revoke", "", 200},
		{"access", "POST", "/v1/sys/principals/other/approve", `{"hash":"` + none + `"}`, 404},
		{"access", "GET", "/v1/sys/requests", "", 200},
		{"access", "POST", "/v1/sys/principals/other/confirm", "", 404},
		{"access", "GET", "/v1/sys/approvals", "", 200},
		{"access", "POST", "/v1/sys/approvals/approve", `{"hash":"` + none + `"}`, 404},
		{"auditor", "POST", "/v1/sys/approvals/reject", `{"hash":"` + none + `"}`, 404},
		{"access", "POST", "/v1/sys/platforms", `{"name":"k8s","iss":"k8s","keys":` + strconv.Quote(jwttest.Set(jwttest.NewKey("1"))) + `}`, 200},
		{"operator", "GET", "/v1/sys/platforms", "", 200},
		{"access", "POST", "/v1/sys/platforms/k8s/remove", "", 200},
		{"access", "GET", "/v1/sys/domains", "", 200},
		{"auditor", "POST", "/v1/sys/domains", `{"name":"school"}`, 200},
		{"", "GET", "/v1/sys/nodes", "", 401},
	}
	return slices.Concat(calls, auditCalls(), keyCalls(t, share))
}

// auditCalls returns the operator calls about the audit log.
func auditCalls() []operatorCall {
	return []operatorCall{
		{"operator", "GET", "/v1/sys/audit/heads", "", 200},
		{"auditor", "POST", "/v1/sys/audit/readers", `{"subject":"` + newID() + `"}`, 200},
		{"operator", "POST", "/v1/sys/audit/readers", `{"subject":"` + newID() + `"}`, 403},
		{"auditor", "POST", "/v1/sys/audit/seen", `{"principal":"renderer","from":"2026-01-01T00:00:00Z","to":"2026-01-02T00:00:00Z"}`, 200},
		{"auditor", "POST", "/v1/sys/audit/seen", `{"principal":"renderer","from":"2026-01-02T00:00:00Z","to":"2026-01-01T00:00:00Z"}`, 400},
		{"auditor", "POST", "/v1/sys/audit/export", `{"node":"n1"}`, 200},
		{"auditor", "POST", "/v1/sys/audit/export", `{"node":"n2"}`, 404},
		{"auditor", "POST", "/v1/sys/audit/losses", `{"node":"n2","losses":[{"first":1,"last":2,"hash":"` + strings.Repeat("a", 64) + `"}]}`, 200},
		{"auditor", "POST", "/v1/sys/audit/losses", `{"node":"n2","losses":[]}`, 400},
		{"operator", "POST", "/v1/sys/audit/losses", `{"node":"n2","losses":[]}`, 403},
		{"auditor", "GET", "/v1/sys/audit/heads", "", 200},
		{"auditor", "GET", "/v1/sys/canaries", "", 200},
		{"auditor", "POST", "/v1/sys/canaries", `{"name":"other","subject":"` + newID() + `"}`, 409},
		{"auditor", "DELETE", "/v1/sys/canaries/other", "", 409},
	}
}

// keyCalls returns the operator calls that change the shares and the keys.
func keyCalls(t *testing.T, share string) []operatorCall {
	return []operatorCall{
		{"operator", "POST", "/v1/sys/keys/rekey", `{"custodians":["` + must[*age.X25519Identity](t)(age.GenerateX25519Identity()).Recipient().String() + `"]}`, 200},
		{"auditor", "DELETE", "/v1/sys/keys/rekey", "", 403},
		{"", "POST", "/v1/sys/keys/rekey/shares?order=" + strings.Repeat("0", 64), `{"share":"` + share + `"}`, 409},
		{"operator", "DELETE", "/v1/sys/keys/rekey", "", 200},
		{"", "POST", "/v1/sys/keys/confirm", `{"share":"` + share + `"}`, 200},
		{"auditor", "POST", "/v1/sys/keys/rotate", "", 403},
		{"operator", "POST", "/v1/sys/keys/rotate", "", 200},
		{"operator", "GET", "/v1/sys/keys", "", 200},
	}
}

func exchangeWith(t *testing.T, way http.RoundTripper, token, method, target, body string) *described.Exchange {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), method, "http://node"+target, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	if token != "" {
		req.Header.Set("Authorization", "Bearer "+token)
	}
	if strings.HasSuffix(target, "/revert") || strings.Contains(target, "?piece=") {
		req.Header.Set("Content-Type", "application/octet-stream")
	} else if body != "" {
		req.Header.Set("Content-Type", "application/json")
	}
	resp, err := way.RoundTrip(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	answer, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return &described.Exchange{Method: method, Target: target, Body: body, Header: req.Header,
		Status: resp.StatusCode, AnswerHeader: resp.Header, Answer: string(answer)}
}
