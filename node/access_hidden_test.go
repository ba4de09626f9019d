package node_test

import (
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/internal/actions"
	"cloakroom/internal/sysapi"
	"cloakroom/node"
)

type exception struct {
	name    string
	applies func(p *clusterPair, r *request) bool
}

// exceptions lists what an answer may reveal about people whom the caller may not see. SECURITY.md has the same
// list. The test sends no request to which one applies, and leaves those to
// TestAnAnswerAboutAHiddenPersonIsInTheirHistory. Those without a function are masked, or need other actions.
var exceptions = []exception{
	{"Taken values", func(p *clusterPair, r *request) bool {
		return slices.ContainsFunc(r.emails, func(email string) bool { return p.sides[0].taken[email] != p.sides[1].taken[email] })
	}},
	{"Repeated keys", nil},
	{"Duplicates", nil},
	{"Used ids", func(p *clusterPair, r *request) bool {
		return r.creates && slices.ContainsFunc(r.people, func(who *person) bool { return who.states[0].usesID() != who.states[1].usesID() })
	}},
	{"Known sources", func(p *clusterPair, r *request) bool { return r.source != nil && r.source.hidden() && r.writer }},
	{"People of the caller's domains", func(p *clusterPair, r *request) bool {
		about := append(slices.Clip(r.people), r.source)
		return (r.writer || r.source != nil && !p.spent) && !p.addsOnly && slices.ContainsFunc(about, (*person).hiddenInDomain)
	}},
	{"Sizes", nil},
	{"Versions", nil},
	{"Counts", nil},
	{"Tombstones", nil},
	{"Time", nil},
}

func TestSecurityMdListsTheSameInformationLeaksAsTheTestsAllow(t *testing.T) {
	t.Parallel()
	text, err := os.ReadFile("../SECURITY.md")
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(text), "### What answers reveal\n")
	section, _, _ = strings.Cut(section, "\n#")
	var got, want []string
	for _, match := range regexp.MustCompile(`(?m)^- \*\*(.*?)\.\*\*`).FindAllStringSubmatch(section, -1) {
		got = append(got, match[1])
	}
	for _, e := range exceptions {
		want = append(want, e.name)
	}
	if !slices.Equal(got, want) {
		t.Errorf("SECURITY.md lists %q, want %q", got, want)
	}
}

// Two clusters have the same keys, and differ only in what their callers may not see. The callers send both the same
// random requests, and must get the same answers. SEED=… tries other clusters and requests.
func TestAnswersDoNotDependOnHiddenPeople(t *testing.T) {
	t.Parallel()
	seed, _ := strconv.ParseUint(cmp.Or(os.Getenv("SEED"), "1"), 10, 64)
	foreign := []personState{inClinic, erasedInClinic, heldInClinic, scheduledInClinic, restrictedInClinic}
	requests := 700
	if testing.Short() {
		requests = 150
	}
	served := map[string]bool{}
	for _, c := range []struct {
		name string
		clusterPair
	}{
		{"other domains", clusterPair{states: append(foreign, notStored), events: true}},
		{"other domains and fields", clusterPair{states: foreign, lacksField: true}},
		{"erased, expired and restricted people", clusterPair{states: []personState{notStored, erased, expired, scheduled, restricted, inClinic}}},
		{"people beyond a spent budget", clusterPair{states: []personState{notStored, stored, stored, inClinic}, spent: true}},
		{"the values of everybody", clusterPair{states: []personState{stored, stored, restricted, inClinic}, addsOnly: true}},
	} {
		t.Run(c.name, func(t *testing.T) {
			sequentialBubble(t, func(t *testing.T) {
				c.start(t, seed)
				c.run(requests, served)
			})
		})
	}
	for _, route := range dataRoutes(t) {
		if !served[route] && seed == 1 && !testing.Short() && !t.Failed() {
			t.Errorf("no request to %s succeeded", route)
		}
	}
}

// dataRoutes returns the routes of openapi.yaml that concern people. It leaves out /v1/duplicates, which
// refuses every caller from whom somebody is hidden.
func dataRoutes(t *testing.T) (routes []string) {
	text, err := os.ReadFile("../docs/openapi.yaml")
	if err != nil {
		t.Fatal(err)
	}
	others := regexp.MustCompile(`^/(v1/(schema|token|keys|sys|duplicates|backup)|livez|readyz|metrics)`)
	path := ""
	for _, match := range regexp.MustCompile(`(?m)^  (/\S+):$|^    (get|put|post|patch|delete):$`).FindAllStringSubmatch(string(text), -1) {
		if path = cmp.Or(match[1], path); match[2] != "" && !others.MatchString(path) {
			routes = append(routes, strings.ToUpper(match[2])+" "+path)
		}
	}
	return routes
}

