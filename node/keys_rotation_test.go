package node_test

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/internal/sysapi"
	"cloakroom/node"
)

// rotate starts a rotation, and repeats the order while no leader takes it.
func rotate(t *testing.T, n *node.Node) {
	t.Helper()
	step := n.DirectoryView().Keys.Step
	retryCommand(t, func() (err error) {
		if n.DirectoryView().Keys.Step == step {
			_, err = n.Keys().Rotate(t.Context())
		}
		return err
	})
}

// hasOnlyEpoch reports whether no rotation is under way, and a node has the keys of that epoch alone.
func hasOnlyEpoch(n *node.Node, epoch int) bool {
	s := n.Keys().Status()
	return s.Phase == sysapi.PhaseIdle && s.Epoch == epoch && s.LowestEpoch == epoch
}

func (h *testNode) awaitEpoch(epoch int) {
	h.t.Helper()
	await(h.t, fmt.Sprint(h.node.Name(), " has only epoch ", epoch), func() bool { return hasOnlyEpoch(h.node, epoch) })
}

// waitsFor reports whether a node says that the rotation is in a phase, and waits for text.
func waitsFor(t *testing.T, n *node.Node, phase, text string) bool {
	s, _ := n.Keys().Progress(t.Context())
	return s.Phase == phase && strings.Contains(strings.Join(s.Waits, "\n"), text)
}

func TestRotationChangesNothingThatCallersSee(t *testing.T) {
	bubble(t, func(t *testing.T) {
		a := new(retentionNode)
		a.testNode = mustStart(t, func(cfg *node.Config) {
			allowEvents(cfg)
			withSearch(cfg)
			withUniqueEmail(cfg)
			cfg.Now, cfg.Uptime, cfg.Shards, cfg.Limits.Read, cfg.Limits.Request = a.wall.now, a.up.now, 1, time.Minute, time.Minute
		})
		epoch, fields := a.getSchema()
		fields = strings.Trim(fields, "[]") + "," + slowField + "," + sealedField
		const nickname = `{"name":"nickname","type":"text",` + fieldRules + `}`
		a.mustPutSchema(epoch, fields+","+nickname)
		full := a.deposit(`{"fields":{"display_name":"Grace Hopper","email":"grace@example.org","passport":"P123","nickname":"Amazing"}}`)
		login, secondary := a.post("", 201, upsertBody("s", "shop", "Ada")), a.post("", 201, upsertBody("s", "clinic", "Ada"))
		tied, erased := a.deposit(withName("Tied")), a.deposit(withEmail("gone@example.org"))
		expires := `{"fields":{"display_name":"Alan","phone":"+441632960000"},"ttl":{"phone":"1h"}}`
		held, expired := a.deposit(expires), a.deposit(expires)
		a.tie(tied, sourceMember(issuer, "tied")).want(t, 200, "")
		a.setFlags(held, `{"hold":true}`)
		a.callSubject("DELETE", erased, "", "").want(t, 200, "")
		epoch, withNickname := a.getSchema()
		epoch = a.mustPutSchema(epoch, strings.Trim(withNickname[:strings.LastIndex(withNickname, `,{"number"`)], "["))
		events := subscribe(t, a.clientWith(allToken, nil), "")
		events.waitCaughtUp()
		a.advance(2)
		events.readUntil("the expiries are told", func() bool { return events.changed[held.ID] && events.changed[expired.ID] })
		clear(events.changed)

		seen := func() (all []string) {
			for _, d := range []deposited{full, login, secondary, tied, held, expired, erased} {
				read := a.callSubject("GET", d, "", "")
				if read.status != 200 {
					read.body = read.problem()
				}
				all = append(all, read.header.Get("Etag"), read.body)
			}
			for _, source := range []string{`"s","domain":"shop"`, `"s","domain":"clinic"`, `"tied"`} {
				all = append(all, fmt.Sprint(a.post("/lookup", 200, `{"issuer":"`+issuer+`","subject":`+source+`}`)))
			}
			return append(all, fmt.Sprint(a.node.Records(), " records"))
		}
		before, resets := seen(), events.resets
		for next := 2; next <= 3; next++ {
			rotate(t, a.node)
			a.awaitEpoch(next)
		}
		a.node.Keyring().WipeRetired()
		if after := seen(); !slices.Equal(before, after) || a.node.RecordsBelow(3) > 0 {
			t.Errorf("before the rotation: %q\nafter it: %q", before, after)
		}
		a.callSubject("GET", full, "?fields=passport", "").wantText(t, "P123")
		a.wantFound(contains("hopper"), only(full))
		a.wantFound(hasEmail("grace@example.org"), only(full))
		a.callWithRetry("POST", "/v1/subjects", withEmail("grace@example.org")).want(t, 409, "value-taken")
		last := a.deposit(withEmail("gone@example.org"))
		a.callSubject("PATCH", last, "", withName("Last"), ifMatch(last.Version)...).want(t, 200, "")
		a.callSubject("PATCH", tied, "", withName("Changed")).want(t, 200, "")
		events.readUntil("the last change is told", func() bool { return events.changed[tied.ID] })
		if delete(events.changed, last.ID); len(events.changed) != 1 || events.resets != resets {
			t.Errorf("the rotation caused events: %v, %d resets", events.changed, events.resets-resets)
		}
		a.mustPutSchema(epoch, strings.Trim(withNickname, "[]"))
		a.wantValues(full, "Amazing")
	})
}

