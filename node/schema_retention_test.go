package node_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"cloakroom"
	"cloakroom/client"
	"cloakroom/cluster/directory"
	"cloakroom/internal/actions"
	"cloakroom/node"
)

// retentionNode is a node with one shard whose clocks the test moves. Names and e-mail addresses
// are kept for ten hours, and only the names count from their last write.
type retentionNode struct {
	*testNode
	wall clock
	up   uptime
}

func startRetentionNode(t *testing.T) *retentionNode {
	a := new(retentionNode)
	a.testNode = mustStart(t, func(cfg *node.Config) {
		allowEvents(cfg)
		cfg.Now, cfg.Uptime, cfg.Shards = a.wall.now, a.up.now, 1
		cfg.Schema[0].MaxRetention, cfg.Schema[0].RetentionFrom = 10*time.Hour, directory.LastWrite
		cfg.Schema[1].MaxRetention, cfg.Schema[1].RetentionFrom = 10*time.Hour, directory.Collection
	})
	return a
}

func (a *retentionNode) advance(hours time.Duration) {
	a.wall.advance(hours * time.Hour)
	now := a.wall.now()
	await(a.t, "the shard has the time", func() bool { return a.node.ShardTime(0).After(now.Add(-10 * time.Minute)) })
}

// wipe lets the sweeper's hour of uptime pass.
func (a *retentionNode) wipe() {
	for _, d := range []time.Duration{2 * time.Minute, time.Hour, 0} {
		a.up.advance(d)
		retryCommand(a.t, func() error { return a.node.SweepOnce(a.t.Context()) })
	}
}

func (a *retentionNode) wantFields(d deposited, want string) {
	a.t.Helper()
	fields := a.resolve([]string{d.ID}, `["display_name","email","phone"]`).Subjects[d.ID]
	var got []string
	for _, name := range []string{"display_name", "email", "phone"} {
		if fields[name] != nil {
			got = append(got, name)
		}
	}
	if strings.Join(got, " ") != want {
		a.t.Errorf("the subject has %v, want %q", got, want)
	}
}

// renew logs in until the name has more than five hours left. A login gives up its renewal
// if the machine stalls.
func (a *retentionNode) renew(login string) (d deposited) {
	await(a.t, "a login renews the name", func() bool {
		d = a.post("", 200, login)
		return a.reportOn(d).About["display_name"].Expires.After(a.wall.now().Add(5 * time.Hour))
	})
	return d
}

const nameAndEmail = `"fields":{"display_name":"Ada","email":"ada@example.org"}`

func loginOf(name, rest string) string {
	return fmt.Sprintf(`{"issuer":%q,"subject":%q,%s}`, issuer, name, rest)
}

func TestAWriteRenewsRetentionOnlyForFieldsThatCountFromLastWrite(t *testing.T) {
	bubble(t, func(t *testing.T) {
		a := startRetentionNode(t)
		const body = "{" + nameAndEmail + "}"
		const lasting = `{"fields":{"display_name":"Ada","email":"ada@example.org","national_id":"7"}}`
		put, batch, patched, anew := a.deposit(body), a.deposit(body), a.deposit(lasting), a.deposit(lasting)
		synced, user := a.post("", 201, loginOf("synced", nameAndEmail)), a.post("", 201, loginOf("user", nameAndEmail))
		domain := fmt.Sprintf(`"domain":%q,`, a.node.DirectoryView().Domains[1].Name)
		a.post("", 201, loginOf("twice", nameAndEmail))
		secondary := a.post("", 201, loginOf("twice", domain+nameAndEmail))

		a.advance(6)
		a.call("PUT", "/v1/subjects/"+put.ID, body).want(t, 200, "")
		a.call("PUT", "/v1/subjects/"+secondary.ID, "{"+domain+nameAndEmail+"}").want(t, 200, "")
		a.call("POST", "/v1/subjects/batch", `{"subjects":[`+body+`,{"id":"`+batch.ID+`","ttl":"9h",`+nameAndEmail+`}]}`).want(t, 200, "")
		a.call("PATCH", "/v1/subjects/"+patched.ID, body).want(t, 200, "")
		a.call("PATCH", "/v1/subjects/"+anew.ID, `{"fields":{"email":null}}`).want(t, 200, "")
		a.call("PATCH", "/v1/subjects/"+anew.ID, body).want(t, 200, "")
		a.call("PUT", bySource, loginOf("synced", nameAndEmail)).want(t, 200, "")
		if got := a.renew(loginOf("user", strings.Replace(nameAndEmail, "Ada", "Grace", 1))); got != user {
			t.Error("the login changed the pseudonym or the version")
		}
		all := []deposited{put, secondary, batch, patched, synced, user}
		a.advance(3)
		for _, d := range all {
			a.wantFields(d, "display_name email")
		}
		a.advance(2)
		for _, d := range all {
			a.wantFields(d, "display_name")
		}
		a.wantFields(anew, "display_name email")
		a.wantValues(user, "Ada")
	})
}

