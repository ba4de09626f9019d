package node_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"cloakroom"
	"cloakroom/client"
	"cloakroom/cluster/directory"
	"cloakroom/internal/actions"
	"cloakroom/node"
)

// clientWith returns a client of the node that uses the token.
func (h *testNode) clientWith(token string, change func(*client.Config)) *client.Client {
	h.t.Helper()
	text, err := client.NewToken([]byte(token))
	if err != nil {
		h.t.Fatal(err)
	}
	cfg := client.Config{Addr: h.url, Token: text}
	if inBubble(h.t) {
		cfg.Transport = h.client.Transport
	}
	if change != nil {
		change(&cfg)
	}
	c, err := client.New(cfg)
	if err != nil {
		h.t.Fatal(err)
	}
	h.t.Cleanup(c.Close)
	return c
}

// subscriber collects the events of a stream.
type subscriber struct {
	t      *testing.T
	events chan client.Event
	stop   func()

	resets          int
	cursor          string
	known           time.Time
	erased, changed map[string]bool
}

func subscribe(t *testing.T, c *client.Client, cursor string) *subscriber {
	ctx, cancel := context.WithCancel(t.Context())
	s := &subscriber{t: t, events: make(chan client.Event, 1000), erased: map[string]bool{}, changed: map[string]bool{}}
	ended := make(chan error, 1)
	go func() { // stop ends it
		ended <- c.Events(ctx, client.Watch{Cursor: cursor}, func(e client.Event) error {
			s.events <- e
			return nil
		})
	}()
	s.stop = func() {
		cancel()
		if err := <-ended; !errors.Is(err, context.Canceled) {
			t.Errorf("the stream ended with %v", err)
		}
	}
	t.Cleanup(cancel)
	return s
}

func TestAnEventStreamAddsNoNegativeTimeToTheLatencyMetric(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t)
		defer subscribe(t, h.clientWith(allToken, nil), "").stop()
		const sum = `cloakroom_request_seconds_sum{route="events"} `
		await(t, "the stream is counted", func() bool { return strings.Contains(h.call("GET", "/metrics", "").body, sum) })
		if strings.Contains(h.call("GET", "/metrics", "").body, sum+"-") {
			t.Error("the time is negative")
		}
	})
}

// readUntil reads events until the condition holds, for at most 30 seconds.
func (s *subscriber) readUntil(what string, holds func() bool) {
	s.t.Helper()
	limit := time.After(30 * time.Second)
	for !holds() {
		select {
		case e := <-s.events:
			s.take(e)
		case <-limit:
			s.t.Fatalf("gave up waiting until %s: %d resets, %d erased, %d changed", what, s.resets, len(s.erased), len(s.changed))
		}
	}
}

func (s *subscriber) take(e client.Event) {
	if e.Reset {
		s.resets++
	}
	for _, id := range e.Erased {
		s.erased[id.String()] = true
	}
	for _, id := range e.Changed {
		s.changed[id.String()] = true
	}
	s.cursor = e.Cursor
	if !e.Known.IsZero() {
		s.known = e.Known
	}
}

// waitCaughtUp waits until the stream has delivered every change acknowledged so far.
func (s *subscriber) waitCaughtUp() {
	s.t.Helper()
	now := time.Now()
	s.readUntil("all is told", func() bool { return s.known.After(now) })
}

func allowEvents(cfg *node.Config) {
	withTwoShops(cfg)
	for i := range cfg.Principals {
		cfg.Principals[i].Grant.Actions = append(cfg.Principals[i].Grant.Actions, actions.Events)
	}
	cfg.Principals = append(cfg.Principals, node.Principal{Name: "nobody", Token: []byte("token-nobody"),
		Grant: directory.Grant{Actions: []actions.Action{actions.Resolve}, AllFields: true, AllDomains: true, Form: directory.FormPlain}})
}

