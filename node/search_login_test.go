package node_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"cloakroom"
	"cloakroom/cluster/disk"
	"cloakroom/internal/sysapi"
	"cloakroom/node"
)

// calls counts what a request has asked of other nodes.
type calls struct{ searches, reads int }

// countedSearch requests one page, and counts the calls that the node makes meanwhile.
func (h *testNode) countedSearch(members string, headers ...string) (page hits, made calls) {
	h.t.Helper()
	made = h.countCalls(func() { page = h.search(members, headers...) })
	return page, made
}

// countCalls counts the calls that the node makes while f runs.
func (h *testNode) countCalls(f func()) calls {
	searches, reads := h.node.Calls("search"), h.node.Calls("read")
	f()
	return calls{h.node.Calls("search") - searches, h.node.Calls("read") - reads}
}

// startLoginCluster starts nodes with a unique e-mail address, and waits until the leaders are spread and the indexes are ready.
// The first node that it returns leads shard 0.
func startLoginCluster(t *testing.T, n, shards int, changes ...func(*node.Config)) []*testNode {
	t.Helper()
	nodes := mustStartCluster(t, n, append(changes, withShards(shards), withUniqueEmail)...)
	for _, h := range nodes {
		awaitSlowly(t, "the node leads no more than its share, and has its index", func() bool {
			led, _ := h.node.LedShards()
			return led <= shards/n+1 && h.searchStatus().Search[0].State == "ready"
		})
	}
	waitSettled(t, nodes)
	awaitLeases()
	first := slices.IndexFunc(nodes, func(h *testNode) bool { return h.node.Leads(0) })
	return slices.Concat(nodes[first:], nodes[:first])
}

// awaitLeases lets a lease's length pass on the fake clock. Then every replica has the writes so far.
func awaitLeases() { <-time.After(3 * time.Second) }

func (h *testNode) wantLogin(members string, want ...deposited) calls {
	h.t.Helper()
	var ids []string
	for _, d := range want {
		ids = append(ids, d.ID)
	}
	page, made := h.countedSearch(members, linearizable...)
	slices.Sort(ids)
	slices.Sort(page.IDs)
	if !slices.Equal(page.IDs, ids) || !page.Complete || page.Cursor != "" {
		h.t.Errorf("%s at %s: got %+v, want %v", members, h.node.Name(), page, ids)
	}
	return made
}

func TestALoginAsksOnlyTheLeaderOfItsPerson(t *testing.T) {
	bubble(t, func(t *testing.T) {
		nodes := startLoginCluster(t, 3, 3, withTwoShops)
		d := nodes[0].deposit(ada)
		awaitLeases()
		for _, h := range nodes {
			otherLeaders := h.otherLeaders(nodes)
			audited := strings.Count(h.node.AuditLines(), `"action":"search"`)
			if made := h.wantLogin(hasEmail("Ada@example.org"), d); made.searches > 0 || made.reads > 1 {
				t.Errorf("a login made %+v, want at most one read", made)
			}
			if made := h.wantLogin(hasEmail("nobody@example.org")); made != (calls{searches: otherLeaders}) {
				t.Errorf("a login that finds nobody made %+v, want a search at %d leaders", made, otherLeaders)
			}
			if got := strings.Count(h.node.AuditLines(), `"action":"search"`) - audited; got != 2 {
				t.Errorf("two logins have %d audit entries", got)
			}
			made := h.countCalls(func() { h.call("POST", "/v1/subjects", ada).want(t, 409, "value-taken") })
			if made.searches != 2*otherLeaders || made.reads > 1 {
				t.Errorf("a taken value made %+v, want two rounds at %d leaders, and at most one read of its holder", made, otherLeaders)
			}

			query := hasEmail("ada@example.org") + `,"limit":1,"fields":["display_name"]`
			first := h.search(query, linearizable...)
			if !slices.Equal(first.IDs, []string{d.ID}) || first.Subjects[d.ID] == nil || !first.Complete || first.Cursor == "" {
				t.Fatalf("a full page: got %+v, want the person and a cursor", first)
			}
			h.wantLogin(query + `,"cursor":"` + first.Cursor + `"`)
		}
	})
}

