package node_test

import (
	"fmt"
	"strings"
	"testing"

	"cloakroom/cluster/directory"
	"cloakroom/internal/actions"
	"cloakroom/node"
	"cloakroom/node/internal/api"
)

// newerSchema gives the dev schema's display_name other purposes, so that requests that were
// authenticated earlier have an old schema epoch.
const newerSchema = `{"epoch":1,"fields":[{"name":"display_name","type":"text","purposes":["analytics","display"],"max_retention":"8760h"}]}`

// staleBatch deposits 64 people as a caller that was authenticated before the
// schema changed, after some shards, not all, have seen the change.
func staleBatch(t *testing.T, h *testNode, token, purpose string) []api.Deposited {
	t.Helper()
	caller, err := h.node.APICallers().Authenticate([]byte(token), "")
	if err != nil {
		t.Fatal(err)
	}
	h.call("PUT", "/v1/schema", newerSchema).want(t, 200, "")
	for range 6 {
		h.deposit(`{"fields":{"display_name":"Grace Hopper"}}`)
	}
	items := make([]api.Deposit, 64)
	for i := range items {
		items[i].Fields = []api.FieldValue{{Name: []byte("display_name"), Kind: api.String, Value: fmt.Appendf(nil, "Person %d", i)}}
	}
	results := make([]api.Deposited, len(items))
	req := &api.Request{Caller: caller, Purpose: []byte(purpose)}
	if err := h.node.APIRoutes().Writer.DepositBatch(t.Context(), &api.WriteRequest{Request: req}, api.Batch{Items: items}, results); err != nil {
		t.Fatalf("deposit under an old schema: %v", err)
	}
	return results
}

// If some shards refuse a batch for its old schema, the batch is authorized and sent again. Items that
// the other shards stored in the first round must not be stored twice, under pseudonyms that the
// caller never sees.
func TestBatchUnderAnOldSchemaLeavesNoOrphans(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t, withShards(16))
		results := staleBatch(t, h, allToken, "")
		for i := range results {
			if results[i].Err != nil || !results[i].Created {
				t.Fatalf("item %d: %+v", i, results[i])
			}
		}
		if got, want := h.node.Subjects(), 6+len(results); got != want {
			t.Errorf("%d subjects are stored, want %d", got, want)
		}
	})
}

// Purpose numbers change with the schema, so a grant must be checked against the numbers of the same
// schema epoch.
func TestGrantIsRecheckedUnderANewSchema(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t, withShards(16), func(cfg *node.Config) {
			cfg.Principals = append(cfg.Principals, node.Principal{Name: "desk", Token: []byte("desk-token"), Grant: directory.Grant{
				Actions: actions.All(), AllFields: true, AllDomains: true, Form: directory.FormPlain, Purposes: []string{"display"}}})
		})
		staleBatch(t, h, "desk-token", "display")
	})
}

// A batch item whose pseudonym is in use in another domain is refused, with an
// Idempotency-Key as well.
func TestBatchItemOfAForeignDomainIsRefused(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t, func(cfg *node.Config) {
			cfg.Domains = []string{"shop"}
			cfg.Principals = append(cfg.Principals, node.Principal{Name: "shop", Token: []byte("shop-token"), Grant: directory.Grant{
				Actions: actions.All(), AllFields: true, Domains: node.DomainNumbers(1), Form: directory.FormPlain}})
		})
		d := h.deposit(ada)
		var got struct {
			Results []struct {
				Version string
				Problem struct{ Type string }
			}
		}
		h.call("POST", "/v1/subjects/batch", `{"subjects":[{"id":"`+d.ID+`","domain":"shop","fields":{"email":"x@example.org"}},`+
			`{"domain":"shop","fields":{"email":"y@example.org"}}]}`,
			"Authorization", "Bearer shop-token", "Idempotency-Key", "k1").want(t, 200, "").decode(t, &got)
		if r := got.Results[0]; r.Version != "" || r.Problem.Type != "/problems/conflict" {
			t.Errorf("answer: %+v, want a conflict", r)
		}
		if want := `"asked":2,"found":1,"missing":1,"outcome":"ok"`; !strings.Contains(h.node.AuditLines(), want) {
			t.Errorf("no audit entry with %s", want)
		}
	})
}