// rotatingCluster is three nodes on disk with some people, whose names it knows.
type rotatingCluster struct {
	*testCluster
	wall  clock
	names map[string]string // by pseudonym; empty once erased
}

var threeNodes = []string{"n1", "n2", "n3"}

func newRotatingCluster(t *testing.T, mode string) *rotatingCluster {
	s := &rotatingCluster{names: map[string]string{}}
	s.testCluster = newCluster(t, options{nodes: 3, shards: 2, disk: mode, config: withClock(&s.wall)})
	bodies := make([]string, 100)
	for i := range bodies {
		bodies[i] = withName(fmt.Sprint("Person ", i))
	}
	for i, id := range s.nodes["n1"].depositAll(bodies) {
		s.names[id] = fmt.Sprint("Person ", i)
	}
	return s
}

// change renames one person, or erases every tenth.
func (s *rotatingCluster) change(h *testNode, n int) {
	ids := slices.Sorted(maps.Keys(s.names))
	switch d := (deposited{ID: ids[n%len(ids)]}); {
	case s.names[d.ID] == "":
	case n%10 == 9:
		h.callSubject("DELETE", d, "", "").want(s.t, 200, "")
		s.names[d.ID] = ""
	default:
		s.names[d.ID] = fmt.Sprint("Changed ", n)
		h.callSubject("PUT", d, "", withName(s.names[d.ID])).want(s.t, 200, "")
	}
}

func (s *rotatingCluster) wantNames(h *testNode) {
	s.t.Helper()
	got := map[string]string{}
	p := h.resolveLatest(slices.Collect(maps.Keys(s.names)), `["display_name"]`)
	for id := range s.names {
		got[id], _ = p.Subjects[id]["display_name"].(string)
	}
	if !reflect.DeepEqual(got, s.names) {
		s.t.Fatalf("got the names %v, want %v", got, s.names)
	}
}

func (s *testCluster) awaitEpoch(epoch int) {
	s.t.Helper()
	for _, h := range s.nodes {
		h.awaitEpoch(epoch)
	}
}

func (s *testCluster) keyringFile(name string) string {
	return filepath.Join(s.configs[name].Folder, "keyring.age")
}

func TestRotationWaitsForANodeThatIsOff(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newRotatingCluster(t, "continuous")
		old, h := copyKeys(t, s.nodes["n1"].node), s.nodes["n1"]
		old.wantFound(filepath.Join(s.configs["n3"].Folder, "shards"), "records")
		old.wantFound(s.configs["n3"].Folder, "directory entries")
		s.kill("n3")
		rotate(t, h.node)
		await(t, "it waits for n3", func() bool { return waitsFor(t, h.node, "stage", "n3 does not answer") })
		if _, err := s.nodes["n2"].node.Keys().Rotate(t.Context()); !errors.Is(err, cloakroom.ErrState) {
			t.Errorf("a second rotation: %v", err)
		}
		s.wall.advance(61 * time.Minute)
		follow(t, h.node, "`cloakroom keys show` says what it waits for", func() {
			if keys := h.node.Operators().Sample().Keys; !keys.Stuck || keys.Epoch != 1 {
				t.Errorf("the metrics of a stuck rotation: %+v", keys)
			}
			s.start("n3").waitReady()
		})
		for n := 0; n < 20 || n < 10_000 && !hasOnlyEpoch(h.node, 2); n++ {
			s.change(h, n)
			<-time.After(10 * time.Millisecond) // the rotation takes seconds, which would hold thousands of writes
		}
		s.awaitEpoch(2)
		copyKeys(t, h.node).wantFound(s.configs["n3"].Folder, "snapshots")
		for name, i := range s.nodes {
			i.node.Keyring().WipeRetired()
			s.wantNames(s.nodes[name])
			old.wantNothing(i.cfg.Folder, i.node)
		}
	})
}