// personState is what one cluster holds about a person. The callers have the domain shop.
type personState int

const (
	visible personState = iota
	notStored
	stored
	erased
	expired
	scheduled
	restricted
	provisional
	held
	valuesExpired // the unique values have expired, and the person has not
	inClinic
	erasedInClinic
	heldInClinic
	scheduledInClinic
	restrictedInClinic
)

func (s personState) usesID() bool { return s != notStored && s != expired }

type person struct {
	ids    [2]string // in each cluster
	source string
	states [2]personState
}

func (p *person) hidden() bool { return p.states[0] != visible }

func (p *person) hiddenInDomain() bool {
	return p != nil && slices.ContainsFunc(p.states[:], func(s personState) bool { return s >= stored && s < inClinic })
}

// clusterPair is two clusters of one node, and the callers that both have.
type clusterPair struct {
	states     []personState // each cluster draws the state of each hidden person from these
	lacksField bool          // the callers' grants lack the field national_id
	spent      bool          // the callers have spent their budgets on the visible people
	addsOnly   bool          // the only caller may add people, and nothing else
	events     bool

	t       *testing.T
	random  *rand.Rand
	sides   [2]*side
	people  []*person
	callers []string

	lastErased *person

	round *round // if set, requests concern only its people
}

// side is one cluster of a pair.
type side struct {
	*testNode
	index   int
	browser *testNode
	taken   map[string]bool // the addresses of hidden people
}

const shards, visiblePeople, hiddenPeople = 3, 8, 16

// seededReader gives both clusters the same keys, and so the same order of hits.
type seededReader struct {
	mu     sync.Mutex
	stream *rand.ChaCha8
}

func (r *seededReader) Read(b []byte) (int, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.stream.Read(b)
}

func (p *clusterPair) start(t *testing.T, seed uint64) {
	p.t, p.random = t, rand.New(rand.NewPCG(seed, 0))
	for i := range visiblePeople + hiddenPeople {
		id := p.newID()
		who := &person{ids: [2]string{id, id}, source: fmt.Sprint("source-", i)}
		if i >= visiblePeople {
			who.states = [2]personState{pick(p.random, p.states), pick(p.random, p.states)}
		}
		p.people = append(p.people, who)
	}
	for i := range p.sides {
		var c clock
		s := &side{index: i, taken: map[string]bool{}}
		s.testNode = mustStart(t, func(cfg *node.Config) {
			p.configure(cfg)
			cfg.Now, cfg.Random = c.now, &seededReader{stream: rand.NewChaCha8([32]byte{byte(seed)})}
		})
		p.sides[i], s.browser = s, s.browserListener()
		s.fill(p)
		if slices.Contains(p.states, expired) {
			c.advance(2 * time.Hour)
			s.awaitShardTimes(&c)
		}
		s.searchAll(contains("an"))
		s.searchAll(hasEmail("nobody@example.org"))
		if p.addsOnly {
			s.createWithApprovals(1, sysapi.Grant{Name: "intake", Actions: []string{"deposit"}, AllFields: true, Domains: []string{"shop"}})
			p.callers = []string{"intake"}
		}
		for _, caller := range p.callers {
			for k := 0; p.spent && k < visiblePeople; k++ {
				s.resolve(p.people[k].ids[i:i+1], `["display_name"]`, asCaller(caller)...)
			}
		}
	}
}

func (p *clusterPair) newID() string {
	var id cloakroom.Pseudonym
	for i := range id {
		id[i] = byte(p.random.Uint32())
	}
	id.SetRandomForm()
	return id.String()
}

// asCaller returns the headers of a caller, which is a principal's name or "principal/actor".
func asCaller(caller string) []string {
	name, actor, _ := strings.Cut(caller, "/")
	return []string{"Authorization", "Bearer token-" + name, "Cloakroom-Actor", cmp.Or(actor, "staff-1")}
}

