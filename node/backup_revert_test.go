package node_test

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"cloakroom"
	"cloakroom/internal/sysapi"
	"cloakroom/node"
)

// revertCluster is a cluster with unique addresses, in which the principal delayed does damage after a backup.
type revertCluster struct {
	*testCluster
	backup saved
	order  sysapi.RevertOrder
}

func startRevertCluster(t *testing.T, nodes int, changes ...func(*node.Config)) *revertCluster {
	return startRevertClusterAt(t, nil, nodes, changes...)
}

// startRevertClusterAt is [startRevertCluster] at a cluster level. nil is the newest.
func startRevertClusterAt(t *testing.T, level *int, nodes int, changes ...func(*node.Config)) *revertCluster {
	b := &revertCluster{testCluster: newCluster(t, options{nodes: nodes, shards: 2, disk: "continuous", level: level,
		config: func(cfg *node.Config) { *cfg = with(*cfg, append(changes, withAuditFile(t))...) }})}
	b.must(b.node.Declare(t.Context(), nil, with(node.Config{}, withDelayed(time.Second)).Principals))
	b.changeField("email", map[string]any{"search": "exact", "unique": true}).want(t, 200, "")
	await(t, "the unique field takes values", func() bool { return b.call("POST", "/v1/subjects", ada).status == 201 })
	return b
}

func (b *revertCluster) person(name string) deposited {
	return b.deposit(`{"fields":{"display_name":"` + name + `","email":"` + name + `@example.org"}}`)
}

// tick separates two events in time, and returns a moment between them.
func (b *revertCluster) tick() time.Time {
	<-time.After(2 * time.Millisecond)
	defer func() { <-time.After(2 * time.Millisecond) }()
	return b.node.LatestNow()
}

func (b *revertCluster) save() {
	b.tick()
	b.backup = takeBackup(b.t, b.node, full)
	b.tick()
}

func (b *revertCluster) patch(d deposited, body string) {
	b.t.Helper()
	b.callSubject("PATCH", d, "", body, asDelayed...).want(b.t, 200, "")
}

// damage runs do, and lists what the principal has changed meanwhile.
func (b *revertCluster) damage(principal string, do func()) {
	from := b.tick()
	do()
	found := b.node.Trail().Changed(b.t.Context(), sysapi.SeenQuery{Principal: principal, From: from, To: b.tick()}, nil)
	if !found.Complete {
		b.t.Errorf("the list has gaps: %v", found.Gaps)
	}
	for _, p := range found.People {
		b.order.People = append(b.order.People, sysapi.Damage{ID: p.ID, Actions: p.Actions, Fields: p.Fields, Principal: principal, First: p.First, Last: p.Last})
	}
}

func (b *revertCluster) revert(file []byte) (sysapi.Reverted, error) {
	b.tick()
	return b.node.Revert(b.t.Context(), "operator", io.MultiReader(strings.NewReader(quoted(b.order)+"\n"), bytes.NewReader(file)))
}

// wantResults reverts. want has the reverted fields and the reasons of everybody who has any.
func (b *revertCluster) wantResults(want map[deposited]string) {
	b.t.Helper()
	done, err := b.revert(b.backup.data)
	b.must(err)
	got := map[string]string{}
	for _, p := range done.People {
		words := slices.Concat(p.Fields, slices.Sorted(maps.Keys(p.Skipped)))
		if p.Cancelled {
			words = append(words, "cancelled")
		}
		if len(words) > 0 {
			got[p.ID] = strings.Join(words, " ")
		}
	}
	for d, result := range want {
		if got[d.ID] != result {
			b.t.Errorf("got %q, want %q", got[d.ID], result)
		}
		delete(got, d.ID)
	}
	if len(got) > 0 {
		b.t.Errorf("further results: %v", got)
	}
}

func (b *revertCluster) wantValues(want map[deposited]string) {
	b.t.Helper()
	for d, values := range want {
		fields := b.resolveLatest([]string{d.ID}, `["display_name","email"]`).Subjects[d.ID]
		if got := strings.TrimSuffix(fmt.Sprintf("%v %v", fields["display_name"], fields["email"]), "@example.org"); got != values {
			b.t.Errorf("got %q, want %q", got, values)
		}
	}
}

func (b *revertCluster) wantRefusal(file []byte, text string) {
	b.t.Helper()
	if _, err := b.revert(file); err == nil || !strings.Contains(err.Error(), text) {
		b.t.Errorf("got %v, want an error with %q", err, text)
	}
}

const undefined = `{"fields":{"display_name":"undefined","email":null}}`