func TestAPatchKeepsItsValuesForTheirRetention(t *testing.T) {
	bubble(t, func(t *testing.T) {
		a := startRetentionNode(t)
		patched := func(d deposited, body string) deposited {
			a.callSubject("PATCH", d, "", body).want(t, 200, "")
			return d
		}
		const body, guest = "{" + nameAndEmail + "}", `{"ttl":"7h",` + nameAndEmail + "}"
		people := only(a.deposit(body), a.deposit(body), a.deposit(body), a.deposit(guest), a.deposit(guest), a.deposit(withName("Ada")), a.deposit(guest))
		a.post("", 201, loginOf("twice", nameAndEmail))
		secondary := a.post("", 201, loginOf("twice", fmt.Sprintf(`"domain":%q,`, a.node.DirectoryView().Domains[1].Name)+nameAndEmail))

		a.advance(6)
		renamed, lasting := patched(people[0], withName("Grace")), patched(people[1], `{"fields":{"phone":"+4930123456"}}`)
		shortened := patched(people[2], `{"fields":{"display_name":"Grace"},"ttl":"1h"}`)
		corrected, prolonged := patched(people[3], withEmail("b@example.org")), patched(people[4], `{"fields":{"email":"b@example.org"},"ttl":"3h"}`)
		collected, both := patched(people[5], withEmail("b@example.org")), patched(people[6], body)
		patched(secondary, withName("Grace"))
		a.advance(2)
		a.wantFields(shortened, "email")
		a.wantFields(prolonged, "email")
		a.wantFields(both, "display_name email")
		a.callSubject("GET", corrected, "", "").want(t, 404, "")
		a.advance(4)
		a.wipe()
		a.wantFields(renamed, "display_name")
		a.wantFields(secondary, "display_name")
		a.wantFields(collected, "email")
		a.advance(5)
		for _, d := range only(renamed, secondary, collected, shortened, prolonged) {
			a.callSubject("GET", d, "", "").want(t, 404, "")
		}
		a.wantFields(lasting, "phone")
	})
}

