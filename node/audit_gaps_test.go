package node_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"cloakroom"
	"cloakroom/client"
	"cloakroom/internal/sysapi"
	"cloakroom/node"
	"cloakroom/node/internal/audittrail"
)

// withShortLog makes a node delete its oldest audit entries after 128 KiB.
func withShortLog(t *testing.T) func(*node.Config) {
	return func(cfg *node.Config) {
		cfg.AuditFile = filepath.Join(t.TempDir(), "audit.log")
		cfg.AuditMaxSize = 64 << 10
		cfg.AuditKeep = 1
	}
}

// trimLog reads a person until the node has deleted the entries that it has now.
func (h *testNode) trimLog(d deposited) {
	for range 500 {
		h.callSubject("GET", d, "", "").want(h.t, 200, "")
	}
	await(h.t, "the directory knows the trim", func() bool {
		chains := h.node.Trail().Heads().Chains
		return len(chains) == 1 && chains[0].First > 1
	})
}

func (h *testNode) gapsOf(d deposited) []sysapi.AuditGap {
	return h.node.Trail().Readers(h.t.Context(), idOf(h.t, d.ID), time.Time{}, time.Time{}).Gaps
}

func drawnHeader(at time.Time, age time.Duration) string {
	return fmt.Sprintf("at=%d, age=%d", at.UnixMilli(), age.Milliseconds())
}

func TestTrimsAndRestoresAreAuditGapsOnlyForPeopleWhoMayPredateThem(t *testing.T) {
	bubble(t, func(t *testing.T) {
		l := newCluster(t, options{disk: "continuous", config: withShortLog(t)})
		old := l.deposit(ada)
		l.trimLog(old)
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
		c := l.clientWith(allToken, nil)
		subject := client.Subject{Fields: client.Fields{"display_name": client.Text("Ada")}}
		one := must[client.Deposited](t)(c.Deposit(t.Context(), subject))
		batch := must[[]client.Deposited](t)(c.DepositBatch(t.Context(), []client.Subject{subject}))
		justNow := drawnHeader(time.Now(), 0)
		chosen := deposited{ID: newID()}
		l.callSubject("PUT", chosen, "", ada, "Cloakroom-Drawn", justNow).want(t, 201, "")
		l.callSubject("PUT", old, "", ada, "Cloakroom-Drawn", justNow).want(t, 200, "")
		form := l.mint(`"write":true,"provisional":false,"fields":["display_name"]`)
		l.browserListener().browserDeposit(form, withName("Ada")).want(t, 201, "")
		for name, test := range map[string]struct {
			person   deposited
			complete bool
		}{
			"old":                  {old, false},
			"new":                  {drawn, true},
			"with a key":           {keyed, false},
			"login in two domains": {login, true},
			"the caller's id":      {imported, false},
			"an id just drawn":     {chosen, true},
			"the Go client":        {deposited{ID: one.ID.String()}, true},
			"its batch":            {deposited{ID: batch[0].ID.String()}, true},
			"a browser's form":     {deposited{ID: form.ID}, true},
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

func TestAPersonRecreatedByAnIdempotencyKeyAfterARestoreHasAnAuditGap(t *testing.T) {
	bubble(t, func(t *testing.T) {
		l := newCluster(t, options{disk: "continuous", config: func(cfg *node.Config) {
			cfg.AuditFile = filepath.Join(t.TempDir(), "audit.log")
		}})
		l.deposit(ada)
		saved := takeBackup(t, l.node, sysapi.BackupOrder{Audit: true})
		began := time.Now()
		retries := map[string]func() string{ // the header Cloakroom-Drawn of the second attempt, by key
			"own-key":     func() string { return "none" },
			"retry":       func() string { return drawnHeader(began, time.Since(began)) },
			"clock-ahead": func() string { return drawnHeader(began.Add(time.Hour), time.Since(began)) },
			"proxy":       func() string { return drawnHeader(began, 0) },
		}
		first := map[string]deposited{}
		for key, header := range retries {
			first[key] = l.deposit(ada, "Idempotency-Key", key, "Cloakroom-Drawn", header())
			l.callByID("GET", first[key], "").want(t, 200, "")
		}
		l = l.restore(saved).accept()
		<-time.After(2 * time.Minute) // more than clocks may differ
		_, err := l.node.Operators().AcceptLoss(t.Context(), "operator", nil, true)
		l.must(err)
		for key, header := range retries {
			if again := l.deposit(ada, "Idempotency-Key", key, "Cloakroom-Drawn", header()); again.ID != first[key].ID {
				t.Fatal("the key has given another id")
			}
			if len(l.gapsOf(first[key])) == 0 {
				t.Errorf("%s: the answer is called complete, but the restore has lost a read", key)
			}
		}
	})
}

func TestALogTrimIsAnAuditGapForAReusedIdempotencyKeyButNotForANewOne(t *testing.T) {
	bubble(t, func(t *testing.T) {
		a := new(retentionNode)
		a.testNode = mustStart(t, withShortLog(t), withShards(1), withClock(&a.wall), func(cfg *node.Config) { cfg.Uptime = a.up.now })
		old := a.deposit(ada, "Idempotency-Key", "old")
		expired := a.deposit(`{"fields":{"display_name":"Ada"},"ttl":"1h"}`, "Idempotency-Key", "expired")
		unwiped := a.deposit(`{"fields":{"display_name":"Ada"},"ttl":"4h"}`)
		a.advance(3)
		a.wipe()
		a.advance(2)
		a.trimLog(old)
		<-time.After(2 * time.Second)
		a.deposit(ada, "Idempotency-Key", "old")
		a.deposit(ada, "Idempotency-Key", "expired")
		a.callSubject("PUT", unwiped, "", ada).want(t, 201, "")
		for name, d := range map[string]deposited{"old": old, "expired": expired, "not yet wiped": unwiped} {
			if len(a.gapsOf(d)) == 0 {
				t.Errorf("%s: the answer is called complete, but it lacks the first deposit", name)
			}
		}
		// By chance, one of them can share the slot of the expired person.
		isComplete := func(key string) bool { return len(a.gapsOf(a.deposit(ada, "Idempotency-Key", key))) == 0 }
		if !isComplete("new") && !isComplete("another") {
			t.Error("a key that was never used keeps the gap")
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

func TestAWalkOfTheLogsKeepsItsFirstError(t *testing.T) {
	bubble(t, func(t *testing.T) {
		l := newCluster(t, options{disk: "continuous", config: withAuditFile(t)})
		l.deposit(ada)
		l.must(os.MkdirAll(audittrail.RemovedDir(l.cfg.AuditFile, "n9"), 0o700))
		failure := errors.New("the disk is full")
		visits := 0
		_, err := l.node.Trail().Walk(t.Context(), func(string, int, int, []byte) error {
			visits++
			if visits == 1 {
				return failure
			}
			return nil
		})
		if !errors.Is(err, failure) || visits != 1 {
			t.Errorf("got %v after %d visits, want the error of the first and only one", err, visits)
		}
	})
}
