package node_test

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"cloakroom"
	"cloakroom/client"
	"cloakroom/internal/sysapi"
	"cloakroom/internal/test/jwttest"
)

func TestBudgetsBrowserGrantsAndIdempotencyKeysOutlastAJWT(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h, key := mustStart(t), jwttest.NewKey("1")
		h.bindWeb(platformWith("k8s", key), "1/1h")
		first, second := h.jwtOfWeb(key, 2*time.Second), h.jwtOfWeb(key, time.Hour)
		deposit := func(jwt string) string {
			return h.deposit(ada, "Authorization", "Bearer "+jwt, "Idempotency-Key", "k").ID
		}
		id := deposit(first)
		h.resolveWith(first, id).want(t, 200, "")
		grant, browser := h.mint(toRead(id), "Authorization", "Bearer "+first), h.browserListener()

		<-time.After(2 * time.Second)
		if a := h.resolveWith(first, id).want(t, 401, "unauthenticated"); !strings.Contains(a.body, "the JWT has expired") {
			t.Error(a.body)
		}
		if deposit(second) != id {
			t.Error("a repeated deposit made another person")
		}
		h.resolveWith(second, h.deposit(ada).ID).want(t, 429, "budget")
		h.call("GET", "/metrics", "", "Authorization", "Bearer "+second).want(t, 200, "")
		browser.browserResolve(grant, id).want(t, 200, "")
		browser.browserResolve(browserGrant{Grant: second}, id).want(t, 401, "unauthenticated")

		retryCommand(t, func() error { return h.node.Operators().RemovePlatform(t.Context(), h.manager(), "k8s") })
		h.resolveWith(second, id).want(t, 401, "unauthenticated")
		browser.browserResolve(grant, id).want(t, 401, "unauthenticated")
		if said := fmt.Sprint(h.principal("web").Warnings); !strings.Contains(said, "k8s was removed") {
			t.Error(said)
		}
		retryCommand(t, h.setPlatform(platformWith("k8s", key)))
		h.resolveWith(second, id).want(t, 200, "")
		browser.browserResolve(grant, id).want(t, 401, "unauthenticated")
		if logs := h.logs.String() + h.node.AuditLines(); strings.Contains(logs, "eyJ") || !strings.Contains(logs, `"principal":"web"`) {
			t.Error("the logs have a JWT, or lack its principal")
		}
	})
}

func TestAStreamAndAWaitingRequestEndWithTheirJWT(t *testing.T) {
	key := jwttest.NewKey("1")
	for name, end := range map[string]func(h *testNode, wall *clock) error{
		"expiry": func(h *testNode, wall *clock) error {
			err := h.setPlatform(platformWith("other", key))() // a new view must keep the expiry
			<-time.After(time.Second)
			wall.advance(time.Minute)
			return err
		},
		"key": func(h *testNode, _ *clock) error { return h.setPlatform(platformWith("k8s", jwttest.NewKey("1")))() },
		"platform": func(h *testNode, _ *clock) error {
			return h.node.Operators().RemovePlatform(h.t.Context(), h.manager(), "k8s")
		},
		"suspend": func(h *testNode, _ *clock) error {
			return h.node.Operators().Suspend(h.t.Context(), h.manager(), "web", false)
		},
	} {
		runBubble(t, name, func(t *testing.T) {
			var wall clock
			h := mustStart(t, withClock(&wall))
			h.bindWeb(platformWith("k8s", key))
			jwt := h.jwtOfWeb(key, time.Minute)
			waiting := dial(t, strings.TrimPrefix(h.url, "http://"))
			fmt.Fprintf(waiting, "POST /v1/subjects HTTP/1.1\r\nHost: a\r\nAuthorization: Bearer %s\r\nContent-Type: application/json\r\nContent-Length: %d\r\n\r\n", jwt, len(ada))

			ctx, cancel := context.WithTimeout(t.Context(), 4*time.Second)
			defer cancel()
			endOnce := sync.OnceValue(func() error { return end(h, &wall) })
			err := h.clientWith(jwt, nil).Events(ctx, client.Watch{}, func(client.Event) error { return endOnce() })
			if !errors.Is(err, cloakroom.ErrUnauthenticated) {
				t.Errorf("the stream ended with %v", err)
			}
			io.WriteString(waiting, ada)
			if answer := must[*http.Response](t)(http.ReadResponse(bufio.NewReader(waiting), nil)); answer.StatusCode != 401 {
				t.Errorf("the waiting request got %s", answer.Status)
			}
		})
	}
}

