package node_test

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"cloakroom/client"
	"cloakroom/cluster/directory"
	"cloakroom/internal/dates"
	"cloakroom/node"
)

// putFields replaces the schema with fields, each of which gets a purpose and a retention unless it has them.
func (h *testNode) putFields(fields ...string) response {
	h.t.Helper()
	var list []map[string]any
	for _, text := range fields {
		field := map[string]any{"type": "text", "purposes": []string{"display", "contact"}, "max_retention": "10y"}
		if err := json.Unmarshal([]byte("{"+text+"}"), &field); err != nil {
			h.t.Fatal(err)
		}
		list = append(list, field)
	}
	document, _ := json.Marshal(map[string]any{"epoch": h.node.DirectoryView().Schema.Epoch, "fields": list})
	return h.call("PUT", "/v1/schema", string(document))
}

func TestNewFieldsGetTheDefaultsAndStoredFieldsKeepTheirSettings(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t, func(cfg *node.Config) {
			cfg.Schema[0].RetentionFrom = "" // as 0.12.0 has proposed them
			cfg.Schema[1].RetentionFrom = ""
			cfg.Schema[1].Unique = true
		})
		want := map[string]string{
			"display_name": "collection canonical", "email": "collection ", "note": "last_write ",
			"login": "last_write canonical", "code": "collection ", "mobile": "last_write ",
		}
		for _, code := range []string{`,"compare":"none","retention_from":"collection"`, ""} {
			h.putFields(`"name":"display_name","unique":true`, `"name":"email","type":"email","unique":true`, `"name":"note"`,
				`"name":"login","unique":true`, `"name":"code","unique":true`+code, `"name":"mobile","type":"phone","unique":true`).want(t, 200, "")
			for name, want := range want {
				f := h.node.DirectoryView().Schema.Field([]byte(name))
				if got := fmt.Sprint(f.RetentionFrom, " ", f.Compare); got != want {
					t.Errorf("%s has %q, want %q", name, got, want)
				}
			}
		}
		h.callWithRetry("POST", "/v1/subjects", `{"fields":{"login":"admin"}}`).want(t, 201, "")
		h.callWithRetry("POST", "/v1/subjects", `{"fields":{"login":"ad\u200bmin"}}`).want(t, 409, "value-taken")
	})
}

func TestAFirstSchemaGetsTheDefaults(t *testing.T) {
	const document = `{"fields":[{"name":"login","type":"text","unique":true,"purposes":["display"],"max_retention":"1y"}]}`
	fields, err := node.ParseSchema([]byte(document))
	if err != nil || fields[0].RetentionFrom != directory.LastWrite || fields[0].Compare != directory.Canonical {
		t.Errorf("got %+v, %v", fields, err)
	}
	if _, err := node.ParseSchema([]byte(strings.Replace(document, "1y", "6m", 1))); err == nil {
		t.Error("6m is accepted")
	}
}

func TestARetentionInBareMinutesIsRefusedWithItsRemedy(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t)
		for method, path := range map[string]string{"PUT": "/v1/schema", "POST": "/v1/schema/preview"} {
			if got := h.call(method, path, h.schemaWithRetention("6m")).want(t, 422, "schema"); !strings.Contains(got.body, "write 182d for months") {
				t.Errorf("%s says %s", path, got.body)
			}
		}
		h.call("PUT", "/v1/schema", h.schemaWithRetention("6m0s")).want(t, 200, "")
	})
}

func TestALongerRetentionIsCountedAtEveryNodeAndAWriteRenewsTheValues(t *testing.T) {
	for _, from := range []directory.RetentionFrom{directory.LastWrite, directory.Collection} {
		t.Run(string(from), func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				nodes := mustStartCluster(t, 3, func(cfg *node.Config) {
					if len(cfg.Schema) > 0 {
						cfg.Schema[1].MaxRetention = 10 * dates.Day
						cfg.Schema[1].RetentionFrom = from
					}
				})
				h := nodes[0]
				var people []deposited
				for range 6 {
					people = append(people, h.deposit(withEmail("ada@example.org")))
				}
				h.deposit(`{"fields":{"email":"guest@example.org"},"ttl":"5d"}`)
				for _, h := range nodes {
					await(t, "the node counts each value once", func() bool {
						var got client.SchemaPreview
						h.callWithRetry("POST", "/v1/schema/preview", h.schemaWithRetention("1y")).want(t, 200, "").decode(t, &got)
						return len(got.Longer) == 1 && got.Longer[0].Kept == 7 && got.Longer[0].TTL == ""
					})
				}
				h.call("PUT", "/v1/schema", h.schemaWithRetention("1y")).want(t, 200, "")
				for _, h := range nodes {
					awaitSlowly(t, "the status leaves out the value with a ttl", func() bool { return h.outdatedValues() == 6 })
				}
				follow(t, nodes[2].node, "write them again with export and import --update", func() {
					for _, d := range people {
						h.callSubject("PATCH", d, "", withEmail("ada@example.org")).want(t, 200, "")
					}
				})
				for _, d := range people {
					if end := h.reportOn(d).About["email"].Expires; time.Until(end) < 360*dates.Day {
						t.Errorf("a renewed value ends at %v", end)
					}
				}
			})
		})
	}
}

func (h *testNode) outdatedValues() (n int) {
	for _, f := range h.clusterHealth().Expiring.Fields {
		n += f.Outdated
	}
	return n
}

func TestHealthReportsAShorterRetentionUntilItIsUndone(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t)
		h.deposit(withEmail("ada@example.org"))
		h.call("PUT", "/v1/schema", h.schemaWithRetention("10d")).want(t, 200, "")
		h.call("PUT", "/v1/schema", h.schemaWithRetention("20d")).want(t, 200, "")
		follow(t, h.node, "apply the retention with which they were written", func() {
			h.call("PUT", "/v1/schema", h.schemaWithRetention("10y")).want(t, 200, "")
		})
	})
}

func TestAReadNamesTheValuesWhoseRenewalIsDue(t *testing.T) {
	bubble(t, func(t *testing.T) {
		a := startRetentionNode(t)
		d := a.deposit("{" + nameAndEmail + "}")
		var got []string
		note := func() {
			got = append(got, a.callSubject("GET", d, "", "").want(t, 200, "").header.Get("Cloakroom-Renew"))
		}
		a.wall.advance(50 * time.Minute)
		note()
		a.wall.advance(20 * time.Minute)
		note()
		a.callSubject("PATCH", d, "", withName("Ada")).want(t, 200, "")
		note()
		if want := []string{"-", "display_name", "-"}; !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}