func TestARevertUndoesOnlyTheDamage(t *testing.T) {
	bubble(t, func(t *testing.T) {
		b := startRevertCluster(t, 1)
		b.addFields(slowField, sealedField).want(t, 200, "")
		plain, before, since, erased, field, held := b.person("p"), b.person("b"), b.person("s"), b.person("e"), b.person("f"), b.person("h")
		x, y, taken, refused, slow := b.person("x"), b.person("y"), b.person("t"), b.person("r"), b.deposit(withPassport)
		login, shop := b.upsert(201, upsertBody("s1", "", "l")), b.upsert(201, upsertBody("s1", "shop", "l"))
		login2, shop2 := b.upsert(201, upsertBody("s2", "", "m")), b.upsert(201, upsertBody("s2", "shop", "m"))
		b.patch(slow, `{"fields":{"phone":"+4930123456","diagnosis":"`+sealedValue+`"}}`)
		restricted := b.person("q")
		b.save()
		b.patch(before, withName("edited"))
		var newer deposited
		b.damage("delayed", func() {
			for _, d := range only(plain, before, since, erased, field, held, x, taken, login2, restricted) {
				b.patch(d, undefined)
			}
			b.patch(y, withEmail("x@example.org"))
			b.patch(x, withEmail("y@example.org"))
			b.upsert(200, upsertBody("s1", "shop", "undefined"), asDelayed...)
			b.call("POST", "/v1/subjects/batch", `{"subjects":[{"id":"`+slow.ID+`","fields":{"email":"added@example.org"}}]}`, asDelayed...).want(t, 200, "")
			b.callSubject("PATCH", refused, "", undefined, slices.Concat(asDelayed, wrongVersion)...).want(t, 412, "version")
			newer = b.deposit(withName("n"), asDelayed...)
			b.patch(newer, withName("n"))
			b.patch(b.deposit(signUp("draft@example.org"), asDelayed...), undefined) // neither this nor a sign-up is listed
			b.deposit(withName("o"), asDelayed...)
		})
		b.post("", 200, upsertBody("s1", "", "l")) // a login that stores nothing is no later change
		if len(b.order.People) != 14 {
			t.Errorf("the list has %d people, want 14", len(b.order.People))
		}
		b.patch(since, withName("edited"))
		b.patch(shop2, withName("edited"))
		b.callSubject("DELETE", erased, "", "").want(t, 200, "")
		b.callSubject("DELETE", field, "/fields?fields=email", "").want(t, 200, "")
		b.setFlags(held, `{"hold":true}`)
		b.setFlags(restricted, `{"restrictions":{"*":true}}`)
		b.person("t")
		b.changeField("phone", map[string]any{"retired": true}).want(t, 200, "")

		broken := bytes.Clone(b.backup.data)
		broken[len(broken)-6000]++
		b.wantRefusal(broken, "damaged")
		b.wantRefusal(broken[:len(broken)/2], "cut short")
		b.wantRefusal(takeBackup(t, b.node, directoryOnly).data, "only the directory")
		b.wantRefusal(takeBackup(t, b.node, full).data, "newer than")
		b.wantRefusal(takeBackup(t, newCluster(t, options{disk: "none"}).node, full).data, "another cluster")

		rotate(t, b.node)
		await(t, "the records have the new key", func() bool { return b.node.RecordsBelow(2) == 0 })
		b.must(b.node.AbandonReservation(t.Context(), plain.ID, "p@example.org"))
		events := subscribe(t, b.clientWith(allToken, nil), "")
		events.waitCaughtUp()
		for _, b.order.DryRun = range []bool{true, false} {
			ofTaken := "display_name value-taken"
			if b.order.DryRun {
				ofTaken = "display_name email"
			}
			b.wantResults(map[deposited]string{plain: "display_name email", before: "email changed-before", since: "email changed-since",
				erased: "erased", field: "display_name erased", held: "held", x: "display_name email", y: "email", taken: ofTaken,
				slow: "display_name email phone passport diagnosis", restricted: "display_name email", shop: "display_name", login2: "changed-since", newer: "not-in-backup"})
		}
		b.wantValues(map[deposited]string{plain: "p p", before: "undefined b", since: "edited s", x: "x x", y: "y y", taken: "t <nil>",
			slow: "Ada Lovelace <nil>", login: "l <nil>", login2: "edited <nil>", newer: "n <nil>"})
		events.readUntil("caches hear of both pseudonyms", func() bool { return events.changed[login.ID] && events.changed[shop.ID] })
		events.stop()
		b.wantFound(hasEmail("x@example.org"), only(x))
		b.wantFound(hasEmail("added@example.org"), nil)
		b.callSubject("GET", slow, "?fields=passport", "").wantText(t, passport)
		b.callSubject("GET", slow, "?fields=diagnosis", "").wantText(t, sealedValue)
		b.wantServed(false, restricted, "display")
		b.setFlags(restricted, `{"restrictions":{"*":false}}`)
		b.wantValues(map[deposited]string{restricted: "q q"})
		if !slices.ContainsFunc(b.historyOf(login), func(e sysapi.HistoryEntry) bool { return e.Action == "revert" && e.Outcome == "ok" }) {
			t.Error("the revert is not on the person's record")
		}
		b.order.Overwrite = true
		b.wantResults(map[deposited]string{before: "display_name", since: "display_name", login2: "display_name",
			erased: "erased", field: "erased", held: "held", taken: "value-taken", newer: "not-in-backup"})
		b.wantValues(map[deposited]string{before: "b b", erased: "<nil> <nil>", field: "f <nil>"})

		awaitSlowly(t, "the old key is retired", func() bool { takeBackup(t, b.node, full); return hasOnlyEpoch(b.node, 2) })
		b.wantRefusal(b.backup.data, "retired")
	})
}