func TestSubscribersGetEventsOfTheirDomains(t *testing.T) {
	t.Parallel()
	secure := httptest.NewTLSServer(nil) // for its certificate
	defer secure.Close()
	h := mustStart(t, func(cfg *node.Config) {
		allowEvents(cfg)
		cfg.TLS = secure.TLS.Clone()
	})
	h.url = strings.Replace(h.url, "http:", "https:", 1)
	overTLS := func(cfg *client.Config) { cfg.Transport = secure.Client().Transport }
	dev := h.clientWith(allToken, overTLS)
	all := subscribe(t, dev, "")
	shop := subscribe(t, h.clientWith("token-shop", overTLS), "")
	all.readUntil("the stream begins", func() bool { return all.resets == 1 })
	shop.readUntil("the stream begins", func() bool { return shop.resets == 1 })

	name := client.Fields{"display_name": client.Text("Ada")}
	there, err1 := dev.Deposit(t.Context(), client.Subject{Domain: "shop", Fields: name})
	elsewhere, err2 := dev.Deposit(t.Context(), client.Subject{Domain: "clinic", Fields: name})
	kept, err3 := dev.Deposit(t.Context(), client.Subject{Domain: "shop", Fields: name})
	if err := errors.Join(err1, err2, err3); err != nil {
		t.Fatal(err)
	}
	for _, id := range []cloakroom.Pseudonym{there.ID, elsewhere.ID, kept.ID} {
		if _, err := dev.Patch(t.Context(), id, "", client.Fields{"email": client.Text("a@example.org")}); err != nil {
			t.Fatal(err)
		}
	}
	for _, id := range []cloakroom.Pseudonym{there.ID, elsewhere.ID} {
		if _, err := dev.Erase(t.Context(), id); err != nil {
			t.Fatal(err)
		}
	}
	begun := time.Now()
	shop.readUntil("it is told", func() bool { return shop.erased[there.ID.String()] })
	if took := time.Since(begun); took > 10*time.Second {
		t.Errorf("told %v after the erasure was acknowledged", took)
	}
	all.waitCaughtUp()
	shop.waitCaughtUp()
	if len(shop.erased) != 1 || !shop.changed[kept.ID.String()] || shop.changed[elsewhere.ID.String()] || shop.erased[elsewhere.ID.String()] {
		t.Errorf("the shop was told of %d erased and %d changed", len(shop.erased), len(shop.changed))
	}
	if len(all.erased) != 2 || !all.changed[kept.ID.String()] {
		t.Errorf("who may see all was told of %d erased and %d changed", len(all.erased), len(all.changed))
	}
	all.stop()
	shop.stop()
	if _, err := dev.Deposit(t.Context(), client.Subject{Fields: name}); err != nil {
		t.Fatal(err)
	}
}

// Each domain receives its own pseudonym of the person.
func TestSubscribersGetTheirOwnPseudonym(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t, allowEvents)
		who := newKey()
		shop, clinic := subscribe(t, h.clientWith("token-shop", nil), ""), subscribe(t, h.clientWith("token-clinic", nil), "")
		shop.waitCaughtUp()
		clinic.waitCaughtUp()
		inShop := h.upsert(201, upsertBody(who, "shop", "Ada"), asShop...)
		inClinic := h.upsert(201, upsertBody(who, "clinic", "Ada"), asClinic...)
		h.call("DELETE", "/v1/subjects/"+inShop.ID, "", asShop...).want(t, 200, "")
		shop.waitCaughtUp()
		clinic.waitCaughtUp()
		if len(shop.erased) != 1 || !shop.erased[inShop.ID] {
			t.Errorf("the shop was told of %d erased", len(shop.erased))
		}
		if len(clinic.erased) != 1 || !clinic.erased[inClinic.ID] || clinic.erased[inShop.ID] || clinic.changed[inShop.ID] {
			t.Errorf("the clinic was told of %d erased", len(clinic.erased))
		}
		shop.stop()
		clinic.stop()
	})
}

func TestAForgedCursorIsRefusedAndAnotherPrincipalOrSchemaResetsTheStream(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h, stranger := mustStart(t, allowEvents), mustStart(t)
		first := subscribe(t, h.clientWith(allToken, nil), "")
		first.waitCaughtUp()
		first.stop()
		other := subscribe(t, stranger.clientWith(allToken, nil), "")
		other.waitCaughtUp()
		other.stop()
		flipped := []byte(first.cursor)
		flipped[len(flipped)/2] ^= 1
		for name, cursor := range map[string]string{
			"of another cluster": other.cursor, "forged": strings.Repeat("A", 80), "changed": string(flipped), "cut off": first.cursor[:20],
		} {
			if a := h.call("GET", "/v1/events", "", "Last-Event-ID", cursor); a.status != 400 {
				t.Errorf("a cursor %s: status %d, want 400", name, a.status)
			}
		}
		h.call("GET", "/v1/events", "", "Authorization", "Bearer token-nobody").want(t, 403, "denied")

		resets := func(token, cursor string) int {
			s := subscribe(t, h.clientWith(token, nil), cursor)
			defer s.stop()
			s.waitCaughtUp()
			return s.resets
		}
		if n := resets(allToken, first.cursor); n != 0 {
			t.Errorf("one's own cursor: %d resets", n)
		}
		if n := resets("token-shop", first.cursor); n != 1 {
			t.Errorf("the cursor of another principal: %d resets, want 1", n)
		}
		// A change of the rules resets the stream, because a subscriber may have cached what only the old rules allowed.
		running := subscribe(t, h.clientWith(allToken, nil), first.cursor)
		running.waitCaughtUp()
		body := `{"epoch":1,"fields":[{"name":"display_name","type":"text","purposes":["display"],"max_retention":"87600h"}]}`
		h.call("PUT", "/v1/schema", body).want(t, 200, "")
		running.readUntil("it begins anew", func() bool { return running.resets == 1 })
		running.stop()
		if n := resets(allToken, first.cursor); n != 1 {
			t.Errorf("a cursor from before a change of the schema: %d resets, want 1", n)
		}
	})
}