func TestAnExpiryProducesAChangeEventAMetricAndAnAuditEntry(t *testing.T) {
	bubble(t, func(t *testing.T) {
		a := startRetentionNode(t)
		part := a.deposit(`{` + nameAndEmail + `,"ttl":{"email":"2h"}}`)
		whole := a.deposit(`{` + nameAndEmail + `,"ttl":"2h"}`)
		conditional := func(status int) {
			t.Helper()
			if got := a.call("GET", "/v1/subjects/"+part.ID, "", "If-None-Match", `"`+part.Version+`"`).status; got != status {
				t.Errorf("a conditional read gets %d, want %d", got, status)
			}
		}
		conditional(304)
		c := a.clientWith(allToken, func(cfg *client.Config) { cfg.Cache = &client.CacheConfig{MaxAge: time.Hour} })
		id, _ := cloakroom.ParsePseudonym([]byte(whole.ID))
		cached := func() bool {
			got, err := c.Resolve(t.Context(), []cloakroom.Pseudonym{id}, client.Query{Fields: []string{"email"}})
			return err != nil || len(got.Subjects) == 1
		}
		await(t, "the cache answers", func() bool { return cached() && c.CacheStats().Hits > 0 })
		s := subscribe(t, c, "")
		s.waitCaughtUp()

		a.advance(4)
		s.readUntil("a walk has found both", func() bool { return s.changed[part.ID] && s.erased[whole.ID] })
		await(t, "the cache has dropped it", func() bool { return !cached() })
		soon := a.deposit(`{` + nameAndEmail + `,"ttl":{"email":"1s"}}`)
		s.readUntil("an expiry between two walks is told", func() bool { return s.changed[soon.ID] })
		a.wantFields(soon, "display_name")
		conditional(200)

		a.wipe()
		await(t, "it is counted", func() bool {
			page := a.call("GET", "/metrics", "").body
			return strings.Contains(page, "cloakroom_expired_subjects_total 1\n") && strings.Contains(page, "cloakroom_expired_values_total 3\n")
		})
		conditional(200)
		if log := a.node.AuditLines(); !strings.Contains(log, `"expire-subjects"`) || !strings.Contains(log, `"expire-values"`) {
			t.Error("the audit log lacks the expiry")
		}
	})
}

// schemaWithRetention returns the present schema with another maximum for e-mail addresses.
func (h *testNode) schemaWithRetention(max string) string {
	var schema client.Schema
	h.callWithRetry("GET", "/v1/schema", "").want(h.t, 200, "").decode(h.t, &schema)
	schema.Fields[1].MaxRetention = json.RawMessage(`"` + max + `"`)
	text, _ := json.Marshal(schema)
	return string(text)
}

func (h *testNode) previewRetention(max string) (f client.FieldPreview) {
	h.t.Helper()
	var got client.SchemaPreview
	h.callWithRetry("POST", "/v1/schema/preview", h.schemaWithRetention(max)).want(h.t, 200, "").decode(h.t, &got)
	if len(got.Fields) != 1 {
		h.t.Fatalf("the preview has %d fields, want 1", len(got.Fields))
	}
	return got.Fields[0]
}

func TestRetentionThatIsShortenedReachesStoredValues(t *testing.T) {
	bubble(t, func(t *testing.T) {
		a := startRetentionNode(t)
		keep := func(max string) { a.call("PUT", "/v1/schema", a.schemaWithRetention(max)).want(t, 200, "") }
		const email, both = `{"fields":{"email":"ada@example.org"}}`, `{"fields":{"email":"ada@example.org","phone":"+4930123456"}}`
		keep("1000h")
		only, old := a.deposit(email), a.deposit(both)
		keep("5s") // a mistaken setting, and a write before it is corrected
		a.call("PUT", "/v1/subjects/"+old.ID, both).want(t, 200, "")
		keep("1000h")
		a.advance(200)
		young := a.deposit(email)
		a.deposit(`{"fields":{"email":"ada@example.org"},"ttl":"90h"}`)
		for range 2 { // before the change, and while it waits
			if f := a.previewRetention("100h"); f.Stored != 4 || f.Shortened != 3 || f.Hidden != 2 {
				t.Errorf("preview: %+v", f)
			}
			keep("100h")
		}
		a.advance(23)
		a.wipe()
		a.wantFields(only, "email")
		a.wantFields(old, "email phone")
		s := subscribe(t, a.clientWith(allToken, nil), "")
		s.waitCaughtUp()
		a.advance(3)
		a.wantFields(old, "phone")
		s.readUntil("both are told", func() bool { return s.changed[old.ID] && s.erased[only.ID] })
		a.call("GET", "/v1/subjects/"+only.ID, "").want(t, 404, "not-found")
		keep("1000h")
		a.advance(200)
		a.wantFields(old, "phone")
		a.wipe()
		a.wantFields(young, "email")
		await(t, "two subjects with one value each are left", func() bool { return a.node.Records() == 4 })
	})
}