func TestAServiceMovesToAWorkloadAndOnToAnotherPlatformWithTheSameAnswers(t *testing.T) {
	bubble(t, func(t *testing.T) {
		var wall clock
		h := mustStart(t, withOperators, withShop, withClock(&wall))
		shown, erased, restricted, held := h.deposit(ada), h.deposit(ada), h.deposit(ada), h.deposit(ada)
		h.callSubject("DELETE", erased, "", "").want(t, 200, "")
		h.setFlags(restricted, `{"restrictions":{"*":true}}`)
		h.setFlags(held, `{"hold":true}`)
		ids := []string{shown.ID, erased.ID, restricted.ID, held.ID, h.depositLinked(shown, "shop").ID}
		h.createWithApprovals(2, rendererGrant())
		tokens := []string{"token-renderer"}
		want := h.resolveWith(tokens[0], ids...).want(t, 200, "").body

		for _, name := range []string{"old", "new"} {
			key := jwttest.NewKey(name)
			h.withApproval(h.setPlatform(platformWith(name, key)))
			h.wantRequest(h.bindTo("renderer", name+"/web"), `the sub "web" from the platform `+name)
			h.withApproval(h.bindTo("renderer", name+"/web"))
			tokens = append(tokens, h.jwtOfWeb(key, 2*time.Hour))
			for _, token := range tokens {
				if got := h.resolveWith(token, ids...).body; got != want {
					t.Errorf("got %s, want %s", got, want)
				}
			}
		}
		h.wantRequest(h.setPlatform(platformWith("old", jwttest.NewKey("x"))), "bound to it (1): renderer")
		wall.advance(time.Hour)
		h.resolveWith(tokens[0], shown.ID).want(t, 401, "unauthenticated")
		h.resolveWith(tokens[1], shown.ID).want(t, 401, "unauthenticated")
		h.resolveWith(tokens[2], shown.ID).want(t, 200, "")

		// The workload is free for another principal, whose rights its remembered JWT then has.
		must[sysapi.Asked](t)(h.node.Operators().Ask(t.Context(), "access-1", sysapi.Grant{Name: "probe", Actions: []string{"status"}, Workload: "old/web"}))
		h.resolveWith(tokens[1], shown.ID).want(t, 403, "denied")
	})
}

func TestAStaticTokenMayLookLikeAJWTAndKeepsItsLimit(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t)
		h.bindWeb(platformWith("k8s", jwttest.NewKey("1")))
		for length, want := range map[int]int{512: 200, 513: 401} {
			token := "a.b." + strings.Repeat("c", length-4)
			grant := withTokenHash(sysapi.Grant{Name: fmt.Sprint("p", length), Actions: []string{"status"}}, token)
			must[sysapi.Asked](t)(h.node.Operators().Ask(t.Context(), h.manager(), grant))
			if got := h.call("GET", "/v1/sys/status", "", "Authorization", "Bearer "+token).status; got != want {
				t.Errorf("%d bytes: got %d", length, got)
			}
		}
	})
}

func TestNoPageFailsWhileJWTsAndKeysChangeAndThePlatformIsDown(t *testing.T) {
	if testing.Short() {
		t.Skip("long: it simulates a quarter of an hour of three nodes")
	}
	bubble(t, func(t *testing.T) {
		s := newCluster(t, options{nodes: 3, disk: "continuous"})
		first, second := jwttest.NewKey("1"), jwttest.NewKey("2")
		platform := serveKeys(t, first)
		s.bindWeb(platform.entry)
		id := s.deposit(ada).ID
		var jwt atomic.Value
		c := s.nodes["n2"].clientWith("none", func(cfg *client.Config) {
			cfg.Token = client.Token{}
			cfg.TokenFunc = func(context.Context) (client.Token, error) { return client.NewToken([]byte(jwt.Load().(string))) }
		})
		render := func(key *jwttest.Key, d, within time.Duration) {
			t.Helper()
			jwt.Store(s.jwtOfWeb(key, d+time.Second))
			for end := time.Now().Add(d); time.Now().Before(end); <-time.After(time.Second) {
				began := time.Now()
				names, err := c.Names(t.Context(), []string{id}, "display_name", "Person", client.Query{})
				if err != nil || !strings.HasPrefix(names[0], "Ada") || time.Since(began) > within {
					t.Fatalf("got %v and %v after %v", names, err, time.Since(began))
				}
			}
		}
		const atOnce = 100 * time.Millisecond
		render(first, 5*time.Second, atOnce)
		withdrawn := s.jwtOfWeb(first, time.Hour)
		platform.keys.Store(jwttest.Set(first, second))
		render(second, 5*time.Second, 2*time.Second)
		s.resolveWith(withdrawn, id).want(t, 200, "")
		platform.keys.Store(jwttest.Set(second))
		render(second, time.Minute, atOnce)

		before := platform.fetches.Load()
		for range 100 {
			if got := s.resolveWith(withdrawn, id).status; got != 401 && got != 503 {
				t.Fatalf("a withdrawn key gets %d", got)
			}
			<-time.After(200 * time.Millisecond)
		}
		if fetches := platform.fetches.Load() - before; fetches == 0 || fetches > 3+3 {
			t.Errorf("%d fetches for an unknown key in 20 seconds", fetches)
		}

		// A key that appears in the pause after a stranger's kid is not refused, and is found when the pause ends.
		third, stranger := jwttest.NewKey("3"), s.jwtOfWeb(jwttest.NewKey("x"), time.Hour)
		s.resolveWith(stranger, id).want(t, 503, "directory-stale")
		<-time.After(2 * time.Second)
		s.resolveWith(stranger, id).want(t, 401, "unauthenticated")
		platform.keys.Store(jwttest.Set(second, third))
		s.resolveWith(s.jwtOfWeb(third, time.Hour), id).want(t, 503, "directory-stale")
		<-time.After(9 * time.Second)
		s.resolveWith(s.jwtOfWeb(third, time.Hour), id).want(t, 200, "")

		platform.keys.Store("")
		for range 10 {
			render(second, time.Minute, atOnce)
		}
		if said := fmt.Sprint(s.nodes["n3"].node.Operators().Platforms(t.Context())); !strings.Contains(said, "n2 could not refresh its keys: no answer") ||
			!strings.Contains(said, `n1 k8s has no key with the kid "1"`) {
			t.Error(said)
		}
		follow(t, s.node, "or correct it with `cloakroom platforms set`", func() {
			platform = serveKeys(t, second)
			s.must(s.setPlatform(platform.entry)())
		})

		platform.keys.Store("")
		s.powerCut("n1")
		s.waitAllReady()
		for _, h := range s.list() {
			h.resolveWith(s.jwtOfWeb(second, time.Hour), id).want(t, 200, "")
		}
		s.kill("n3")
		retryCommand(t, func() error { return s.node.Operators().RemovePlatform(t.Context(), s.manager(), "k8s") })
		if missing := s.node.Operators().Platforms(t.Context()).Unanswered; fmt.Sprint(missing) != "[n3]" {
			t.Errorf("unanswered: %v", missing)
		}
		s.start("n3").waitReady()
		s.nodes["n3"].resolveWith(s.jwtOfWeb(second, time.Hour), id).want(t, 401, "unauthenticated")
		before = platform.fetches.Load()
		<-time.After(61 * time.Second)
		if platform.fetches.Load() != before {
			t.Error("a cluster without a platform has fetched keys")
		}
	})
}