func TestRotationGoesOnWithoutARemovedNode(t *testing.T) {
	if testing.Short() {
		t.Skip("long: a further case of TestRotationWaitsForANodeThatIsOff")
	}
	bubble(t, func(t *testing.T) {
		s := newRotatingCluster(t, "none")
		old, h := copyKeys(t, s.nodes["n1"].node), s.nodes["n1"]
		s.kill("n3")
		rotate(t, h.node)
		await(t, "n3 is removed", func() bool {
			err := h.node.RemoveDead(t.Context(), "n3")
			return err == nil || errors.Is(err, cloakroom.ErrNoNode)
		})
		s.awaitEpoch(2)
		old.wantFound(s.configs["n3"].Folder, "directory entries")
		s.giveJoinToken("n3") // it joins again, in its old folder
		s.start("n3").waitReady()
		s.waitSettled()
		rotate(t, h.node) // or its old log would stay aside for ten minutes
		s.awaitEpoch(3)
		for name, i := range s.nodes {
			s.wantNames(s.nodes[name])
			old.wantNothing(i.cfg.Folder, i.node)
		}
	})
}

func TestRotationSurvivesAPowerCutInEveryPhase(t *testing.T) {
	if testing.Short() {
		t.Skip("long: restarts three nodes in each of five phases")
	}
	bubble(t, func(t *testing.T) {
		s := newRotatingCluster(t, "continuous")
		old := copyKeys(t, s.nodes["n1"].node)
		rotate(t, s.nodes["n1"].node)
		order := []directory.Phase{directory.Stage, directory.Switch, directory.Rewrap, directory.Forget, directory.Retire, directory.Idle}
		for i := range order[:5] {
			name := threeNodes[i%3]
			for n := s.nodes[name].node; slices.Index(order, n.DirectoryView().Keys.Phase) < i; {
				n.AwaitNextView(t.Context())
			}
			t.Log("cut in the phase", s.nodes[name].node.DirectoryView().Keys.Phase)
			s.powerCut(name)
		}
		s.awaitEpoch(2)
		for name, i := range s.nodes {
			s.wantNames(s.nodes[name])
			old.wantNothing(i.cfg.Folder, i.node)
		}
	})
}

func TestRotationSurvivesKeyringFilesThatAreBehindOrAhead(t *testing.T) {
	if testing.Short() {
		t.Skip("long: a further case of TestRotationWaitsForANodeThatIsOff")
	}
	bubble(t, func(t *testing.T) {
		s := newRotatingCluster(t, "continuous")
		staged := func(epoch int) {
			s.kill("n3")
			n := s.nodes["n1"].node
			rotate(t, n)
			await(t, "only n3 lacks the staged version", func() bool {
				p, _ := n.Keys().Progress(t.Context())
				_, highest := n.Keyring().Epochs()
				return len(p.Waits) == 1 && int(highest) == epoch && s.nodes["n2"].node.Keyring().Hash() == n.Keyring().Hash()
			})
		}
		staged(2)
		s.powerCut("n3") // custodians unseal n3, the only node that lacks the staged version
		s.awaitEpoch(2)

		retryCommand(t, func() error { return s.nodes["n1"].node.NoteBackup(t.Context()) })
		staged(3)
		s.powerCut("n1") // its file is ahead of the directory
		n := s.nodes["n1"].node
		await(t, "it waits for a backup", func() bool { return waitsFor(t, n, "forget", "run `cloakroom backup save`") })
		withOldEpoch := must[[]byte](t)(os.ReadFile(s.keyringFile("n2")))
		retryCommand(t, func() error { return n.NoteBackup(t.Context()) })
		s.awaitEpoch(3)
		s.powerCut("n2", func() error { return os.WriteFile(s.keyringFile("n2"), withOldEpoch, 0o600) }) // its file is behind the directory
		s.awaitEpoch(3)
		s.wantNames(s.nodes["n3"])
	})
}

// A node can get its keys just before a rotation, and register after it.
func TestANodeWithAnOlderKeyringCatchesUp(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newRotatingCluster(t, "continuous")
		first := must[[]byte](t)(os.ReadFile(s.keyringFile("n3")))
		rotate(t, s.nodes["n1"].node)
		s.awaitEpoch(2)
		s.kill("n3")
		if err := os.WriteFile(s.keyringFile("n3"), first, 0o600); err != nil {
			t.Fatal(err)
		}
		over := time.Now().Add(3500 * time.Millisecond)
		retryCommand(t, func() error {
			return s.nodes["n1"].node.Operators().ChangeSetting(t.Context(), "operator", "cluster.handover_window", "3s")
		})
		await(t, "the window is over, so nobody gives it the keys", func() bool { return time.Now().After(over) })
		s.start("n3").waitStage(node.Pending)
		s.giveShares(s.nodes["n3"]).waitReady()
		s.nodes["n3"].waitLog("took a new version of the keyring over")
		s.awaitEpoch(2)
		s.wantNames(s.nodes["n3"])
	})
}

