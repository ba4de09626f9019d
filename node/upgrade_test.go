package node_test

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"cloakroom/client"
	"cloakroom/cluster/directory"
	"cloakroom/internal/actions"
	"cloakroom/internal/feature"
	"cloakroom/internal/sysapi"
	"cloakroom/node"
)

// Real programs of older releases meet these nodes in internal/test/hosts.

func (h *testNode) level() uint32 { return h.node.DirectoryView().Settings.Level }

func TestAStartRaisesAnOlderClusterToTheFloorAndAuditsThat(t *testing.T) {
	for _, first := range []int{0, feature.Floor - 1} {
		runBubble(t, fmt.Sprint("founded at ", first), func(t *testing.T) {
			s := newCluster(t, options{disk: "none", level: &first})
			if got := s.level(); got != feature.Floor {
				t.Errorf("got level %d, want %d", got, feature.Floor)
			}
			target := fmt.Sprintf(`"from %d to %d"`, first, feature.Floor)
			if got := strings.Count(s.node.AuditLines(), target); got != 2 {
				t.Errorf("got %d entries with %s, want the intent and the outcome:\n%s", got, target, s.node.AuditLines())
			}
		})
	}
}

func TestALowerLevelChangesNothing(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newCluster(t, options{disk: "continuous", level: new(feature.Floor)})
		for _, level := range []int{directory.Level, feature.Floor, 0} {
			s.must(s.node.Operators().ChangeSetting(t.Context(), "operator", "level", fmt.Sprint(level)))
			if got := s.level(); got != directory.Level {
				t.Errorf("after setting %d: got level %d, want %d", level, got, directory.Level)
			}
		}
	})
}

func TestTheAnswerToALowerLevelHasThePresentLevel(t *testing.T) {
	t.Parallel()
	h := mustStart(t, func(cfg *node.Config) { grantTo(cfg, "operator", actions.Operate) })
	e := exchangeWith(t, h.operatorTransport(), "token-operator", "POST", "/v1/sys/settings/level", `{"value":"7"}`)
	var got sysapi.Setting
	err := json.Unmarshal([]byte(e.Answer), &got)
	if want := (sysapi.Setting{Name: "level", Value: fmt.Sprint(directory.Level)}); err != nil || got != want {
		t.Errorf("got %d, %+v, %v, want %+v", e.Status, got, err, want)
	}
}

// upgradedCluster is at the last release's level. Its nodes' uptime can jump, as after a suspend.
type upgradedCluster struct {
	*testCluster
	skipped uptime
}

func newUpgradedCluster(t *testing.T, nodes int) *upgradedCluster {
	s := new(upgradedCluster)
	s.testCluster = newCluster(t, options{nodes: nodes, disk: "continuous", level: new(directory.Level - 1), config: func(cfg *node.Config) {
		cfg.Uptime = func() time.Duration { return s.skipped.now() + time.Since(bubbleStart) }
	}})
	return s
}

// pass lets the nodes run for that long, and then gives each of them time to count it and to act.
func (s *upgradedCluster) pass(d time.Duration) {
	s.pause(time.Second) // a node that has just become ready begins to count
	s.skipped.advance(d)
	s.pause(2*time.Minute + time.Second)
}

func (s *upgradedCluster) wantHeld(because string) {
	s.t.Helper()
	c := s.clusterHealth()
	if warnings := fmt.Sprint(c.Judge().Warnings); c.Level == directory.Level || !strings.Contains(warnings, because) {
		s.t.Fatalf("got level %d and the warnings %s, want a hold with %q", c.Level, warnings, because)
	}
}

func TestTheLevelRisesOnceEveryMemberHasRunForADay(t *testing.T) {
	if testing.Short() {
		t.Skip("long: three nodes run for ten minutes")
	}
	bubble(t, func(t *testing.T) {
		s := newUpgradedCluster(t, 3)
		s.pass(20 * time.Hour)
		s.wantHeld("less than a day on n1, n2, n3 (up to 4 h left)")

		s.kill("n3")
		s.pass(5 * time.Hour)
		s.wantHeld("n3 does not answer")
		s.start("n3").waitReady()
		s.pass(0)
		s.wantHeld("less than a day on n3 (up to 4 h left)")

		follow(t, s.node, "upgrade any node or backup job that runs an older program", func() { s.pass(4 * time.Hour) })
		raises := 0
		for _, h := range s.nodes {
			if got := h.level(); got != directory.Level {
				t.Errorf("%s: got level %d, want %d", h.cfg.Name, got, directory.Level)
			}
			raises += strings.Count(h.node.AuditLines(), `"raise-level"`)
		}
		if raises != 2 {
			t.Errorf("got %d audit entries of the raise, want the intent and the outcome", raises)
		}
	})
}

