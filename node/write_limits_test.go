package node_test

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"cloakroom"
	"cloakroom/internal/sysapi"
	"cloakroom/node"
)

// These tests take the figures in docs/reference/limits.md literally.

// wantLimit checks that a request of the size most succeeds, and that the next size is refused with a text that says why.
func wantLimit(t *testing.T, most int, says string, send func(size int) response) {
	t.Helper()
	got := send(most + 1)
	if got.status/100 != 4 || !strings.Contains(got.body, says) {
		t.Errorf("%d: got %d %.300s, want a refusal that says %q", most+1, got.status, got.body, says)
	}
	if got := send(most); got.status/100 != 2 || strings.Contains(got.body, `"problem"`) {
		t.Errorf("%d: got %d %.300s, want success", most, got.status, got.body)
	}
}

func newIDs(count int) (ids []string) {
	for range count {
		ids = append(ids, newID())
	}
	return ids
}

// numbered returns count texts, each with its number in place of the verb in format.
func numbered(format string, count int) (texts []string) {
	for i := range count {
		texts = append(texts, fmt.Sprintf(format, i))
	}
	return texts
}

func letters(count int) string { return strings.Repeat("x", count) }

func TestResolveAndArrangeSucceedAtTheirLimitsAndAreRefusedAbove(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t, withSearch)
		post := func(path, body string, headers ...string) response {
			return h.callWithRetry("POST", path, body, headers...)
		}
		one := resolveBody(`"display_name"`, newID())
		wantLimit(t, 1000, "1000", func(n int) response { return post("/v1/resolve", resolveBody(`"display_name"`, newIDs(n)...)) })
		wantLimit(t, 128<<10, "131072", func(n int) response { return post("/v1/resolve", one+strings.Repeat(" ", n-len(one))) })
		wantLimit(t, 4000, "4000", func(n int) response {
			entries := append(newIDs(1000), slices.Repeat([]string{"invalid"}, n-1000)...)
			return post("/v1/resolve", `{"partial":true,`+resolveBody(`"display_name"`, entries...)[1:])
		})
		wantLimit(t, 5000, "5000", func(n int) response { return post("/v1/arrange", `{"ids":`+quoted(newIDs(n))+`,`+byName+`}`) })
		wantLimit(t, 256, "256", func(n int) response { return post("/v1/resolve", one, "Cloakroom-Actor", letters(n)) })
	})
}

func TestBatchesSucceedAtTheirLimitsAndAreRefusedAbove(t *testing.T) {
	if testing.Short() {
		t.Skip("bodies of 16 MiB")
	}
	bubble(t, func(t *testing.T) {
		h := mustStart(t)
		wantLimit(t, 10_000, "10000", func(n int) response {
			return h.callWithRetry("POST", "/v1/subjects/batch", `{"subjects":[`+strings.Repeat(withName("A")+",", n-1)+withName("A")+`]}`)
		})
		wantLimit(t, 16<<20, "16777216", func(n int) response {
			batch := `{"subjects":[` + ada + `]}`
			return h.callWithRetry("POST", "/v1/subjects/batch", batch+strings.Repeat(" ", n-len(batch)))
		})
	})
}

func TestSearchesSucceedAtTheirLimitsAndAreRefusedAbove(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t, withSearch)
		h.depositAll(slices.Repeat([]string{withName("Ada")}, 1001))
		h.awaitIndex()
		search := func(members string) response { return h.callWithRetry("POST", "/v1/search", "{"+members+"}") }
		wantLimit(t, 1024, "1024", func(n int) response { return search(contains(letters(n))) })
		wantLimit(t, 1000, "1000", func(n int) response { return search(fmt.Sprintf(`%s,"limit":%d`, contains("ada"), n)) })
		wantLimit(t, 4, "more than 4", func(n int) response {
			fields := []string{"display_name", "email", "phone", "birth_date", "national_id"}
			return search(byName + `,"order_by":` + quoted(fields[:n]))
		})
		for limit, want := range map[string]int{"": 20, `,"limit":1000`: 1000} {
			if got := len(h.search(contains("ada") + limit).IDs); got != want {
				t.Errorf("got %d hits, want %d", got, want)
			}
		}
	})
}