func TestEventStreamStartEndAndDenialAreAuditedWithoutPseudonyms(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t, allowEvents)
		d := h.deposit(ada)
		s := subscribe(t, h.clientWith(allToken, nil), "")
		s.waitCaughtUp()
		h.call("DELETE", "/v1/subjects/"+d.ID, "").want(t, 200, "")
		s.waitCaughtUp()
		s.stop()
		h.call("GET", "/v1/events", "", "Authorization", "Bearer token-nobody").want(t, 403, "denied")
		await(t, "the end of the stream is recorded", func() bool {
			return strings.Contains(h.node.AuditLines(), `"principal":"dev","action":"events","asked":0,"found":1,"missing":0,"outcome":"ok"`)
		})
		lines := h.node.AuditLines()
		for _, want := range []string{
			`"principal":"dev","action":"events","asked":0,"found":0,"missing":0,"outcome":"intent"`,
			`"principal":"nobody","action":"events","asked":0,"found":0,"missing":0,"outcome":"denied"`,
		} {
			if !strings.Contains(lines, want) {
				t.Errorf("no audit entry with %s", want)
			}
		}
		if strings.Contains(lines, d.ID) {
			t.Error("the audit log holds a pseudonym")
		}
	})
}

func TestTheAuditLogSaysWhyAStreamEnded(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t, allowEvents)
		revoke := sync.OnceValue(func() error { return h.node.Revoke(t.Context(), "shop") })
		err := h.clientWith("token-shop", nil).Events(t.Context(), client.Watch{}, func(client.Event) error { return revoke() })
		if !errors.Is(err, cloakroom.ErrUnauthenticated) {
			t.Errorf("revoked: %v", err)
		}
		await(t, "the end of the stream is recorded", func() bool {
			return strings.Contains(h.node.AuditLines(), `"principal":"shop","action":"events","asked":0,"found":0,"missing":0,"outcome":"unauthenticated"`)
		})
	})
}

func TestCursorResumesAtAnotherNode(t *testing.T) {
	bubble(t, func(t *testing.T) {
		nodes := mustStartCluster(t, 3)
		var ids []string
		for range 20 {
			ids = append(ids, nodes[0].deposit(ada).ID)
		}
		s := subscribe(t, nodes[0].clientWith(allToken, nil), "")
		s.waitCaughtUp()
		nodes[1].call("DELETE", "/v1/subjects/"+ids[0], "").want(t, 200, "")
		s.readUntil("the first is told", func() bool { return s.erased[ids[0]] })
		s.stop()
		address := nodes[0].node.ClusterAddr()
		nodes[0].crash()
		for _, id := range ids[1:] {
			nodes[1].call("DELETE", "/v1/subjects/"+id, "").want(t, 200, "")
		}
		next := subscribe(t, nodes[2].clientWith(allToken, nil), s.cursor)
		next.waitCaughtUp()
		if next.resets != 0 || len(next.erased) != len(ids)-1 {
			t.Errorf("at another node: %d resets, %d erased; want 0 and %d", next.resets, len(next.erased), len(ids)-1)
		}
		next.stop()
		// A restarted node knows either all changes from before its restart or none.
		nodes[0] = mustStart(t, joining(nodes[1:], "n1", address))
		waitSettled(t, nodes)
		late := nodes[1].deposit(ada).ID
		back := subscribe(t, nodes[0].clientWith(allToken, nil), s.cursor)
		back.waitCaughtUp()
		nodes[1].call("DELETE", "/v1/subjects/"+late, "").want(t, 200, "")
		back.readUntil("the last is told", func() bool { return back.erased[late] })
		if back.resets == 0 && len(back.erased) != len(ids) {
			t.Errorf("at a node that came back: %d of %d erased, and no reset", len(back.erased), len(ids))
		}
		back.stop()
	})
}

