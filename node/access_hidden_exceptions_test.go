package node_test

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/internal/actions"
	"cloakroom/internal/sysapi"
	"cloakroom/node"
)

// In each round, two clusters differ in one new hidden person, and get the same random requests about that person. If
// the answers differ, the person's history must name the caller. An answer about a value must also count against the
// budget, be in the list for a breach, and raise a canary's alarm. SEED=… tries other rounds.
func TestAnAnswerAboutAHiddenPersonIsInTheirHistory(t *testing.T) {
	t.Parallel()
	seed, _ := strconv.ParseUint(cmp.Or(os.Getenv("SEED"), "1"), 10, 64)
	count := 900
	if testing.Short() {
		count = 90
	}
	sequentialBubble(t, func(t *testing.T) {
		p := &clusterPair{t: t, random: rand.New(rand.NewPCG(seed, 1)), states: []personState{scheduled}}
		var c clock
		p.startEmpty(seed, &c)
		var rounds []*round
		for number := range count {
			rounds = append(rounds, p.newRound(number))
		}
		c.advance(2 * time.Hour)
		for _, s := range p.sides {
			s.awaitShardTimes(&c)
			s.spendChangeBudget()
		}
		for _, r := range rounds {
			r.play()
		}
	})
}

// round is a hidden person, and the requests that try to learn about them.
type round struct {
	*clusterPair
	number        int
	hidden, known *person
	caller        string // "principal/actor", with an actor of the round's own
	canary        bool

	what string                      // describes the round for a failure
	ask  func(s *side) (told string) // sends the requests
	// check gets the round if the answers differ. If it is nil, they must not differ.
	check func()
}

// startEmpty starts both clusters without people. Their schema has two unique fields.
func (p *clusterPair) startEmpty(seed uint64, c *clock) {
	for i := range p.sides {
		s := &side{index: i}
		s.testNode = mustStart(p.t, withSearch, withUniqueEmail, withGuessers, withClock(c), func(cfg *node.Config) {
			cfg.Schema[4].Unique = true
			cfg.Shards = shards
			cfg.Domains = []string{"shop", "clinic"}
			cfg.Audit.RingBytes = 128 << 10 // each check searches the whole log
			cfg.Random = &seededReader{stream: rand.NewChaCha8([32]byte{byte(seed)})}
		})
		s.browser = s.browserListener()
		p.sides[i] = s
	}
}

// withGuessers adds the callers of the rounds. Each of their actors may read one person.
func withGuessers(cfg *node.Config) {
	onePerson := []directory.Budget{{People: 1, Seconds: 3600}}
	add := func(name string, change func(*directory.Grant), list ...actions.Action) {
		grant := directory.Grant{Actions: append(list, actions.Deposit, actions.Resolve), AllFields: true,
			Domains: node.DomainNumbers(1), Issuers: []string{issuer}, Form: directory.FormPlain, ActorBudgets: onePerson, RequireActor: true}
		change(&grant)
		cfg.Principals = append(cfg.Principals, node.Principal{Name: name, Token: []byte("token-" + name), Grant: grant})
	}
	allDomains := func(g *directory.Grant) {
		g.Domains = nil
		g.AllDomains = true
	}
	all := []actions.Action{actions.Update, actions.Read, actions.Erase, actions.Rights, actions.Delegate}
	add("writer", func(*directory.Grant) {}, all...)
	add("limited", func(g *directory.Grant) { g.ChangeBudgets = onePerson }, all...)
	add("desk", allDomains, actions.Rights)
	add("masked-desk", func(g *directory.Grant) {
		allDomains(g)
		g.Form = directory.FormMasked
	}, actions.Rights)
	add("migrate", func(*directory.Grant) {}, actions.SchemaWrite)
}

func (s *side) awaitShardTimes(c *clock) {
	for shard := range cloakroom.ShardID(shards) {
		await(s.t, "the shard has the time", func() bool { return c.now().Sub(s.node.ShardTime(shard)) < time.Minute })
	}
}

// spendChangeBudget lets the principal limited change nobody else.
func (s *side) spendChangeBudget() {
	d := s.deposit(`{"domain":"shop",` + withName("Anna")[1:])
	s.callSubject("PATCH", d, "", withName("Ivo"), asCaller("limited")...).want(s.t, 200, "")
}

// newRound stores the people of a round in both clusters.
func (p *clusterPair) newRound(number int) *round {
	r := &round{clusterPair: p, number: number}
	r.hidden = r.newPerson("hidden")
	r.known = r.newPerson("known")
	r.callAs("writer")
	kinds := []func(){r.guessState, r.guessState, r.guessState, r.guessState, r.guessValue, r.guessValue, r.guessBody, r.guessBody}
	switch number % 30 { // these read everybody, so they are rare
	case 0, 1:
		r.guessByDuplicates(number%2 == 0)
	case 2:
		r.guessBySchemaChange()
	default:
		pick(p.random, kinds)()
	}
	return r
}