func TestARevertUndoesAShortTTL(t *testing.T) {
	bubble(t, func(t *testing.T) {
		a := new(retentionNode)
		b := startRevertCluster(t, 1, func(cfg *node.Config) { cfg.Now, cfg.Uptime = a.wall.now, a.up.now })
		a.testNode = b.testNode
		ttl := func(d, body string) string { return `{"ttl":"` + d + `",` + body[1:] }
		expired, wiped := b.person("e"), b.upsert(201, upsertBody("s", "", "w"))
		brief, over := b.deposit(ttl("8h", withName("b"))), b.deposit(ttl("2h", withName("o")))
		b.save()
		b.damage("dev", func() {
			b.callSubject("PUT", expired, "", ttl("5h", withEmail("e@example.org"))).want(t, 200, "")
			for _, d := range only(wiped, brief, over) {
				b.callSubject("PUT", d, "", ttl("1h", withName("undefined"))).want(t, 200, "")
			}
		})
		advance := func() {
			a.advance(3)
			await(t, "the other shard has the time", func() bool { return a.wall.now().Sub(a.node.ShardTime(1)) < time.Minute })
		}
		advance()
		a.wipe()
		advance()
		b.wantResults(map[deposited]string{expired: "display_name email", wiped: "display_name", brief: "display_name", over: "expired"})
		b.wantValues(map[deposited]string{brief: "b <nil>"})
		advance()
		b.wantValues(map[deposited]string{expired: "e e", wiped: "w <nil>", brief: "<nil> <nil>"})
		if b.upsert(200, upsertBody("s", "", "w")).ID != wiped.ID {
			t.Error("the login leads to another person")
		}
	})
}

func TestDamageIsUndoneByAnEarlierRestoreOrByARevertAfterARestoreOrLoss(t *testing.T) {
	bubble(t, func(t *testing.T) {
		b := startRevertCluster(t, 1)
		plain, erased, field, held, freed, scheduled := b.person("p"), b.person("e"), b.person("f"), b.person("h"), b.person("r"), b.person("s")
		b.setFlags(freed, `{"hold":true}`)
		b.save()
		before := b.tick()
		b.damage("dev", func() {
			for _, d := range only(plain, erased, field, held, scheduled) {
				b.callSubject("PUT", d, "", withName("undefined")).want(t, 200, "")
			}
			b.scheduleErasure(scheduled)
			b.callSubject("DELETE", erased, "", "").want(t, 200, "")
			b.callSubject("DELETE", field, "/fields?fields=email", "").want(t, 200, "")
		})
		b.setFlags(held, `{"hold":true}`)
		b.setFlags(freed, `{"hold":false}`)
		original, damaged := b.testCluster, takeBackup(t, b.node, full)
		b.kill("n1")
		acceptLoss := func() {
			_, err := b.node.Operators().AcceptLoss(t.Context(), "operator", nil, true)
			b.must(err)
		}
		undone := map[deposited]string{plain: "p p", erased: "<nil> <nil>", field: "f <nil>", scheduled: "s s"}
		results := map[deposited]string{plain: "display_name email", erased: "erased", field: "display_name erased", held: "held", scheduled: "display_name email cancelled"}

		t.Log("a restore that stops before the damage")
		b.testCluster = original.prepareRestore(damaged)
		cfg := restoreConfig(b.configs[b.first].Folder, b.backup, damaged)
		cfg.Before = before
		made, err := node.PrepareRestore(cfg)
		b.must(err)
		b.giveShares(b.startSealed()).waitReady()
		if made.Subjects != 7 || made.ErasedLater != 1 {
			t.Errorf("got %d people and %d later erasures, want 7 and 1", made.Subjects, made.ErasedLater)
		}
		b.wantRefusal(b.backup.data, "until its restore is accepted")
		b.accept()
		acceptLoss()
		b.callByID("PATCH", held, withName("Eve")).want(t, 409, "held")
		b.callByID("PATCH", freed, withName("Eve")).want(t, 409, "held") // a restore lifts no hold
		b.wantValues(map[deposited]string{held: "h h", scheduled: "<nil> <nil>"})
		b.callErasure("POST", "/cancel", "", scheduled)
		b.wantValues(undone)
		b.kill(b.first)

		t.Log("a revert in a cluster that was restored with the damage")
		b.testCluster = original.restore(damaged).accept()
		acceptLoss()
		b.wantRefusal(b.backup.data, "--accept-gaps")
		b.order.AcceptGaps = true
		b.wantResults(results)
		b.wantValues(undone)
		b.kill(b.first)

		t.Log("a revert after the loss of all shards")
		b.testCluster = original
		b.must(b.loseShards())
		b.giveShares(b.startSealed()).waitReady()
		acceptLoss()
		b.wantResults(results)
		b.wantValues(undone)
	})
}