func TestALoginAtAReplicaThatLagsSeesEveryAcknowledgedChange(t *testing.T) {
	if testing.Short() {
		t.Skip("long: starts three nodes on disk")
	}
	bubble(t, func(t *testing.T) {
		withSlowDisk := func(cfg *node.Config) { cfg.FS = &slowMachine{FS: disk.OS()} }
		l := newCluster(t, options{nodes: 3, disk: "continuous", config: withSlowDisk})
		l.changeField("email", map[string]any{"unique": true}).want(t, 200, "")
		owner, heir := l.deposit(ada), l.deposit(withName("Heir"))
		awaitLeases()
		nodes := l.list()
		leader := slices.IndexFunc(nodes, func(h *testNode) bool { return h.node.Leads(0) })
		writer, lagging := nodes[leader], nodes[(leader+1)%3]
		fsync := &lagging.cfg.FS.(*slowMachine).fsync
		fsync.Store(int64(300 * time.Millisecond))
		defer fsync.Store(0)

		writer.callSubject("PUT", owner, "", withEmail("new@example.org")).want(t, 200, "")
		lagging.wantLogin(hasEmail("ada@example.org"))
		lagging.wantLogin(hasEmail("new@example.org"), owner)
		writer.callSubject("PUT", heir, "", withEmail("ada@example.org")).want(t, 200, "")
		lagging.wantLogin(hasEmail("ada@example.org"), heir)
		if stale := lagging.search(hasEmail("ada@example.org")); !slices.Equal(stale.IDs, []string{owner.ID}) {
			t.Errorf("the replica does not lag: under the lease it finds %v", stale.IDs)
		}
	})
}

func TestALoginFindsEveryDuplicate(t *testing.T) {
	if testing.Short() {
		t.Skip("long: starts three nodes")
	}
	bubble(t, func(t *testing.T) {
		nodes := startLoginCluster(t, 3, 3)
		h := nodes[0]
		byShard := map[cloakroom.ShardID][]deposited{}
		for len(byShard[0]) < 3 || len(byShard[2]) < 1 {
			d := h.deposit(withName("Twin"))
			shard := h.node.ShardOf(d.ID)
			byShard[shard] = append(byShard[shard], d)
		}
		twins := map[string][]deposited{
			"one-shard@example.org":  byShard[0][:2],
			"two-shards@example.org": {byShard[0][2], byShard[2][0]},
		}
		email := h.node.DirectoryView().Schema.Fields[1].Number
		for address, people := range twins {
			for _, d := range people {
				if err := h.node.StoreUnchecked(t.Context(), d.ID, email, address); err != nil {
					t.Fatal(err)
				}
			}
		}
		awaitLeases()
		for address, people := range twins {
			for _, h := range nodes {
				h.wantLogin(hasEmail(address), people...)
				h.wantFound(hasEmail(address)+`,"limit":1`, people, linearizable...)
			}
		}
	})
}