func (r *round) newPerson(role string) *person {
	id := r.newID()
	return &person{ids: [2]string{id, id}, source: fmt.Sprint(role, "-", r.number)}
}

func (r *round) callAs(principal string) { r.caller = fmt.Sprint(principal, "/actor-", r.number) }

func (r *round) oneIn(n int) bool { return r.random.IntN(n) == 0 }

// value returns a value of a unique field that no other round has.
func (r *round) value(field, word string) string {
	if field == "email" {
		return fmt.Sprint(word, r.number, "@example.org")
	}
	return fmt.Sprint(word, "-", r.number)
}

// valuesOf returns the fields of a person whose unique values are made from word.
func (r *round) valuesOf(word string) map[string]any {
	return map[string]any{"display_name": "Anna", "email": r.value("email", word), "national_id": r.value("national_id", word)}
}

// store gives a person that state in one cluster.
func (r *round) store(s *side, who *person, state personState, fields map[string]any) {
	d := deposited{ID: who.ids[s.index]}
	body := map[string]any{"domain": "shop", "fields": fields}
	switch {
	case state == expired:
		body["ttl"] = "1h"
	case state == valuesExpired:
		body["ttl"] = map[string]string{"email": "1h", "national_id": "1h"}
	case state == provisional:
		body["provisional"] = true
	case state >= inClinic:
		body["domain"] = "clinic"
	}
	s.callSubject("PUT", d, "", quoted(body)).want(r.t, 201, "")
	if state != provisional {
		s.tie(d, sourceMember(issuer, who.source)).want(r.t, 200, "")
	}
	if r.canary && who == r.hidden {
		s.addCanary(d.ID, sysapi.Canary{Name: r.hidden.source, Suspend: true})
	}
	switch state {
	case held, heldInClinic:
		s.setFlags(d, `{"hold":true}`)
	case erased, erasedInClinic:
		s.callSubject("DELETE", d, "", "").want(r.t, 200, "")
	case scheduled, scheduledInClinic:
		s.scheduleErasure(d)
	case restricted, restrictedInClinic:
		s.setFlags(d, `{"restrictions":{"*":true}}`)
	}
}

// play sends the round's requests to both clusters, and checks the answers.
func (r *round) play() {
	r.people = []*person{r.hidden, r.known}
	var told [2]string
	for i, s := range r.sides {
		told[i] = r.ask(s)
	}
	if told[0] == told[1] {
		return
	}
	r.what = fmt.Sprintf("round %d, %s: %.500s\none cluster answers\n%.800s\nand the other\n%.800s", r.number, r.caller, r.what, told[0], told[1])
	if r.check == nil {
		r.t.Fatalf("the answers differ in %s", r.what)
	}
	r.check()
}

// send sends a request as the round's caller.
func (r *round) send(s *side, route string, body any, headers ...string) response {
	method, path, _ := strings.Cut(route, " ")
	text := ""
	if body != nil {
		text = quoted(body)
	}
	return s.callWithRetry(method, path, text, append(asCaller(r.caller), headers...)...)
}

// wantNamed checks that the hidden person's history has a call of the round.
func (r *round) wantNamed(s *side) {
	_, actor, _ := strings.Cut(r.caller, "/")
	found := s.node.Trail().History(r.t.Context(), idOf(r.t, r.hidden.ids[s.index]), sysapi.ReadersQuery{Actor: actor})
	if len(found.Reads)+len(found.History) == 0 {
		r.t.Fatalf("the person's history does not name the call of %s", r.what)
	}
}

// counted reports whether the round has used the budget of its actor. It uses that budget itself.
func (r *round) counted(s *side) bool {
	return r.send(s, "POST /v1/resolve", map[string]any{"ids": []string{r.newID()}, "fields": []string{"email"}}).status == 429
}

// wantListed checks that the list for a breach has the hidden person.
func (r *round) wantListed(s *side) {
	principal, _, _ := strings.Cut(r.caller, "/")
	list := s.node.Trail().Seen(r.t.Context(), principal, time.Time{}, time.Time{}, nil)
	if !slices.ContainsFunc(list.People, func(p sysapi.SeenPerson) bool { return p.ID == r.hidden.ids[s.index] }) {
		r.t.Fatalf("the list for a breach lacks the person of %s", r.what)
	}
}

// wantGuess checks that a cluster has recorded the round as a read of the hidden person.
func (r *round) wantGuess(s *side, charged bool) {
	r.wantNamed(s)
	r.wantListed(s)
	if charged && !r.counted(s) {
		r.t.Fatalf("the budget has not counted %s", r.what)
	}
	if r.canary {
		await(r.t, "an alarm for "+r.what, func() bool {
			return strings.Contains(s.completeAuditLines(), `"action":"canary","target":"`+r.hidden.source+`"`)
		})
	}
}
