package bench

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"cloakroom"
	"cloakroom/client"
)

// signUpServer stores new people with a name and an address that nobody else may have.
type signUpServer struct {
	*way    // names the row of the table, and reads the names back
	signUp  func(name, address string) (cloakroom.Pseudonym, error)
	isTaken func(error) bool
}

// signUps adds the time of a sign-up to the rows of the node and of the plain column. It starts servers of its own,
// so that their addresses and indexes slow down no other figure.
func (r *run) signUps(ctx context.Context, people int) error {
	first, err := r.nodeForSignUps(ctx, people)
	if err != nil {
		return err
	}
	servers := []signUpServer{first}
	if r.Postgres != "" {
		second, err := r.postgresForSignUps(ctx, people)
		if err != nil {
			return err
		}
		servers = append(servers, second)
	}
	if err := r.settle(ctx); err != nil {
		return err
	}
	return r.compareSignUps(servers, people)
}

// compareSignUps measures one caller at each server, in turns. The servers hold that many people.
func (r *run) compareSignUps(servers []signUpServer, people int) error {
	times := make([][]float64, len(servers))
	for _, i := range turns(r.ClientRounds, len(servers)) {
		s := servers[i]
		rate, err := callRate(1, r.WarmUp, func() error { return r.signUpAs(s, people+len(s.written.ids)) })
		if err != nil {
			return fmt.Errorf("%s: %w", s.name, err)
		}
		times[i] = append(times[i], 1e3/rate)
	}
	for _, s := range servers {
		if err := s.checkWrites(); err != nil {
			return fmt.Errorf("%s: %w", s.name, err)
		}
		if err := r.signUpAs(s, people); !s.isTaken(err) {
			return errors.Join(fmt.Errorf("%s: a taken address was not refused as such", s.name), err)
		}
	}
	for i, s := range servers {
		for row := range r.part.Ways {
			if r.part.Ways[row].Name == s.name {
				r.part.Ways[row].SignUp = *spreadOf(times[i])
			}
		}
	}
	return nil
}

// signUpAs stores a new person with the name and the address of person i.
func (r *run) signUpAs(s signUpServer, i int) error {
	name := string(r.population.AppendName(nil, uint64(i)))
	id, err := s.signUp(name, string(appendEmail(nil, r.population, uint64(i))))
	if err == nil {
		s.written.add(id, name)
	}
	return err
}

// startWithUniqueAddresses starts one node with that many people, and makes their addresses unique.
func (r *run) startWithUniqueAddresses(ctx context.Context, people int) (*node, error) {
	t, err := r.startFilled(ctx, ours, options{email: true}, people)
	if err != nil {
		return nil, err
	}
	admin, err := t.node.client(ctx, "admin", "--action", "schema-read,schema-write")
	if err != nil {
		return nil, err
	}
	_, err = r.buildIndex(ctx, t.node, admin, "email", func(f *client.SchemaField) {
		f.Unique = true
		f.Compare = "canonical"
	})
	return t.node, err
}

func (r *run) nodeForSignUps(ctx context.Context, people int) (signUpServer, error) {
	n, err := r.startWithUniqueAddresses(ctx, people)
	if err != nil {
		return signUpServer{}, err
	}
	w, err := nodeWay(ctx, ours, n)
	if err != nil {
		return signUpServer{}, err
	}
	c, err := n.client(ctx, "sign-up", "--action", "deposit", "--field", "display_name,email", "--budget", maxBudget)
	return signUpServer{
		way: w,
		signUp: func(name, address string) (cloakroom.Pseudonym, error) {
			d, err := c.Deposit(ctx, client.Subject{Fields: client.Fields{"display_name": client.Text(name), "email": client.Text(address)}})
			return d.ID, err
		},
		isTaken: func(err error) bool { return errors.Is(err, cloakroom.ErrValueTaken) },
	}, err
}

// uniqueViolation is PostgreSQL's code for a value that a unique index holds already.
const uniqueViolation = "23505"

func (r *run) postgresForSignUps(ctx context.Context, people int) (signUpServer, error) {
	conns, err := r.startPostgres(ctx, "on", []string{genericPlan})
	if err != nil {
		return signUpServer{}, err
	}
	conn := conns[0]
	if _, err := conn.Exec(ctx, "CREATE TABLE plain (id uuid PRIMARY KEY, name text, email text)"); err != nil {
		return signUpServer{}, err
	}
	rows := pgx.CopyFromSlice(people, func(row int) ([]any, error) {
		i := uint64(row)
		return []any{[16]byte(r.population.ID(i)), string(r.population.AppendName(nil, i)), string(appendEmail(nil, r.population, i))}, nil
	})
	if _, err := conn.CopyFrom(ctx, pgx.Identifier{"plain"}, []string{"id", "name", "email"}, rows); err != nil {
		return signUpServer{}, err
	}
	if _, err := conn.Exec(ctx, `CREATE UNIQUE INDEX ON plain (lower(email COLLATE "C"))`); err != nil {
		return signUpServer{}, err
	}
	_, err = conn.Exec(ctx, "VACUUM (FREEZE, ANALYZE)")
	return signUpServer{
		way: plainColumn(conn).way(ctx, &pool{conns: conns}),
		signUp: func(name, address string) (id cloakroom.Pseudonym, _ error) {
			rand.Read(id[:])
			_, err := conn.Exec(ctx, "INSERT INTO plain VALUES ($1, $2, $3)", [16]byte(id), name, address)
			return id, err
		},
		isTaken: func(err error) bool {
			refusal, ok := errors.AsType[*pgconn.PgError](err)
			return ok && refusal.Code == uniqueViolation
		},
	}, err
}
