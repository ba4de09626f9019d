package node_test

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"cloakroom/cluster/directory"
	"cloakroom/internal/actions"
	"cloakroom/node"
)

func ifMatch(version string) []string { return []string{"If-Match", `"` + version + `"`} }

// versionsOf returns the version that each kind of read shows for a pseudonym.
func (h *testNode) versionsOf(d deposited, domain string) []string {
	h.t.Helper()
	var got deposited
	read := h.callSubject("GET", d, "", "").want(h.t, 200, "")
	read.decode(h.t, &got)
	return []string{got.Version, strings.Trim(read.header.Get("Etag"), `"`), h.reportOn(d).Version,
		h.post("", 200, upsertBody("s", domain, "Ada")).Version,
		h.post("/lookup", 200, `{"issuer":"`+issuer+`","subject":"s","domain":"`+domain+`"}`).Version,
	}
}

func TestDomainsCannotBeJoinedOnVersions(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t, withTwoShops)
		domains := []string{"shop", "default", "clinic"} // the first pseudonym is not the default domain's
		people := map[string]deposited{}
		for _, domain := range domains {
			people[domain] = h.post("", 201, upsertBody("s", domain, "Ada"))
		}
		seen := map[string]string{}
		note := func(domain, version string) {
			t.Helper()
			if other, there := seen[version]; version == "" || there && other != domain {
				t.Errorf("%s and %s are both told the version %q", domain, other, version)
			}
			seen[version] = domain
		}
		for _, domain := range domains {
			versions := h.versionsOf(people[domain], domain)
			for i, version := range versions {
				if note(domain, version); version != versions[0] {
					t.Errorf("%s: read %d shows another version than a GET", domain, i)
				}
			}
			var tied deposited
			h.tie(people[domain], sourceMember(issuer, "s")).want(t, 200, "").decode(t, &tied)
			note(domain, tied.Version)
		}
		for _, domain := range domains {
			var signed struct{ Receipt deposited }
			h.callSubject("DELETE", people[domain], "", "").want(t, 200, "").decode(t, &signed)
			note(domain, signed.Receipt.Version)
		}
	})
}

func TestConditionalRequestsMatchOnlyTheVersionOfTheirOwnDomain(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t, withTwoShops)
		first := h.post("", 201, upsertBody("s", "", "Ada"))
		shop := h.post("", 201, upsertBody("s", "shop", "Ada"))
		path, body := "/v1/subjects/"+shop.ID, `{"domain":"shop",`+ada[1:]
		for _, call := range [][3]string{
			{"PUT", path, body}, {"PATCH", path, ada}, {"PUT", bySource, upsertBody("s", "shop", "Ada")},
			{"PUT", path + "/source", sourceMember("second", "s")}, {"DELETE", path + "/fields?fields=email", ""}, {"DELETE", path + "?block_source=true", ""},
		} {
			own, foreign := h.versionsOf(shop, "shop")[0], h.versionsOf(first, "default")[0]
			h.call("GET", path+"?fields=display_name", "", "If-None-Match", `"`+own+`"`).want(t, 304, "")
			h.call("GET", path+"?fields=display_name", "", "If-None-Match", `"`+foreign+`"`).want(t, 200, "")
			h.callWithRetry(call[0], call[1], call[2], ifMatch(foreign)...).want(t, 412, "version")
			headers := append(ifMatch(own), "Idempotency-Key", newKey())
			done := h.callWithRetry(call[0], call[1], call[2], headers...).want(t, 200, "").body
			if call[0] != "DELETE" && h.callWithRetry(call[0], call[1], call[2], headers...).want(t, 200, "").body != done {
				t.Errorf("%s %s: a retry gets another answer", call[0], call[1])
			}
		}
	})
}

func TestSingleDomainReportShowsDaysInsteadOfTimes(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t, func(cfg *node.Config) {
			withTwoShops(cfg)
			cfg.Principals = append(cfg.Principals, node.Principal{Name: "officer", Token: []byte("token-officer"), Grant: directory.Grant{
				Actions: []actions.Action{actions.Rights, actions.Read}, AllFields: true, Domains: node.DomainNumbers(1), Form: directory.FormPlain}})
		})
		d := h.post("", 201, strings.Replace(upsertBody("s", "shop", "Ada"), `"fields"`, `"ttl":"100h","fields"`, 1))
		h.callSubject("GET", d, "", "").want(t, 200, "")
		h.setFlags(d, `{"hold":true,"objections":{"display":true}}`)
		officer := []string{"Authorization", "Bearer token-officer"}
		r := h.reportOn(d, officer...)
		flags := r.Flags
		if err := json.Unmarshal([]byte(h.callSubject("GET", d, "/flags", "", officer...).body), &flags); err != nil {
			t.Fatal(err)
		}
		for i, at := range []time.Time{r.About["display_name"].Expires, r.Flags.HoldSince, r.SeenBy[0].First, flags.HoldSince, flags.Objections["display"]} {
			if at.IsZero() || !at.Equal(at.Truncate(24*time.Hour)) {
				t.Errorf("time %d is %v, want a day", i, at)
			}
		}
	})
}
