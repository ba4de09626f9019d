package node_test

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"cloakroom/cluster/disk"
	"cloakroom/node"
)

// delayedCluster is a cluster whose nodes can receive late, or not at all.
type delayedCluster struct {
	*testCluster
	machines map[*testNode]*slowMachine
}

func newDelayedCluster(t *testing.T, nodes, shards int) delayedCluster {
	byName := map[string]*slowMachine{}
	s := newCluster(t, options{nodes: nodes, shards: shards, config: func(cfg *node.Config) {
		withTwoShops(cfg)
		withSearch(cfg)
		withUniqueEmail(cfg)
		byName[cfg.Name] = &slowMachine{FS: disk.OS()}
		cfg.FS = byName[cfg.Name]
	}})
	c := delayedCluster{s, map[*testNode]*slowMachine{}}
	for name, machine := range byName {
		c.machines[s.nodes[name]] = machine
	}
	return c
}

// roles returns the node that leads the shard of id, and another one.
func (c delayedCluster) roles(id string) (leader, follower *testNode) {
	for _, h := range c.list() {
		if h.node.Leads(h.node.ShardOf(id)) {
			leader = h
		} else {
			follower = h
		}
	}
	return leader, follower
}

// pageOf resolves ids once, and returns how long that took.
func pageOf(h *testNode, ids ...string) (p page, took time.Duration) {
	h.t.Helper()
	began := time.Now()
	a := h.call("POST", "/v1/resolve", resolveBody(`"display_name"`, ids...))
	if a.status != 200 {
		h.t.Errorf("resolve: %d %s", a.status, a.problem())
	}
	a.decode(h.t, &p)
	return p, time.Since(began)
}

func TestNoReadCallsAPersonAbsentRightAfterTheDeposit(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newDelayedCluster(t, 3, 1)
		leader, follower := c.roles(newID())
		c.machines[follower].latency.Store(int64(5 * time.Millisecond))
		reads := map[string]func(id, email string) bool{
			"resolve": func(id, _ string) bool {
				p, _ := pageOf(follower, newID(), id)
				return p.Subjects[id]["display_name"] == "Ada" && len(p.Missing) == 1
			},
			"GET": func(id, _ string) bool { return follower.call("GET", "/v1/subjects/"+id, "").status == 200 },
			"GET under the lease": func(id, _ string) bool {
				return strings.Contains(follower.call("GET", "/v1/subjects/"+id, "", "Cloakroom-Consistency", "lease").body, "Ada")
			},
			"search": func(id, email string) bool {
				return strings.Contains(follower.call("POST", "/v1/search", "{"+hasEmail(email)+`,"fields":["display_name"]}`).body, "Ada")
			},
			"sorted search": func(id, email string) bool {
				return strings.Contains(follower.call("POST", "/v1/search", "{"+hasEmail(email)+`,"order":"ascending"}`).body, id)
			},
		}
		for name, finds := range reads {
			email := newID() + "@example.org"
			id := leader.deposit(`{"fields":{"display_name":"Ada","email":"` + email + `"}}`).ID
			if !finds(id, email) {
				t.Errorf("%s misses a stored person", name)
			}
		}
	})
}

func TestANewSecondaryPseudonymAndANewLoginAreFoundAtALaggingNode(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newDelayedCluster(t, 3, 1)
		leader, follower := c.roles(newID())
		c.machines[follower].latency.Store(int64(5 * time.Millisecond))
		leader.post("", 201, upsertBody("a", "shop", "Ada"))
		id := leader.post("", 201, upsertBody("a", "default", "Ada")).ID
		if p, _ := pageOf(follower, id); p.Subjects[id]["display_name"] != "Ada" {
			t.Errorf("got %+v, want Ada", p)
		}
		leader.post("", 201, upsertBody("b", "shop", "Bob"))
		follower.post("/lookup", 200, `{"issuer":"`+issuer+`","subject":"b","domain":"shop"}`)
	})
}