// With four nodes, each lacks some shards. Subscribers at every node still get all events.
func TestSubscribersGetEventsOfShardsThatTheirNodeDoesNotHold(t *testing.T) {
	bubble(t, func(t *testing.T) {
		nodes := mustStartCluster(t, 4, withShards(4))
		elsewhere := 0
		for _, g := range nodes[0].node.Health().Groups[1:] {
			elsewhere += len(nodes) - len(g.Voters)
		}
		if elsewhere == 0 {
			t.Fatal("every node has every shard")
		}
		var ids []string
		for i := range 40 {
			ids = append(ids, nodes[i%4].deposit(ada).ID)
		}
		var all []*subscriber
		for _, h := range nodes {
			s := subscribe(t, h.clientWith(allToken, nil), "")
			s.waitCaughtUp()
			all = append(all, s)
		}
		before := make([]int, len(all))
		for i, s := range all {
			before[i] = s.resets
		}
		for i, id := range ids {
			nodes[i%4].call("DELETE", "/v1/subjects/"+id, "").want(t, 200, "")
		}
		for i, s := range all {
			s.waitCaughtUp()
			if len(s.erased) != len(ids) || s.resets != before[i] {
				t.Errorf("node %d told of %d of %d erased, and had %d gaps", i+1, len(s.erased), len(ids), s.resets-before[i])
			}
			s.stop()
		}
	})
}

// A client's cache never serves a value that was erased at another node for longer than its documented
// limit, and usually drops it at once.
func TestTheClientsCacheForgetsTheErased(t *testing.T) {
	bubble(t, func(t *testing.T) {
		const silence = 3 * time.Second
		nodes := mustStartCluster(t, 3, allowEvents, withOperators)
		c := nodes[2].clientWith(allToken, func(cfg *client.Config) { cfg.Cache = &client.CacheConfig{Silence: silence} })
		q := client.Query{Fields: []string{"display_name"}}
		var ids []cloakroom.Pseudonym
		for range 10 {
			id, err := cloakroom.ParsePseudonym([]byte(nodes[0].deposit(ada).ID))
			if err != nil {
				t.Fatal(err)
			}
			ids = append(ids, id)
		}
		await(t, "the cache answers all", func() bool {
			before := c.CacheStats().Hits
			if _, err := c.Resolve(t.Context(), ids, q); err != nil {
				t.Fatal(err)
			}
			return c.CacheStats().Hits == before+uint64(len(ids))
		})
		erased := make(map[cloakroom.Pseudonym]time.Time)
		for i, id := range ids {
			nodes[i%2].call("DELETE", "/v1/subjects/"+id.String(), "").want(t, 200, "")
			erased[id] = time.Now()
		}
		await(t, "the erased are missing", func() bool {
			for id, at := range erased {
				asked := time.Now()
				got, err := c.Resolve(t.Context(), []cloakroom.Pseudonym{id}, q)
				if err != nil {
					t.Fatal(err)
				}
				if _, found := got.Subjects[id]; found && asked.Sub(at) > silence {
					t.Fatalf("served %v after the erasure was acknowledged", asked.Sub(at))
				}
				if slices.Contains(got.Missing, id) {
					delete(erased, id)
				}
			}
			return len(erased) == 0
		})
	})
}

// Open streams do not delay a node's shutdown.
func TestOpenStreamsDoNotDelayShutdown(t *testing.T) {
	t.Parallel()
	for name, stop := range map[string]func(*node.Node) error{"close": (*node.Node).Close, "kill": (*node.Node).Kill} {
		t.Run(name, func(t *testing.T) {
			h := mustStart(t)
			for range 5 {
				req, err := http.NewRequestWithContext(t.Context(), "GET", h.url+"/v1/events", nil)
				if err != nil {
					t.Fatal(err)
				}
				req.Header.Set("Authorization", "Bearer "+allToken)
				resp, err := h.client.Do(req)
				if err != nil || resp.StatusCode != 200 {
					t.Fatalf("subscribe: %v", err)
				}
				defer resp.Body.Close() // nobody reads it
			}
			page := h.call("GET", "/metrics", "").want(t, 200, "").body
			if want := fmt.Sprintf("\ncloakroom_event_streams %d\n", 5); !strings.Contains(page, want) {
				t.Errorf("the metrics lack %q", want)
			}
			begun := time.Now()
			if err := stop(h.node); err != nil {
				t.Error(err)
			}
			if took := time.Since(begun); took > 30*time.Second {
				t.Errorf("took %v", took)
			}
		})
	}
}