func TestARevertKeepsOthersWritesAndNeedsAcceptGapsIfANodeIsDown(t *testing.T) {
	if testing.Short() {
		t.Skip("three nodes on disk take long")
	}
	bubble(t, func(t *testing.T) {
		b := startRevertCluster(t, 3)
		scheduled, earlier, again, racing := b.person("s"), b.person("e"), b.person("a"), b.person("r")
		b.scheduleErasure(earlier)
		<-time.After(time.Second)
		b.save()
		newer := b.person("n")
		b.damage("dev", func() {
			b.nodes["n2"].callSubject("PATCH", racing, "", withName("undefined")).want(t, 200, "")
			b.nodes["n3"].callSubject("PATCH", scheduled, "", withName("undefined")).want(t, 200, "")
			for _, d := range only(scheduled, earlier, again, newer) {
				b.scheduleErasure(d)
			}
		})
		b.scheduleErasure(again)
		all := slices.Clone(b.order.People)
		b.order.People = slices.DeleteFunc(b.order.People, func(d sysapi.Damage) bool { return d.ID != racing.ID })
		var reverts sync.WaitGroup
		for range 2 {
			reverts.Go(func() {
				if _, err := b.revert(b.backup.data); err != nil {
					t.Error(err)
				}
			})
		}
		b.tick()
		b.patch(racing, withName("edited"))
		reverts.Wait()

		b.kill("n3")
		b.wantValues(map[deposited]string{racing: "edited r"})
		b.order.People = all
		b.wantRefusal(b.backup.data, "n3: the node did not answer")
		b.order.AcceptGaps = true
		b.wantResults(map[deposited]string{scheduled: "display_name cancelled", newer: "cancelled", earlier: "erasure-stands", again: "erasure-stands", racing: "changed-since"})
		b.wantValues(map[deposited]string{scheduled: "s s", newer: "n n", again: "<nil> <nil>"})
	})
}

func TestAnApprovalCoversOneListAndOneBackup(t *testing.T) {
	bubble(t, func(t *testing.T) {
		b := &revertCluster{testCluster: newCluster(t, options{disk: "continuous", custodians: true, config: withAuditFile(t)})}
		approve := func(call func() error) {
			t.Helper()
			err := call()
			if !errors.Is(err, cloakroom.ErrApproval) {
				t.Fatalf("got %v, want a request for approval", err)
			}
			_, err = b.node.Operators().Decide(t.Context(), "access-1", regexp.MustCompile(`sha256:\w+`).FindString(err.Error()), false)
			b.must(err)
			b.must(call())
		}
		older := takeBackup(t, b.node, full)
		b.save()
		q := sysapi.SeenQuery{Principal: "operator", From: b.tick(), To: b.tick()}
		approve(func() error { return b.node.Trail().MaySee(t.Context(), "auditor", q.Principal, q.From, q.To) })
		approve(func() error { return b.node.Trail().MayListChanged(t.Context(), "auditor", q) })

		revert := func() error { _, err := b.revert(b.backup.data); return err }
		part := func(n int) []sysapi.Damage {
			return []sysapi.Damage{{ID: fmt.Sprintf("00000000-0000-4000-8000-%012d", n), First: q.From, Last: q.To}}
		}
		b.order = sysapi.RevertOrder{People: part(1), Parts: []string{sysapi.DamageHash(part(1)), sysapi.DamageHash(part(2))}, DryRun: true}
		b.must(revert())
		b.order.DryRun = false
		approve(revert)
		b.order.People = part(2)
		b.must(revert())
		for _, change := range []func(){func() { b.order.People = part(3) }, func() { b.backup = older }, func() { b.order.Overwrite = true }} {
			change()
			approve(revert)
		}
	})
}
