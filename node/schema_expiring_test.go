package node_test

import (
	"strings"
	"testing"
	"time"

	"cloakroom/cluster/disk"
	"cloakroom/internal/sysapi"
	"cloakroom/node"
)

func TestEveryNodeCountsTheValuesThatExpireSoon(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newCluster(t, options{nodes: 4}) // so that some node lacks a shard
		add := func(member string) deposited { return s.deposit("{" + member + "," + withName("Ada")[1:]) }
		for _, member := range []string{`"ttl":"1s"`, `"ttl":"48h"`, `"ttl":"719h"`, `"ttl":"721h"`, `"provisional":true`} {
			add(member)
		}
		s.setFlags(add(`"ttl":"100h"`), `{"hold":true,"restrictions":{"*":true}}`)
		s.callSubject("DELETE", add(`"ttl":"1h"`), "", "").want(t, 200, "")
		s.deposit(ada)
		<-time.After(5 * time.Second) // on the fake clock
		for name, h := range s.nodes {
			var status struct{ Expiring sysapi.Expiring }
			h.call("GET", "/v1/sys/status", "").want(t, 200, "").decode(t, &status)
			if got := status.Expiring.Fields; len(got) != 1 || got[0].Values != 3 || time.Until(got[0].First).Round(time.Hour) != 48*time.Hour {
				t.Errorf("%s: got %+v, want 3 values, the first in 48 hours", name, status.Expiring)
			}
			if !strings.Contains(h.call("GET", "/metrics", "").body, `cloakroom_expiring_values{field="display_name"} 3`) {
				t.Errorf("%s: the metrics lack the count", name)
			}
		}
	})
}

// A count that had waited for another node used to keep the next one back 500 times as long.
func TestADelayedCountOfExpiringValuesDoesNotPostponeTheNextCount(t *testing.T) {
	bubble(t, func(t *testing.T) {
		machine := &slowMachine{FS: disk.OS()}
		s := newCluster(t, options{nodes: 3, config: func(cfg *node.Config) { cfg.FS = machine }})
		count := func() (values int) {
			for _, f := range s.node.Operators().Monitor.Sample().Expiring {
				values += f
			}
			return values
		}
		<-time.After(time.Until(time.Now().Truncate(5 * time.Second).Add(6800 * time.Millisecond)))
		machine.stutters.Store(true) // for the 400 ms that remain of a stutter
		count()
		<-time.After(time.Second)
		machine.stutters.Store(false)

		s.deposit(`{"ttl":"48h",` + withName("Ada")[1:])
		await(t, "the new value is counted", func() bool { return count() == 1 })
	})
}

// A count takes a third of the processor, and logins wait for the index.
func TestTheSearchIndexIsBuiltBeforeExpiringValuesAreCounted(t *testing.T) {
	bubble(t, func(t *testing.T) {
		release := make(chan struct{})
		h := mustStart(t, withSearch, func(cfg *node.Config) { cfg.DelayIndex(release) })
		counted := func() bool {
			var status struct{ Expiring sysapi.Expiring }
			h.call("GET", "/v1/sys/status", "").want(t, 200, "").decode(t, &status)
			return !status.Expiring.Counted.IsZero()
		}
		for range 3 {
			if counted() {
				t.Fatal("the count has not waited for the index")
			}
		}
		close(release)
		await(t, "the values are counted", counted)
	})
}
