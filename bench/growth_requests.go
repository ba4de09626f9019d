package bench

import (
	"context"
	"fmt"
	"slices"
	"time"

	"cloakroom/bench/internal/load"
	"cloakroom/internal/wait"
)

// A run has one request for this many stored people. At full size, each run then takes a second or more of processor time.
const (
	peoplePerPage  = 20
	peoplePerLogin = 50
	peoplePerMiss  = 100 // a login that finds nobody
	peoplePerWrite = 200
)

const (
	pageRow = "a page of 100"

	linearizableHeader = "Cloakroom-Consistency: linearizable\r\n"
)

// requests are the numbered requests of one run.
type requests struct {
	count int
	build func(dst []byte, n int) []byte  // safe for concurrent use
	check func(n int, reply []byte) error // gets only replies with a good status; safe for concurrent use
}

// requestCount returns the requests of a run that has one for that many people.
func (r *run) requestCount(peoplePerRequest int) int {
	return max(r.growthPeople()/peoplePerRequest, 1)
}

// measureRequests adds the rows of all kinds of request. The erasures remove the people of the deposits.
func (g *growingCluster) measureRequests(ctx context.Context, m *meter) error {
	r := g.run
	writes := r.requestCount(peoplePerWrite)
	first := g.reserve(r.Repeats * writes)
	kinds := []struct {
		row string
		of  func(run int) requests
	}{
		{pageRow, func(int) requests { return g.randomPages() }},
		{"a login that finds its person", func(int) requests { return g.logins() }},
		{"a login that finds nobody", func(int) requests { return g.misses() }},
		{"a deposit", func(run int) requests { return g.deposits(first+run*writes, writes) }},
		{"an erasure", func(run int) requests { return g.erasures(first+run*writes, writes) }},
	}
	for _, kind := range kinds {
		if err := m.measure(kind.row, func(run int) error { return g.spread(ctx, kind.of(run), &m.answers) }); err != nil {
			return err
		}
	}
	if err := g.measureNewPeople(ctx, m); err != nil {
		return err
	}
	return g.timeErasures(ctx, m)
}

// reserve returns the first of that many people who have never been stored.
func (g *growingCluster) reserve(people int) (first int) {
	first = g.unused
	g.unused += people
	return first
}

// draw returns that many random requests, which no earlier run had.
func (g *growingCluster) draw(count, batch int) workload {
	random := g.run.random(everybody(g.run.growthPeople()), batch)
	first := g.drawn
	g.drawn += count
	return workload{batch: batch, requests: count, who: func(dst []uint32, n int) []uint32 { return random.who(dst, first+n) }}
}

func (g *growingCluster) protocol(token, headers string) *cloakroomProtocol {
	return &cloakroomProtocol{population: g.run.population, addr: g.nodes[0].api, token: token, extra: headers, email: true}
}

func (g *growingCluster) pages(token string, w workload) requests {
	p := g.protocol(token, purposeHeader+"Prefer: ordered\r\n")
	p.email = false // a page has only names
	return requests{
		count: w.requests,
		build: func(dst []byte, n int) []byte { return p.resolve(dst, w.who(nil, n)) },
		check: func(n int, reply []byte) error { return p.checkResolve(w.who(nil, n), reply) },
	}
}

func (g *growingCluster) randomPages() requests {
	return g.pages(g.reader, g.draw(g.run.requestCount(peoplePerPage), page))
}

func (g *growingCluster) pagesOfEverybody(token string) requests {
	return g.pages(token, eachOnce(g.run.shuffled(everybody(g.run.growthPeople()))))
}

func (g *growingCluster) logins() requests {
	p := g.protocol(g.searcher, purposeHeader+linearizableHeader)
	w := g.draw(g.run.requestCount(peoplePerLogin), 1)
	person := func(n int) uint64 { return uint64(w.who(nil, n)[0]) }
	return requests{
		count: w.requests,
		build: func(dst []byte, n int) []byte { return p.login(dst, person(n)) },
		check: func(n int, reply []byte) error { return checkLogin(reply, p.population.ID(person(n)).String()) },
	}
}

// misses returns logins with addresses that nobody has.
func (g *growingCluster) misses() requests {
	p := g.protocol(g.searcher, purposeHeader+linearizableHeader)
	count := g.run.requestCount(peoplePerMiss)
	first := g.reserve(count)
	return requests{
		count: count,
		build: func(dst []byte, n int) []byte { return p.login(dst, uint64(first+n)) },
		check: func(_ int, reply []byte) error { return checkLogin(reply) },
	}
}

func (g *growingCluster) deposits(first, count int) requests {
	p := g.protocol(g.writer, "")
	return requests{
		count: count,
		build: func(dst []byte, n int) []byte { return p.store(dst, first+n, 1) },
		check: func(_ int, reply []byte) error { return p.checkDeposit(1, reply) },
	}
}