// configure adds callers whose budgets run out at different moments.
func (p *clusterPair) configure(cfg *node.Config) {
	withOperators(cfg)
	withSearch(cfg)
	withUniqueEmail(cfg)
	cfg.Schema[1].Search, cfg.Schema[1].Compare = directory.Partial, directory.Canonical
	cfg.Schema[2].Search, cfg.Schema[2].Region = directory.Partial, "DE"
	cfg.Shards, cfg.Domains = shards, []string{"shop", "clinic"}
	cfg.Schema[4].MaxBytes, cfg.Schema[5].MaxBytes = 40_000, 40_000
	p.callers = nil
	for i, people := range []int{0, 0, 1, 3, 6, 12, 25} {
		grant := directory.Grant{
			Actions: []actions.Action{actions.Deposit, actions.Update, actions.Resolve, actions.Read, actions.Search, actions.Erase,
				actions.Rights, actions.Delegate, actions.Events},
			AllFields: true, Domains: node.DomainNumbers(1), Issuers: []string{issuer}, Form: directory.FormPlain,
		}
		if p.lacksField {
			grant.AllFields, grant.Fields = false, []cloakroom.FieldNumber{2, 3, 4, 5, 7}
		}
		if p.spent {
			people = visiblePeople
		}
		if budget := []directory.Budget{{People: people, Seconds: 3600}}; people > 0 && i%3 == 0 {
			grant.ActorBudgets, grant.RequireActor = budget, true
		} else if people > 0 {
			grant.Budgets = budget
		}
		if i%2 == 1 {
			grant.ChangeBudgets, grant.EraseBudgets = []directory.Budget{{People: i, Seconds: 3600}}, []directory.Budget{{People: 1, Seconds: 3600}}
		}
		name := fmt.Sprint("caller-", i)
		p.callers = append(p.callers, name)
		cfg.Principals = append(cfg.Principals, node.Principal{Name: name, Token: []byte("token-" + name), Grant: grant})
	}
}

// fill stores the people. The visible ones are the same in both clusters, but for a field that the callers lack.
func (s *side) fill(p *clusterPair) {
	addresses := p.random.Perm(hiddenPeople)
	for i, who := range p.people {
		d, state := deposited{ID: who.ids[s.index]}, who.states[s.index]
		body := map[string]any{"domain": "shop"}
		fields := map[string]any{"display_name": someNames[i%len(someNames)], "email": fmt.Sprint("visible", i, "@example.org")}
		if who.hidden() {
			fields["display_name"], fields["email"] = pick(p.random, someNames), fmt.Sprint("hidden", addresses[i-visiblePeople], "@example.org")
			fields["national_id"] = strings.Repeat("7", pick(p.random, []int{1, 39_000}))
			s.taken[fields["email"].(string)] = state.usesID() && !slices.Contains([]personState{erased, erasedInClinic, scheduled, scheduledInClinic}, state)
		} else if p.lacksField && p.random.IntN(2) == 0 {
			fields["national_id"] = fmt.Sprint(p.random.Int())
		}
		switch body["fields"] = fields; {
		case state == notStored:
			continue
		case state == expired:
			body["ttl"] = "1h"
		case state >= inClinic, i == 0:
			body["domain"] = "clinic"
		}
		s.callSubject("PUT", d, "", quoted(body)).want(s.t, 201, "")
		s.tie(d, sourceMember(issuer, who.source)).want(s.t, 200, "")
		switch {
		case i == 0: // the callers know this one by a secondary pseudonym
			who.ids[s.index] = s.post("", 201, upsertBody(who.source, "shop", "Zed")).ID
		case i == 1, state == heldInClinic:
			s.setFlags(d, `{"hold":true}`)
		case state == erased, state == erasedInClinic:
			s.callSubject("DELETE", d, "", "").want(s.t, 200, "")
		case state == scheduled, state == scheduledInClinic:
			s.scheduleErasure(d)
		case state == restricted, state == restrictedInClinic:
			s.setFlags(d, `{"restrictions":{"*":true}}`)
		}
	}
	for i := range p.random.IntN(4) { // nobody has their pseudonyms
		canary := s.deposit(`{"domain":"shop",` + withName(pick(p.random, someNames))[1:])
		s.addCanary(canary.ID, sysapi.Canary{Name: fmt.Sprint("canary-", i), Suspend: true})
	}
}