func TestBrowserGrantsWorkAtTheirLimitsAndAreRefusedAbove(t *testing.T) {
	bubble(t, func(t *testing.T) {
		purpose := letters(64)
		h := mustStart(t, func(cfg *node.Config) { cfg.Schema[0].Purposes = append(cfg.Schema[0].Purposes, purpose) })
		mint := func(body string, headers ...string) response {
			return h.callWithRetry("POST", "/v1/browser-grants", body, headers...)
		}
		one := toRead(newID())
		wantLimit(t, 1000, "1000", func(n int) response { return mint(mintBody(toRead(newIDs(n)...))) })
		wantLimit(t, 600, "10m", func(n int) response { return mint(mintBody(fmt.Sprintf(`%s,"ttl":"%ds"`, one, n))) })
		wantLimit(t, 128, "128", func(n int) response {
			origin := "https://" + letters(60) + "." + letters(n-len("https://.")-60)
			return mint(`{"origin":"` + origin + `",` + one + `}`)
		})
		for most, members := range map[int]string{269: one, 265: `"write":true,"provisional":true,"fields":["display_name"]`} {
			wantLimit(t, most, "269", func(n int) response {
				return mint(mintBody(members), "Cloakroom-Purpose", purpose, "Cloakroom-Actor", letters(n-len(purpose)))
			})
		}
		ids := h.depositAll(slices.Repeat([]string{withName("Ada")}, 1000))
		largest := h.mint(toRead(ids...), "Cloakroom-Purpose", purpose, "Cloakroom-Actor", letters(269-len(purpose)))
		var got page
		h.browserListener().browserResolve(largest, ids...).want(t, http.StatusOK, "").decode(t, &got)
		if len(got.Subjects) != len(ids) {
			t.Errorf("the largest grant shows %d people, want %d", len(got.Subjects), len(ids))
		}
	})
}

func TestASchemaWorksAtItsLimitsAndIsRefusedAbove(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t, func(cfg *node.Config) { cfg.Schema = cfg.Schema[:1] }) // with two purposes
		wantLimit(t, 63, "63", func(n int) response {
			purposes := quoted(numbered("p%063d", n-2))
			return h.addFields(`{"name":"a","type":"text","max_retention":"1y","purposes":` + purposes + `}`)
		})
		h.addFields(`{"name":"b","type":"text","max_retention":"1y","purposes":["`+letters(65)+`"]}`).wantText(t, "1 to 64")
		wantLimit(t, 64, "64", func(n int) response {
			return h.addFields(`{"name":"` + letters(n) + `","type":"text",` + fieldRules + `}`)
		})
		wantLimit(t, 64, "64", func(n int) response {
			return h.addFields(numbered(`{"name":"f%063d","type":"text",`+fieldRules+`}`, n-3)...)
		})

		names := append(numbered("f%063d", 61), "display_name", "a", letters(64))
		values := make(map[string]string)
		for _, name := range names {
			values[name] = letters(cloakroom.MaxSubjectBytes / len(names))
		}
		d := h.deposit(`{"fields":` + quoted(values) + `}`)
		if got := len(h.resolve([]string{d.ID}, quoted(names)).Subjects[d.ID]); got != 64 {
			t.Errorf("got %d values, want 64", got)
		}
		lastPurpose := fmt.Sprintf("p%063d", 60)
		if got := len(h.resolve([]string{d.ID}, `["a"]`, "Cloakroom-Purpose", lastPurpose).Subjects[d.ID]); got != 1 {
			t.Errorf("got %d values for the last purpose, want 1", got)
		}
	})
}

func TestSlowValuesWorkAtTheirLimitsAndAreRefusedAbove(t *testing.T) {
	if testing.Short() {
		t.Skip("derives 18 keys")
	}
	bubble(t, func(t *testing.T) {
		h := mustStart(t, func(cfg *node.Config) { cfg.Limits.Read, cfg.Limits.Request = time.Minute, time.Minute })
		field := strings.Replace(slowField, `"passport"`, `"slow%d","max_bytes":32768`, 1)
		wantLimit(t, 16, "16", func(n int) response { return h.addFields(numbered(field, n)...) })
		batch := func(values, bytes int) response {
			subjects := slices.Repeat([]string{`{"fields":{"slow15":"` + letters(bytes) + `"}}`}, values)
			return h.callWithRetry("POST", "/v1/subjects/batch", `{"subjects":[`+strings.Join(subjects, ",")+`]}`)
		}
		wantLimit(t, 16, "16", func(n int) response { return batch(n, 32<<10) })
		var d deposited
		wantLimit(t, 32<<10, "is too long", func(n int) response {
			got := h.callWithRetry("POST", "/v1/subjects", `{"fields":{"slow0":"`+letters(n)+`"}}`)
			got.decode(t, &d)
			return got
		})
		if got := h.resolve([]string{d.ID}, `["slow0"]`).Subjects[d.ID]["slow0"]; got != letters(32<<10) {
			t.Error("the longest slow value has changed")
		}
	})
}

