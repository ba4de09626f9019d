package node_test

import (
	"errors"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"cloakroom"
	"cloakroom/internal/sysapi"
	"cloakroom/node"
)

func TestTrimsAndRestoresAreGapsOnlyForEarlierPeople(t *testing.T) {
	bubble(t, func(t *testing.T) {
		l := newCluster(t, options{disk: "continuous", config: func(cfg *node.Config) {
			cfg.AuditFile = filepath.Join(t.TempDir(), "audit.log")
			cfg.AuditMaxSize = 64 << 10
			cfg.AuditKeep = 1
		}})
		old := l.deposit(ada)
		for range 500 {
			l.callByID("GET", old, "").want(t, 200, "")
		}
		await(t, "the directory knows the trim", func() bool {
			chains := l.node.Trail().Heads().Chains
			return len(chains) == 1 && chains[0].First > 1
		})
		for range 2 {
			l = l.restore(takeBackup(t, l.node, sysapi.BackupOrder{Audit: true})).accept()
			<-time.After(3 * time.Second)
		}
		<-time.After(time.Minute) // the clocks of the earlier machines may differ
		_, err := l.node.Operators().AcceptLoss(t.Context(), "operator", nil, true)
		l.must(err)
		login := l.upsert(201, upsertBody("s", "", "Ada"))
		l.upsert(201, upsertBody("s", "shop", "Ada"))
		var drawn deposited
		l.call("POST", "/v1/subjects", ada).want(t, 201, "").decode(t, &drawn)
		keyed := l.deposit(ada, "Idempotency-Key", "k")
		imported := deposited{ID: newID()}
		l.callSubject("PUT", imported, "", ada, "Idempotency-Key", "import").want(t, 201, "")
		for name, test := range map[string]struct {
			person   deposited
			complete bool
		}{
			"old":                  {old, false},
			"new":                  {drawn, true},
			"with a key":           {keyed, false},
			"login in two domains": {login, true},
			"the caller's id":      {imported, false},
		} {
			got := l.node.Trail().Readers(t.Context(), idOf(t, test.person.ID), time.Time{}, time.Time{})
			if got.Complete != test.complete {
				t.Errorf("%s: got the gaps %v", name, got.Gaps)
			}
		}
		earlier := l.node.Trail().Readers(t.Context(), idOf(t, old.ID), time.Time{}, time.Now().Add(-48*time.Hour))
		if strings.Contains(quoted(earlier.Gaps), "restored from a backup") {
			t.Errorf("two days before the restores: got the gaps %v", earlier.Gaps)
		}
	})
}

func TestAKeyThatCreatesItsPersonAgainKeepsTheGap(t *testing.T) {
	bubble(t, func(t *testing.T) {
		l := newCluster(t, options{disk: "continuous", config: func(cfg *node.Config) {
			cfg.AuditFile = filepath.Join(t.TempDir(), "audit.log")
		}})
		l.deposit(ada)
		saved := takeBackup(t, l.node, sysapi.BackupOrder{Audit: true})
		first := l.deposit(ada, "Idempotency-Key", "k")
		l.callByID("GET", first, "").want(t, 200, "")
		l = l.restore(saved).accept()
		<-time.After(2 * time.Minute) // more than clocks may differ
		_, err := l.node.Operators().AcceptLoss(t.Context(), "operator", nil, true)
		l.must(err)
		if again := l.deposit(ada, "Idempotency-Key", "k"); again.ID != first.ID {
			t.Fatal("the key has given another id")
		}
		if l.node.Trail().Readers(t.Context(), idOf(t, first.ID), time.Time{}, time.Time{}).Complete {
			t.Error("the answer is called complete, but the restore has lost a read")
		}
	})
}

func TestAcceptingLostAuditEntriesNeedsASecondPerson(t *testing.T) {
	bubble(t, func(t *testing.T) {
		l := newCluster(t, options{disk: "continuous", custodians: true})
		losses := sysapi.AuditLosses{Node: "n2", Losses: []sysapi.AuditLoss{{First: 1, Hash: strings.Repeat("a", 64)}}}
		err := l.node.Trail().AcceptLoss(t.Context(), "auditor", losses)
		if !errors.Is(err, cloakroom.ErrApproval) || len(l.node.Trail().Heads().Accepted) > 0 {
			t.Errorf("got %v, want a request for approval", err)
		}
	})
}