func TestALoginMakesTheSamePeerCallsForHiddenAndUnknownPeople(t *testing.T) {
	if testing.Short() {
		t.Skip("long: starts four nodes")
	}
	bubble(t, func(t *testing.T) {
		var c clock
		nodes := startLoginCluster(t, 4, 4, withTwoShops, withClock(&c))
		h := nodes[0]
		person := func(name, domain, more string) deposited {
			return h.deposit(`{"domain":"` + domain + `",` + more + withEmail(name + "@example.org")[1:])
		}
		h.setFlags(person("restricted", "shop", ""), `{"restrictions":{"*":true}}`)
		h.callSubject("DELETE", person("erased", "shop", ""), "", "").want(t, 200, "")
		h.scheduleErasure(person("scheduled", "shop", ""))
		person("foreign", "clinic", "")
		h.setFlags(person("expired", "shop", `"ttl":"1h",`), `{"hold":true}`) // the hold keeps the sweeper away
		person("provisional", "shop", `"provisional":"1h",`)
		canary := person("canary", "shop", "")
		h.addCanary(canary.ID, sysapi.Canary{Name: "ward-7"})
		objector := person("objector", "shop", "")
		h.setFlags(objector, `{"restrictions":{"support":true}}`)
		h.upsert(201, sourceWithEmail("both", "clinic", "both@example.org"))
		secondary := h.upsert(201, sourceWithEmail("both", "shop", "both@example.org"))
		c.advance(2 * time.Hour)
		awaitLeases()

		inShop := func(name string) string { return hasEmail(name+"@example.org") + `,"domain":"shop"` }
		for _, h := range nodes {
			for _, limit := range []string{`,"limit":1`, `,"limit":2`} {
				nobody := h.wantLogin(inShop("nobody") + limit)
				for _, name := range []string{"restricted", "erased", "scheduled", "foreign", "expired", "provisional", "objector"} {
					if made := h.wantLogin(inShop(name) + limit); made != nobody {
						t.Errorf("%s%s: made %+v, want %+v as for nobody", name, limit, made, nobody)
					}
				}
			}
			nobody := h.wantLogin(inShop("nobody"))
			if made := h.wantLogin(inShop("canary")); made.searches != nobody.searches {
				t.Errorf("a canary: made %+v, want the searches of %+v", made, nobody)
			}
			if made := h.wantLogin(inShop("both"), secondary); made.searches > 1 {
				t.Errorf("a secondary pseudonym: made %+v, want at most the search under the lease", made)
			}
			if made := h.wantLogin(inShop("objector")+`,"purpose":"contact"`, objector); made.searches > 1 {
				t.Errorf("another purpose: made %+v, want at most the search under the lease", made)
			}
			await(t, "the canary is reported", func() bool { return strings.Contains(h.node.AuditLines(), "ward-7") })
		}
	})
}

func TestASearchUnderTheLeaseMakesAsManyPeerCallsAsAResolve(t *testing.T) {
	if testing.Short() {
		t.Skip("long: six nodes spread twelve shards")
	}
	bubble(t, func(t *testing.T) {
		nodes := startLoginCluster(t, 6, 12)
		ids := nodes[0].depositAll(slices.Repeat([]string{withName("Ada")}, 200))
		d := nodes[0].deposit(ada)
		awaitLeases()
		for _, h := range nodes {
			before := h.node.Calls("read")
			h.resolve(ids, `["display_name"]`)
			ofPage := h.node.Calls("read") - before
			if page, made := h.countedSearch(hasEmail("ada@example.org")); len(page.IDs) != 1 || made.searches != ofPage {
				t.Errorf("%s: a search made %+v and got %+v, and a page made %d calls", h.node.Name(), made, page, ofPage)
			}
			if made := h.wantLogin(hasEmail("ada@example.org"), d); made.searches != ofPage || made.reads > 1 {
				t.Errorf("%s: a login made %+v, and a page %d calls", h.node.Name(), made, ofPage)
			}
		}
	})
}

func TestAnExactSearchWaitsForAHungNodeForOnlyOneAttempt(t *testing.T) {
	if testing.Short() {
		t.Skip("long: three nodes hang in turn")
	}
	bubble(t, func(t *testing.T) {
		machines := map[string]*slowMachine{}
		nodes := mustStartCluster(t, 4, withShards(1), withUniqueEmail, func(cfg *node.Config) {
			machines[cfg.Name] = &slowMachine{FS: disk.OS()}
			cfg.FS = machines[cfg.Name]
		})
		d := nodes[0].deposit(ada)
		view := nodes[0].node.DirectoryView()
		outsider := nodes[slices.IndexFunc(nodes, func(h *testNode) bool { return !view.Lists(1, h.node.Name()) })]
		var longest time.Duration
		for _, r := range view.Shards[0].Replicas {
			<-time.After(6 * time.Second) // for the leases, and until the last one is heard again
			machines[r.Node].latency.Store(int64(2 * time.Second))
			began := time.Now()
			outsider.wantFound(hasEmail("ada@example.org"), only(d))
			longest = max(longest, time.Since(began))
			machines[r.Node].latency.Store(0)
		}
		if longest < 300*time.Millisecond || longest > 500*time.Millisecond {
			t.Errorf("the longest search took %v, want one attempt of 400 ms", longest)
		}
	})
}

