package node_test

import (
	"fmt"
	"io"
	"reflect"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"cloakroom"
	"cloakroom/cluster"
	"cloakroom/cluster/state"
	"cloakroom/internal/sysapi"
	"cloakroom/node"
)

// largeMachine stands for a shard of millions of people: while slow is set, it lists one subject at a time, in four seconds.
type largeMachine struct {
	pausingMachine
	slow *atomic.Bool
}

func (m largeMachine) Living(after cloakroom.RecordToken, limit int, dst []cloakroom.RecordToken) []cloakroom.RecordToken {
	if m.slow.Load() {
		<-time.After(4 * time.Second)
		limit = 1
	}
	return m.Machine.Living(after, limit, dst)
}

func withLargeShards(slow *atomic.Bool) func(*node.Config) {
	return func(cfg *node.Config) {
		cfg.ChangeCluster(func(c *cluster.Config) {
			newMachine := c.Machine
			c.Machine = func(shard cloakroom.ShardID) (cluster.Machine, error) {
				m, err := newMachine(shard)
				if err != nil {
					return nil, err
				}
				inner := reflect.ValueOf(m).FieldByName("Machine").Interface().(*state.Machine)
				return largeMachine{pausingMachine{inner, m.(io.Closer), m, new(nodeDelays)}, slow}, nil
			}
		})
	}
}

func TestACheckForDuplicatesHasNoTimeLimitAndShowsItsProgress(t *testing.T) {
	bubble(t, func(t *testing.T) {
		var slow atomic.Bool
		h := mustStart(t, withLargeShards(&slow))
		for i := range 40 {
			h.deposit(fmt.Sprintf(`{"fields":{"email":"%d@example.org"}}`, i))
		}
		progress := func() *sysapi.Progress {
			var status struct{ Progress *sysapi.Progress }
			h.call("GET", "/v1/sys/status", "").want(t, 200, "").decode(t, &status)
			return status.Progress
		}
		slow.Store(true)
		defer slow.Store(false)
		began, answered := time.Now(), make(chan response)
		go func() { answered <- h.changeField("email", map[string]any{"unique": true}) }()
		var percents []int
		for range 5 {
			<-time.After(30 * time.Second)
			p := progress()
			if p == nil || p.Field != "email" {
				t.Fatalf("after %v: got %+v", time.Since(began), p)
			}
			percents = append(percents, p.Percent)
		}
		if !slices.IsSorted(percents) || percents[0] >= 50 || percents[4] <= 50 {
			t.Errorf("the first check of two shards went through %v percent", percents)
		}
		(<-answered).want(t, 200, "")
		if took, p := time.Since(began), progress(); took < 5*time.Minute || p != nil {
			t.Errorf("the change took %v, and left the progress %+v", took, p)
		}
	})
}