func (g *growingCluster) erasures(first, count int) requests {
	p := g.protocol(g.writer, "")
	return requests{
		count: count,
		build: func(dst []byte, n int) []byte { return p.erase(dst, uint64(first+n)) },
		check: func(_ int, reply []byte) error { return checkErasure(reply) },
	}
}

// spread sends an equal share of the requests to each node, to all nodes at the same time.
func (c *cluster) spread(ctx context.Context, all requests, answers *tally) error {
	nodes := min(len(c.nodes), all.count)
	connections := max(c.run.growthCallers()/nodes, 1)
	return together(nodes, func(i int) error {
		_, err := send(ctx, c.nodes[i].api, connections, all.share(i, nodes), answers)
		return err
	})
}

// share returns share number i of that many.
func (q requests) share(i, shares int) requests {
	first := q.count * i / shares
	return requests{
		count: q.count*(i+1)/shares - first,
		build: func(dst []byte, n int) []byte { return q.build(dst, first+n) },
		check: func(n int, reply []byte) error { return q.check(first+n, reply) },
	}
}

// send sends each request once to one node, and counts every answer. A refused or wrong one does not end the run.
func send(ctx context.Context, addr string, connections int, q requests, answers *tally) (load.Result, error) {
	gen, err := load.Dial(ctx, load.Config{Addr: addr, Connections: min(connections, q.count), CheckEvery: 1})
	if err != nil {
		return load.Result{}, err
	}
	defer gen.Close()
	check := func(n int, reply []byte) error {
		if _, refusal := load.HTTP(reply); refusal != nil {
			answers.count(fmt.Errorf("%w: %w", load.ErrBusy, refusal))
		} else {
			answers.count(q.check(n, reply))
		}
		return nil
	}
	return gen.Once(ctx, &load.Plan{Count: q.count, Build: q.build, Frame: load.AnyHTTP, Check: check})
}

// showEverybody has each node show every name, so that nobody is new to the reader's budget there.
func (g *growingCluster) showEverybody(ctx context.Context, answers *tally) error {
	pages := g.pagesOfEverybody(g.reader)
	for _, n := range g.nodes {
		if _, err := send(ctx, n.api, g.run.Connections, pages, answers); err != nil {
			return err
		}
	}
	return nil
}

// measureNewPeople lets a new principal read everybody in each run. A run lasts until the directory has counted them all.
// So it is mostly waiting, and its cost is too uncertain to give a capacity.
func (g *growingCluster) measureNewPeople(ctx context.Context, m *meter) error {
	var names []string
	var runs []requests
	for range g.run.Repeats {
		g.principals++
		name := fmt.Sprintf("new-%d", g.principals)
		token, err := g.createReader(ctx, name, "--budget", asUsersRun.budget)
		if err != nil {
			return err
		}
		names = append(names, name)
		runs = append(runs, g.pagesOfEverybody(token))
	}
	err := m.measureCost("a page of new people under `"+asUsersRun.budget+"`", func(run int) error {
		before := m.answers.right
		if err := g.spread(ctx, runs[run], &m.answers); err != nil {
			return err
		}
		shown := min(page*(m.answers.right-before), g.run.growthPeople())
		return g.awaitCounted(ctx, names[run], shown)
	})
	if err != nil {
		return err
	}
	for _, name := range names { // their counts would stay in the memory of every node
		if _, err := g.nodes[0].cliAs(ctx, "access", "principals", "revoke", name); err != nil {
			return err
		}
	}
	return nil
}

// reportTimeout bounds how long the nodes may take to report people. They try every five seconds, and less often on slow disks.
const reportTimeout = time.Minute

// awaitCounted waits until the nodes have reported that many people of a principal to the directory.
func (c *cluster) awaitCounted(ctx context.Context, principal string, people int) error {
	for end := time.Now().Add(reportTimeout); ; {
		all, err := c.grants(ctx)
		if err != nil {
			return err
		}
		counted := all[slices.IndexFunc(all, func(g grant) bool { return g.Name == principal })].Used[0].People
		if counted >= people {
			return nil
		}
		if time.Now().After(end) {
			return fmt.Errorf("the directory has counted %d of the %d people of %s after %v", counted, people, principal, reportTimeout)
		}
		if err := wait.For(ctx, 500*time.Millisecond); err != nil {
			return err
		}
	}
}

// timeErasures adds the latency of erasures that one caller sends, one after the other and to each node in turn.
func (g *growingCluster) timeErasures(ctx context.Context, m *meter) error {
	count := g.run.Queries
	first := g.reserve(count)
	if err := g.spread(ctx, g.deposits(first, count), &m.answers); err != nil {
		return err
	}
	var ms []float64
	for i := range count {
		res, err := send(ctx, g.nodes[i%len(g.nodes)].api, 1, g.erasures(first+i, 1), &m.answers)
		if err != nil {
			return err
		}
		ms = append(ms, 1e3*res.Elapsed.Seconds())
	}
	m.add(erasureTable, "an erasure", ms...)
	return nil
}