func TestASingleNodeRotatesItsKeyWhenTheConfiguredIntervalHasPassed(t *testing.T) {
	bubble(t, func(t *testing.T) {
		l := newCluster(t, options{disk: "continuous"})
		d, old := l.deposit(ada), copyKeys(t, l.node)
		var wall clock
		l.reconfigure("n1", withClock(&wall))
		l.powerCut("n1")
		set := func(value string) error {
			return l.node.Operators().ChangeSetting(t.Context(), "operator", "keys.rotate_every", value)
		}
		if err := set("1h"); !errors.Is(err, cloakroom.ErrMalformed) {
			t.Errorf("a rotation every hour: %v", err)
		}
		l.must(set("2d"))
		if s := l.node.Keys().Status(); s.Next.Sub(s.Rotated) != 48*time.Hour || !hasOnlyEpoch(l.node, 1) {
			t.Errorf("before the day: %+v", s)
		}
		wall.advance(49 * time.Hour)
		l.awaitEpoch(2)
		old.wantNothing(l.cfg.Folder, l.node)
		synctest.Wait()
		l.wantOutcomes()
		l.powerCut("n1")
		if s := l.node.Keys().Status(); s.Next.Before(wall.now().Add(47*time.Hour)) || !hasOnlyEpoch(l.node, 2) {
			t.Errorf("after the rotation: %+v", s)
		}
		l.wantValues(d, "Ada Lovelace")
	})
}

func TestBackupsFromBeforeAndDuringARotationCanBeRestored(t *testing.T) {
	bubble(t, func(t *testing.T) {
		l := newCluster(t, options{disk: "continuous"})
		kept, erased := l.deposit(ada), l.deposit(ada)
		before := takeBackup(t, l.node, full)
		l.callByID("DELETE", erased, "").want(t, 200, "")
		rotate(t, l.node)
		await(t, "it waits for a backup", func() bool { return waitsFor(t, l.node, "forget", "backup save") })
		during := takeBackup(t, l.node, full)
		l.awaitEpoch(2)
		newest := takeBackup(t, l.node, directoryOnly)
		wantPeople := func(at *testCluster) {
			t.Helper()
			at.wantValues(kept, "Ada Lovelace")
			at.callByID("GET", erased, "").want(t, 404, "not-found")
		}

		for _, backups := range [][]saved{{during}, {newest, before}} {
			r := l.restore(backups...).accept()
			wantPeople(r)
			await(t, "the restored cluster retires the first key", func() bool {
				if r.node.DirectoryView().AwaitsBackup() {
					takeBackup(t, r.node, full)
				}
				return hasOnlyEpoch(r.node, 2)
			})
			r.node.Keyring().WipeRetired()
			wantPeople(r)
		}

		l.powerCut("n1", l.loseShards)
		for _, from := range []saved{before, during} { // only the second needs no retired key
			file := filepath.Join(t.TempDir(), "backup.tar")
			l.must(os.WriteFile(file, from.data, 0o600))
			if p := l.recover(file); (p.Error == "") != (from.Created == during.Created) {
				t.Fatalf("the recovery of a shard: %+v", p)
			} else if p.Error != "" {
				t.Log(p.Error)
			}
		}
		wantPeople(l)
	})
}

func TestRotationWaitsForAStoppedShard(t *testing.T) {
	bubble(t, func(t *testing.T) {
		l := newCluster(t, options{disk: "continuous"})
		l.deposit(ada)
		l.powerCut("n1", l.loseShards)
		rotate(t, l.node)
		await(t, "the shard counts as stopped, and the rotation waits for it", func() bool {
			losses, _ := l.node.Operators().AcceptLoss(t.Context(), "operator", nil, false)
			return len(losses) == 1 && losses[0].Stopped && waitsFor(t, l.node, "rewrap", "has stopped")
		})
		await(t, "the loss is accepted", func() bool {
			_, err := l.node.Operators().AcceptLoss(t.Context(), "operator", nil, true)
			return err == nil
		})
		l.awaitEpoch(2)
	})
}

func TestSimultaneousOrdersStartOneRotation(t *testing.T) {
	bubble(t, func(t *testing.T) {
		l := newCluster(t, options{disk: "continuous"})
		takeBackup(t, l.node, full) // so that the rotation cannot end before the slower order
		begin, results := make(chan struct{}), make(chan error)
		for range 2 {
			go func() {
				<-begin
				_, err := l.node.Keys().Rotate(t.Context())
				results <- err
			}()
		}
		close(begin)
		if a, b := <-results, <-results; (a == nil) == (b == nil) || !errors.Is(errors.Join(a, b), cloakroom.ErrState) {
			t.Errorf("got %v and %v, want one refusal", a, b)
		}
		await(t, "it waits for a backup", func() bool { return waitsFor(t, l.node, "forget", "backup save") })
		takeBackup(t, l.node, full)
		l.awaitEpoch(2)
	})
}