func TestANodeWithoutMemoryForItsIndexAsksOthersAtOnce(t *testing.T) {
	if testing.Short() {
		t.Skip("long: fills the memory of a node")
	}
	bubble(t, func(t *testing.T) {
		nodes := startLoginCluster(t, 3, 3)
		h := nodes[0]
		d := h.deposit(ada)
		awaitLeases()
		ballast := h.node.Arena().NewSlab("test")
		defer ballast.Close()
		for h.node.HasFreeMemory() {
			must[[]byte](t)(ballast.AllocPages(64 << 10))
		}
		h.changeField("email", map[string]any{"compare": "canonical"}).want(t, 200, "")
		await(t, "only one node lacks the index", func() bool {
			var states []string
			for _, h := range nodes {
				states = append(states, h.searchStatus().Search[0].State)
			}
			return slices.Equal(states, []string{"no-memory", "ready", "ready"})
		})
		began := time.Now()
		page, made := h.countedSearch(hasEmail("ada@example.org"))
		h.wantLogin(hasEmail("ada@example.org"), d) // although the node leads a shard
		if !slices.Equal(page.IDs, []string{d.ID}) || !page.Complete || made.searches > 2 || time.Since(began) > 10*time.Millisecond {
			t.Errorf("got %+v after %v and %+v", page, time.Since(began), made)
		}
	})
}

func TestALoginNeedsOnlyTheLeaderOfItsPerson(t *testing.T) {
	if testing.Short() {
		t.Skip("long: waits for an election")
	}
	bubble(t, func(t *testing.T) {
		nodes := startLoginCluster(t, 3, 3)
		h, dead := nodes[1], nodes[0]
		people := map[bool]deposited{} // by whether the dead node led their shard
		addresses := map[bool]string{}
		for i := 0; len(people) < 2; i++ {
			address := fmt.Sprint("person", i, "@example.org")
			d := h.deposit(withEmail(address))
			led := dead.node.Leads(h.node.ShardOf(d.ID))
			people[led] = d
			addresses[led] = address
		}
		awaitLeases()
		dead.crash()
		began := time.Now()
		if h.wantLogin(hasEmail(addresses[false]), people[false]); time.Since(began) > 10*time.Millisecond {
			t.Errorf("the login waited %v for the election of another shard", time.Since(began))
		}
		h.wantLogin(hasEmail(addresses[true]), people[true])
	})
}

func TestALoginSearchesReadReplicas(t *testing.T) {
	if testing.Short() {
		t.Skip("long: five nodes get their read replicas")
	}
	bubble(t, func(t *testing.T) {
		nodes := startLoginCluster(t, 5, 5)
		d := nodes[0].deposit(ada)
		retryCommand(t, func() error {
			return nodes[0].node.Operators().ChangeSetting(t.Context(), "operator", "cluster.read_replicas", "true")
		})
		await(t, "every node searches all shards itself", func() bool {
			local := true
			for _, h := range nodes {
				began := time.Now()
				made := h.wantLogin(hasEmail("ada@example.org"), d)
				if took := time.Since(began); took > 10*time.Millisecond {
					t.Errorf("a login took %v while the read replicas were built", took)
				}
				local = local && made.searches == 0 && made.reads <= 1
			}
			return local
		})
		nodes[0].callSubject("DELETE", d, "", "").want(t, 200, "")
		for _, h := range nodes {
			if page := h.search(hasEmail("ada@example.org")); len(page.IDs) > 0 || !page.Complete {
				t.Errorf("after the erasure, %s finds %+v", h.node.Name(), page)
			}
		}
	})
}