func TestAPersonCanHaveLoginsUpToTheLimitAndNoMore(t *testing.T) {
	if testing.Short() {
		t.Skip("long: it ties 64 logins, one after the other")
	}
	bubble(t, func(t *testing.T) {
		h := mustStart(t, withTwoShops)
		source := func(i int) string { return fmt.Sprintf(`{"issuer":"%0255d","subject":"%01024d"}`, i, i) }
		for i, test := range []struct {
			domains []string
			logins  int
		}{{[]string{""}, 64}, {[]string{"", "shop", "clinic"}, 60}} {
			var person deposited
			for _, domain := range slices.Backward(test.domains) {
				person = h.upsert(http.StatusCreated, upsertBody(fmt.Sprint(i), domain, "Ada"))
			}
			for login := 2; login <= test.logins; login++ {
				h.tie(person, source(100*i+login)).want(t, http.StatusOK, "")
			}
			h.tie(person, source(999)).want(t, 422, "schema").wantText(t, "too many sources and pseudonyms")
			h.callWithRetry("DELETE", "/v1/subjects/"+person.ID, "").want(t, http.StatusOK, "")
		}
	})
}

func TestAClusterWorksWith1024DomainsAndRefusesMore(t *testing.T) {
	if testing.Short() {
		t.Skip("a commit for each domain")
	}
	bubble(t, func(t *testing.T) {
		domains := numbered("d%063d", 1023) // beside the default one
		h := mustStart(t, func(cfg *node.Config) { cfg.Domains = domains })
		const want = "more than 1024 domains"
		if err := h.node.Declare(t.Context(), []string{"one_more"}, nil); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
		first := h.upsert(http.StatusCreated, upsertBody("s", "", "Ada"))
		last := h.upsert(http.StatusCreated, upsertBody("s", domains[len(domains)-1], "Ada"))
		if got := h.resolve([]string{first.ID, last.ID}, `["display_name"]`); len(got.Subjects) != 2 {
			t.Errorf("got %+v, want the person under both pseudonyms", got)
		}
	})
}

func TestGrantsAreAcceptedAtTheirLimitsAndRefusedAbove(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t, withOperators)
		ask := func(g sysapi.Grant) error {
			g.Actions = []string{"deposit", "schedule-erase"}
			g.AllFields = true
			_, err := h.node.Operators().Ask(t.Context(), "access-1", withTokenHash(g, "token-"+g.Name))
			return err
		}
		for _, test := range []struct {
			most  int
			grant func(n int) sysapi.Grant
		}{
			{64, func(n int) sysapi.Grant { return sysapi.Grant{Name: letters(n)} }},
			{64, func(n int) sysapi.Grant { return sysapi.Grant{Name: "issuers", Issuers: numbered("%0255d", n)} }},
			{255, func(n int) sysapi.Grant { return sysapi.Grant{Name: "issuer", Issuers: []string{letters(n)}} }},
			{365, func(n int) sysapi.Grant { return sysapi.Grant{Name: "delay", EraseDelay: fmt.Sprint(n, "d")} }},
		} {
			err := ask(test.grant(test.most + 1))
			if err == nil || !strings.Contains(err.Error(), fmt.Sprint(test.most)) {
				t.Errorf("%d: got %v, want a refusal that names the limit", test.most+1, err)
			}
			if err := ask(test.grant(test.most)); err != nil {
				t.Errorf("%d: %v", test.most, err)
			}
		}
	})
}

func TestAClusterWorksWith64ShardsAnd64ByteNodeNamesAndRefusesMore(t *testing.T) {
	if testing.Short() {
		t.Skip("64 shards on disk")
	}
	bubble(t, func(t *testing.T) {
		s := newCluster(t, options{disk: "continuous", shards: 64, config: withMemory})
		longest := s.join(letters(64), withMemory)
		longest.waitReady()
		ids := s.depositAll(slices.Repeat([]string{withName("Ada")}, 1000))
		if got := len(longest.resolveLatest(ids, `["display_name"]`).Subjects); got != len(ids) {
			t.Errorf("got %d people, want %d", got, len(ids))
		}
		for want, cfg := range map[string]node.Config{
			"want 1 to 64":    with(devConfig(), withShards(65)),
			"want at most 64": s.joinerConfig(letters(65), s.token()),
		} {
			_, err := node.Open(t.Context(), cfg)
			if err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("got %v, want %q", err, want)
			}
		}
	})
}

func withMemory(cfg *node.Config) { cfg.Memory.Limit = 512 << 20 }