func TestABindingOutlastsARehearsalAndARecoveryButNoBackupUndoesARemoval(t *testing.T) {
	if testing.Short() {
		t.Skip("long: it restores twice, and recovers one of three nodes")
	}
	bubble(t, func(t *testing.T) {
		s := newCluster(t, options{nodes: 3, disk: "continuous"})
		first, second := jwttest.NewKey("1"), jwttest.NewKey("2")
		platform := serveKeys(t, first)
		s.bindWeb(platform.entry)
		id := s.deposit(ada).ID
		full := takeBackup(t, s.node, sysapi.BackupOrder{})
		platform.keys.Store(jwttest.Set(second))
		jwt := s.jwtOfWeb(second, time.Hour)

		rehearsal := s.restore(full)
		await(t, "the rehearsal has the new key", func() bool { return !strings.Contains(rehearsal.resolveWith(jwt, id).body, "directory-stale") })
		rehearsal.resolveWith(jwt, id).want(t, 503, "unavailable")
		rehearsal.accept().resolveWith(jwt, id).want(t, 200, "")
		<-time.After(10 * time.Second) // the pause between two fetches
		rehearsal.resolveWith(s.jwtOfWeb(first, time.Hour), id).want(t, 401, "unauthenticated")
		s.must(rehearsal.node.Operators().RemovePlatform(t.Context(), s.manager(), "k8s"))
		s.resolveWith(jwt, id).want(t, 200, "")

		platform.keys.Store("")
		s.kill("n2", "n3")
		<-time.After(40 * time.Second)
		s.recover("", "n2", "n3")
		awaitSlowly(t, "the JWT works after the recovery", func() bool { return strings.Contains(s.resolveWith(jwt, id).body, "Ada") })

		full = takeBackup(t, s.node, sysapi.BackupOrder{})
		retryCommand(t, func() error { return s.node.Operators().RemovePlatform(t.Context(), s.manager(), "k8s") })
		later := takeBackup(t, s.node, sysapi.BackupOrder{DirectoryOnly: true})
		s.restore(full, later).accept().resolveWith(jwt, id).want(t, 401, "unauthenticated")
	})
}

func BenchmarkAuthenticate(b *testing.B) {
	n, key := startBenchNode(b), jwttest.NewKey("1")
	manager := n.caller.Principal
	set, err := n.Operators().SetPlatform(b.Context(), manager, new(platformWith("k8s", key)))
	if err == nil {
		_, err = n.Operators().Ask(b.Context(), manager, sysapi.Grant{Name: "web", Actions: []string{"status"}, Workload: "k8s/web"})
	}
	for name, token := range map[string][]byte{"static": []byte(allToken), "jwt": []byte(key.JWT(set.Audience, "web", time.Hour))} {
		b.Run(name, func(b *testing.B) {
			for err == nil && b.Loop() {
				_, err = n.APICallers().Authenticate(token, "")
			}
			if err != nil {
				b.Fatal(err)
			}
		})
	}
}