func TestABackupJobWithAnOlderProgramHoldsTheLevelForTwoDays(t *testing.T) {
	if testing.Short() {
		t.Skip("long: a node runs for six minutes")
	}
	bubble(t, func(t *testing.T) {
		s := newUpgradedCluster(t, 1)
		s.pass(23 * time.Hour)
		s.node.Upgrader().NoteBackupJob("nightly", directory.Level-1)
		s.pause(time.Second)
		s.powerCut("n1")
		s.node.Upgrader().NoteBackupJob("nightly", directory.Level) // another job with the same token
		s.pass(47 * time.Hour)
		s.wantHeld("a backup job with the token of nightly has called n1 with an older program (up to 1 h left)")
		s.pass(time.Hour)
		if got := s.level(); got != directory.Level {
			t.Errorf("got level %d, want %d", got, directory.Level)
		}
	})
}

func TestOnlyAJobThatDoesNotStateTheNewestLevelCountsAsOld(t *testing.T) {
	t.Parallel()
	h := mustStart(t, func(cfg *node.Config) { grantTo(cfg, "job", actions.Operate) })
	transport := h.operatorTransport()
	job := h.clientWith("token-job", func(cfg *client.Config) { cfg.Transport = transport })
	_, _ = job.CompareBackup(t.Context(), sysapi.SavedBackup{}) // the manifest does not matter
	if got := h.node.Upgrader().State(); !got.JobCalled || got.OldJob != "" {
		t.Errorf("after a call of this program: got %+v", got)
	}
	exchangeWith(t, transport, "token-job", "POST", "/v1/sys/backups/compare", `{"manifest":"","signature":""}`)
	if got := h.node.Upgrader().State(); got.OldJob != "job" {
		t.Errorf("after a call without a level: got %+v", got)
	}
}

// A cluster that has just been raised to the floor has no loader yet. Its directory's leader must not restart a shard
// empty, whichever node that is, and however late the loader comes.
func TestARaisedMemoryOnlyClusterLoadsAllOfItsBackupInAnyOrder(t *testing.T) {
	seeds := 12
	if testing.Short() {
		seeds = 1
	}
	for seed := range seeds {
		runBubble(t, fmt.Sprint("seed ", seed), func(t *testing.T) {
			random := rand.New(rand.NewPCG(uint64(seed), 0))
			s := &memoryCluster{disk: new(backupDisk), testCluster: newCluster(t, options{nodes: 3, shards: 4, disk: "none", level: new(feature.Floor - 1)})}
			s.add(s.testNode, 16)
			s.disk.save(s.testNode)

			names := []string{"n1", "n2", "n3"}
			s.kill(names...)
			s.reconfigure("n1", s.disk.loadAt("n1"))
			s.reconfigure("n1", func(cfg *node.Config) { cfg.DelayLoader(time.Duration(random.IntN(50)) * time.Second) })
			for i, at := range random.Perm(len(names)) {
				h := s.start(names[at])
				if i == 0 {
					s.unseal(h)
				}
				s.pause(time.Duration(random.IntN(3000)) * time.Millisecond)
			}
			for range random.IntN(3) { // the leader changes before anybody has loaded
				s.pause(time.Duration(random.IntN(5000)) * time.Millisecond)
				for _, name := range names {
					if h := s.nodes[name]; h.node.Stage() == node.Starting && h.node.LeadsDirectory() && h.node.DirectoryView().Loader == nil {
						s.kill(name)
						s.pause(2 * time.Second)
						s.start(name)
						break
					}
				}
			}
			s.pause(10 * time.Second)
			s.waitAllReady()
			s.wantPeople(s.testNode, len(s.people))
		})
	}
}
