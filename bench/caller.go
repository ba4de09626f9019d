package bench

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"cloakroom/bench/load"
	"cloakroom/client"
)

// turn makes some calls, one after the other, and returns their mean time in µs.
type turn func() (float64, error)

// caller measures what one caller waits for: one id beside the peer, and deposits beside PostgreSQL.
func (r *run) caller(ctx context.Context) error {
	people := everybody(r.People / clientShare)
	all, err := r.startBoth(ctx, options{email: true}, people.size)
	if err == nil {
		err = r.resolveAll(ctx, people, all...)
	}
	if err != nil {
		return err
	}
	var reads []turn
	for _, t := range all {
		plan := resolvePlan(t, r.random(people, 1))
		reads = append(reads, func() (float64, error) {
			var res load.Result
			err := r.drive(ctx, t.withConnections(1), func(gen *load.Generator) (err error) {
				res, err = gen.Closed(ctx, plan, r.WarmUp/10, r.WarmUp)
				return err
			})
			return 1e6 / res.ItemsPerSecond(), err
		})
	}
	if err := r.timeTurns("µs for one id on a bare socket, and for `GET`", r.part.Setting.Peer, reads); err != nil {
		return err
	}
	return r.timeDeposits(ctx, all[0].node, people.size)
}

// timeDeposits times deposits at a node that holds that many people, and again after it has made their addresses unique.
func (r *run) timeDeposits(ctx context.Context, n *node, people int) error {
	c, err := n.client(ctx, "depositor", "--all-fields", "--action", "deposit,schema-read,schema-write")
	if err != nil {
		return err
	}
	deposits := []turn{r.writes(people, func(name, email string) error {
		_, err := c.Deposit(ctx, client.Subject{Fields: client.Fields{"display_name": client.Text(name), "email": client.Text(email)}})
		return err
	})}
	peer, execute := "no PostgreSQL", func(string, ...any) error { return nil }
	if r.Postgres != "" {
		conns, err := r.startPostgres(ctx, "on")
		if err != nil {
			return err
		}
		peer = "PostgreSQL " + strings.Fields(conns[0].PgConn().ParameterStatus("server_version"))[0]
		execute = func(statement string, args ...any) error {
			_, err := conns[0].Exec(ctx, statement, args...)
			return err
		}
		deposits = append(deposits, r.writes(people, func(name, email string) error {
			return execute("INSERT INTO people (name, email) VALUES ($1, $2) RETURNING id", name, email)
		}))
	}
	if err := execute(fmt.Sprintf(`CREATE TABLE people (id uuid PRIMARY KEY DEFAULT gen_random_uuid(), name text, email text);
		INSERT INTO people (name, email) SELECT md5(i::text), i || '.someone@example.org' FROM generate_series(1, %d) i`, people)); err != nil {
		return err
	}
	if err := r.timeTurns("µs for a deposit, and for an `INSERT`", peer, deposits); err != nil {
		return err
	}
	_, err = r.buildIndex(ctx, n, c, "email", func(f *client.SchemaField) { f.Search, f.Unique = "exact", true })
	if err := cmp.Or(err, execute("CREATE UNIQUE INDEX ON people (lower(email))")); err != nil {
		return err
	}
	return r.timeTurns("the same with a unique address", peer, deposits)
}

// writes returns a turn that writes new people, beginning with person next.
func (r *run) writes(next int, write func(name, email string) error) turn {
	return func() (float64, error) {
		began, count := time.Now(), r.ClientPages/2
		for end := next + count; next < end; next++ {
			if err := write(string(r.population.AppendName(nil, uint64(next))), string(appendEmail(nil, r.population, uint64(next)))); err != nil {
				return 0, err
			}
		}
		return time.Since(began).Seconds() * 1e6 / float64(count), nil
	}
}

// timeTurns adds a row for the node and, if there is a second turn, its peer. The first round only warms up.
func (r *run) timeTurns(what, peer string, all []turn) error {
	var means [2][]float64
	for round, i := range turns(1+r.ClientRounds, len(all)) {
		mean, err := all[i]()
		if err != nil {
			return fmt.Errorf("%s: %w", what, err)
		}
		if round > 0 {
			means[i] = append(means[i], mean)
		}
	}
	r.addCost(what, peer, means)
	return nil
}