// The values exceed the limit of a first fetch, so the read starts again.
func TestAConfirmedPageIsAuditedOnce(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newDelayedCluster(t, 3, 1)
		leader, follower := c.roles(newID())
		c.machines[follower].latency.Store(int64(time.Millisecond))
		items := slices.Repeat([]string{withName(strings.Repeat("a", 200))}, 900)
		var batch struct{ Results []deposited }
		leader.call("POST", "/v1/subjects/batch", `{"subjects":[`+strings.Join(items, ",")+`]}`).want(t, 200, "").decode(t, &batch)
		ids := []string{newID()}
		for _, d := range batch.Results {
			ids = append(ids, d.ID)
		}
		if p, _ := pageOf(follower, ids...); len(p.Subjects) != 900 || len(p.Missing) != 1 {
			t.Errorf("%d found, %d missing, %d unavailable", len(p.Subjects), len(p.Missing), len(p.Unavailable))
		}
		await(t, "the page is in the audit log", func() bool { return strings.Contains(follower.node.AuditLines(), `"found":900`) })
		if lines := strings.Count(follower.node.AuditLines(), `"action":"resolve"`); lines != 1 {
			t.Errorf("%d entries, want 1", lines)
		}
	})
}

// Of four nodes, one does not hold a given shard.
func TestEveryNodeResolvesItsOwnEdit(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newDelayedCluster(t, 4, 4)
		var ids []string
		for i := range 12 {
			ids = append(ids, c.deposit(withName(fmt.Sprint("Ada ", i))).ID)
		}
		for k, h := range c.list() {
			c.machines[h].latency.Store(int64(time.Duration(k) * time.Millisecond))
		}
		for k, h := range c.list() {
			name := fmt.Sprint("Edited at ", k)
			for _, id := range ids {
				h.call("PATCH", "/v1/subjects/"+id, withName(name)).want(t, 200, "")
				if p, _ := pageOf(h, ids...); p.Subjects[id]["display_name"] != name {
					t.Errorf("got %v, want %q", p.Subjects[id], name)
				}
			}
		}
	})
}

func TestAHangingLeaderCostsAPageOnlyTheIDsThatWouldBeMissing(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newDelayedCluster(t, 3, 1)
		stored := c.deposit(withName("Ada")).ID
		erased := c.deposit(withName("Bob")).ID
		expired := c.deposit(`{"fields":{"display_name":"Cy"},"ttl":"1s"}`).ID
		restricted := c.deposit(withName("Di"))
		c.setFlags(restricted, `{"restrictions":{"display":true}}`)
		secondary := c.post("", 201, upsertBody("s", "shop", "Ed"))
		ofRestricted := c.post("", 201, upsertBody("s", "default", "Ed"))
		c.setFlags(secondary, `{"restrictions":{"display":true}}`)
		c.call("DELETE", "/v1/subjects/"+erased, "").want(t, 200, "")
		for _, h := range c.list() {
			await(t, "the person has expired", func() bool { return len(h.resolve([]string{expired}, `["display_name"]`).Missing) == 1 })
		}

		leader, follower := c.roles(stored)
		c.machines[leader].deaf.Store(true)
		defer c.machines[leader].deaf.Store(false)
		if p, took := pageOf(follower, stored, erased); len(p.Subjects) != 1 || len(p.Missing) != 1 || took > 10*time.Millisecond {
			t.Errorf("with an erased person: %+v after %v", p, took)
		}
		var times []time.Duration
		for _, id := range []string{newID(), expired, restricted.ID, ofRestricted.ID} {
			p, took := pageOf(follower, stored, erased, id)
			keepsOthers := p.Subjects[stored]["display_name"] == "Ada" && slices.Equal(p.Missing, []string{erased})
			if !keepsOthers || !slices.Equal(p.Unavailable, []string{id}) || took > 100*time.Millisecond {
				t.Errorf("%+v after %v", p, took)
			}
			times = append(times, took)
		}
		if slices.Max(times)-slices.Min(times) > 5*time.Millisecond { // the simulated network has some jitter
			t.Errorf("nobody takes %v, and hidden people %v", times[0], times[1:])
		}
		path := "/v1/subjects/" + stored
		if a := follower.call("GET", path, "", "Cloakroom-Consistency", "lease"); a.status != 200 {
			t.Errorf("a GET under the lease got %d", a.status)
		}
	})
}

func TestPagesOfInventedIDsShareTheirCallsToTheLeader(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newDelayedCluster(t, 3, 1)
		leader, follower := c.roles(newID())
		c.machines[leader].latency.Store(int64(5 * time.Millisecond))
		before := follower.node.Calls("read")
		var pages sync.WaitGroup
		for range 30 {
			pages.Go(func() {
				if p, _ := pageOf(follower, newID(), newID()); len(p.Missing) != 2 {
					t.Errorf("got %+v, want two missing ids", p)
				}
			})
		}
		pages.Wait()
		if calls := follower.node.Calls("read") - before; calls < 1 || calls > 2 {
			t.Errorf("30 pages have made %d calls, want one and the next", calls)
		}
	})
}