// run sends n random requests to both clusters, and notes the routes that have served one.
func (p *clusterPair) run(n int, served map[string]bool) {
	var streams [2]*subscriber
	for i := 0; p.events && i < len(streams); i++ {
		streams[i] = subscribe(p.t, p.sides[i].clientWith("token-caller-0", nil), "")
		defer streams[i].stop()
		streams[i].waitCaughtUp()
	}
	for step := 0; step < n; {
		r := p.newRequest()
		if slices.ContainsFunc(exceptions, func(e exception) bool { return e.applies != nil && e.applies(p, r) }) {
			continue
		}
		step++
		var masked [2]string
		var last [2]response
		for i, s := range p.sides {
			for _, last[i] = range r.send(s) {
				masked[i] += p.mask(s, last[i])
			}
		}
		if masked[0] != masked[1] {
			p.t.Fatalf("request %d of %s: %s %.600s\none cluster answers\n%.3000s\nand the other\n%.3000s", step, r.caller, r.route, r.body(p.sides[0]), masked[0], masked[1])
		}
		served[r.route] = served[r.route] || last[0].status < 300
		p.learn(r, last)
		if who := pick(p.random, p.people); who.states[0] == inClinic { // hidden people change too
			p.sides[0].callSubject("PATCH", deposited{ID: who.ids[0]}, "", withName(pick(p.random, someNames))).want(p.t, 200, "")
		}
	}
	if p.events {
		p.compareEvents(streams)
		served["GET /v1/events"] = true
	}
}

// learn notes the person whom a request has erased or created.
func (p *clusterPair) learn(r *request, answers [2]response) {
	if r.route == "DELETE /v1/subjects/{id}" && answers[0].status == 200 {
		p.lastErased = r.people[0]
	}
	for i, a := range answers {
		if strings.HasSuffix(r.route, bySource) && a.status == 201 { // a list of everybody would sort them by their random pseudonym
			var d deposited
			a.decode(p.t, &d)
			p.sides[i].setFlags(d, `{"restrictions":{"*":true}}`)
		}
	}
	if r.route == "POST /v1/subjects" && answers[0].status == 201 && !p.addsOnly {
		who := &person{source: fmt.Sprint("source-", len(p.people))}
		for i, a := range answers {
			var d deposited
			a.decode(p.t, &d)
			who.ids[i] = d.ID
		}
		if who.ids[0] != who.ids[1] {
			p.t.Fatal("the clusters have different keys")
		}
		p.people = append(p.people, who)
	}
}

func (p *clusterPair) compareEvents(streams [2]*subscriber) {
	var told [2][]string
	for i, s := range streams {
		s.waitCaughtUp()
		for id := range s.changed {
			if !s.erased[id] { // a stream may skip a change that an erasure follows
				told[i] = append(told[i], "changed "+p.maskIDs(p.sides[i], id))
			}
		}
		for id := range s.erased {
			told[i] = append(told[i], "erased "+p.maskIDs(p.sides[i], id))
		}
		slices.Sort(told[i])
	}
	if !slices.Equal(told[0], told[1]) || len(told[0]) == 0 {
		p.t.Errorf("one stream tells %v, and the other %v", told[0], told[1])
	}
}

var (
	anyID       = regexp.MustCompile(`[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}`)
	anyTime     = regexp.MustCompile(`\d{4}-\d\d-\d\dT[\d:.]+Z|again in [\dhms]+`)
	opaqueValue = regexp.MustCompile(`"(version|cursor|grant|signed|signature|request|instance)":"[^"]+"`)
)

// mask returns a response without its ids, times and opaque values. Whether they are present still shows.
func (p *clusterPair) mask(s *side, a response) string {
	text := fmt.Sprintln(a.status)
	for _, name := range slices.Sorted(maps.Keys(a.header)) {
		if text += name; !slices.Contains([]string{"Date", "Etag", "Cloakroom-Index", "Retry-After", "Content-Length"}, name) {
			text += fmt.Sprint(a.header[name])
		}
		text += "\n"
	}
	text = opaqueValue.ReplaceAllString(text+a.body+"\n", `"$1":"…"`)
	return p.maskIDs(s, anyTime.ReplaceAllString(text, "…"))
}

func (p *clusterPair) maskIDs(s *side, text string) string {
	return anyID.ReplaceAllStringFunc(text, func(id string) string {
		return fmt.Sprint("person ", slices.IndexFunc(p.people, func(who *person) bool { return who.ids[s.index] == id }))
	})
}

func pick[T any](random *rand.Rand, list []T) T { return list[random.IntN(len(list))] }