func TestExpiryEventsAndRetentionPreviewsWorkAcrossNodes(t *testing.T) {
	bubble(t, func(t *testing.T) {
		nodes := mustStartCluster(t, 3, allowEvents, withOperators)
		s := subscribe(t, nodes[2].clientWith(allToken, nil), "")
		var d deposited
		await(t, "an expiry is told", func() bool { // a reset may replace the event, so try again
			s.waitCaughtUp()
			resets := s.resets
			d = nodes[0].deposit(`{` + nameAndEmail + `,"ttl":{"display_name":"1s"}}`)
			s.readUntil("the expiry is told", func() bool { return s.changed[d.ID] || s.resets > resets })
			return s.changed[d.ID]
		})
		if nodes[2].resolveLatest([]string{d.ID}, `["display_name"]`).Subjects[d.ID]["display_name"] != nil {
			t.Error("the value is served after its event")
		}
		for _, h := range nodes {
			await(t, "the node counts the value", func() bool { return h.previewRetention("1h").Shortened > 0 })
		}
	})
}

func TestARetentionChangeThatNeedsApprovalIsRefusedWithItsEffects(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t, func(cfg *node.Config) {
			cfg.Approvals, cfg.Shards = true, 1
			cfg.Principals[0].Grant.Actions = []actions.Action{actions.Deposit, actions.SchemaRead, actions.SchemaWrite}
		})
		h.deposit("{" + nameAndEmail + "}")
		for schema, want := range map[string]string{
			h.schemaWithRetention("100h"): "1 expire earlier",
			strings.Replace(h.schemaWithRetention("87600h"), "last_write", "collection", 1): "counts its retention from collection",
			strings.Replace(h.schemaWithRetention("87600h"), "last_write", "birth", 1):      "must be collection or last_write",
		} {
			if got := h.call("PUT", "/v1/schema", schema); got.status == 200 || !strings.Contains(got.body, want) {
				t.Errorf("got %d %s, want a refusal with %q", got.status, got.body, want)
			}
		}
	})
}

func TestAValuePastItsRetentionUnderALegalHoldIsHiddenButNotWiped(t *testing.T) {
	bubble(t, func(t *testing.T) {
		a := startRetentionNode(t)
		d := a.post("", 201, loginOf("held", nameAndEmail))
		a.call("PATCH", "/v1/subjects/"+d.ID+"/flags", `{"hold":true}`).want(t, 200, "")
		a.advance(6)
		a.renew(loginOf("held", nameAndEmail))
		s := subscribe(t, a.clientWith(allToken, nil), "")
		s.waitCaughtUp()
		records := a.node.Records()
		a.advance(6)
		s.readUntil("the expiry is told", func() bool { return s.changed[d.ID] })
		a.wantFields(d, "display_name")
		if a.wipe(); a.node.Records() != records {
			t.Error("a held value was wiped")
		}
	})
}

func TestAHoldThatOnlyTheDirectoryHasKeepsExpiredValuesFromBeingWiped(t *testing.T) {
	bubble(t, func(t *testing.T) {
		a := startRetentionNode(t)
		for _, ttl := range []string{`"2h"`, `{"email":"2h"}`} {
			id := idOf(t, a.deposit(`{`+nameAndEmail+`,"ttl":`+ttl+`}`).ID)
			retryCommand(t, func() error { return a.node.HoldInDirectory(t.Context(), id) })
		}
		records := a.node.Records()
		a.advance(4)
		if a.wipe(); a.node.Records() != records {
			t.Errorf("%d of %d held records are left", a.node.Records(), records)
		}
	})
}

func TestASubjectWhoseLastValueExpiresSurvivesAShortenedRetention(t *testing.T) {
	bubble(t, func(t *testing.T) {
		a := startRetentionNode(t)
		d := a.deposit(`{` + nameAndEmail + `,"ttl":{"display_name":"2h"}}`)
		a.callSubject("PATCH", d, "", `{"fields":{"email":null}}`).want(t, 200, "")
		a.call("PUT", "/v1/schema", a.schemaWithRetention("5h")).want(t, 200, "")
		a.advance(4)
		a.wipe()
		a.callSubject("GET", d, "", "").want(t, 200, "")
	})
}
