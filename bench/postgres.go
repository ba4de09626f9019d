package bench

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"
	"unicode"

	"github.com/jackc/pgx/v5"
	"golang.org/x/text/unicode/norm"

	"cloakroom"
	"cloakroom/bench/internal/server"
	"cloakroom/internal/test/ports"
	child "cloakroom/internal/test/server"
)

// FindPostgres returns the folder with PostgreSQL's initdb and postgres, or "".
func FindPostgres() string {
	if path, err := exec.LookPath("initdb"); err == nil {
		return filepath.Dir(path)
	}
	if found, _ := filepath.Glob("/usr/lib/postgresql/*/bin/initdb"); len(found) > 0 { // Debian keeps it out of PATH
		return filepath.Dir(found[len(found)-1])
	}
	return ""
}

// genericPlan plans a prepared statement only once.
const genericPlan = "SET plan_cache_mode = force_generic_plan"

// planners are the ways in which PostgreSQL may plan a prepared statement. No one of them
// is the fastest for all queries, so each gets a connection and the best one counts.
var planners = []string{
	"SET plan_cache_mode = force_custom_plan",
	genericPlan,
	"SET plan_cache_mode = force_custom_plan; SET enable_seqscan = off",
}

// startPostgres starts an empty PostgreSQL, and returns a connection for each of the planners. fsync is "on" or "off".
func (r *run) startPostgres(ctx context.Context, fsync string, planners []string) (conns []*pgx.Conn, err error) {
	addrs, err := ports.Free(1)
	if err != nil {
		return nil, err
	}
	dir, err := r.tempDir()
	if err != nil {
		return nil, err
	}
	data, file, password := filepath.Join(dir, "data"), filepath.Join(dir, "password"), rand.Text()
	if err := os.WriteFile(file, []byte(password), 0o600); err != nil {
		return nil, err
	}
	user, err := server.Unprivileged(dir, file) // PostgreSQL refuses to run as root
	if err != nil {
		return nil, err
	}
	env, err := child.UserNameEnv(dir)
	if err != nil {
		return nil, err
	}
	// With the locale C, pg_trgm would ignore all letters beyond ASCII.
	initdb, err := r.launch(ctx, server.Config{
		Name:  "initdb",
		User:  user,
		Until: "Success.",
		Env:   append(env, "LC_ALL=C"),
		Command: []string{filepath.Join(r.Postgres, "initdb"),
			"-D", data, "-U", "bench", "--pwfile", file, "--auth=scram-sha-256", "--no-sync", "--encoding=UTF8", "--locale=C", "--lc-ctype=C.UTF-8"},
	})
	if err != nil {
		return nil, err
	}
	initdb.Stop()
	host, port, _ := net.SplitHostPort(addrs[0])
	s, err := r.launch(ctx, server.Config{
		Name:  "PostgreSQL",
		User:  user,
		Until: "ready to accept connections",
		Command: []string{filepath.Join(r.Postgres, "postgres"),
			"-D", data, "-h", host, "-p", port, "-k", "", "--shared_buffers=2GB", "--work_mem=64MB", "--maintenance_work_mem=1GB",
			"--random_page_cost=1.1", "--jit=off", "--fsync=" + fsync, "--max_wal_size=8GB"},
	})
	if err != nil {
		return nil, err
	}
	r.cleanup(s.Stop) // a kill would leave its shared memory behind
	for _, planner := range planners {
		conn, err := pgx.Connect(ctx, fmt.Sprintf("postgres://bench:%s@%s/postgres?sslmode=disable", password, addrs[0]))
		if err != nil {
			return nil, err
		}
		r.cleanup(func() { conn.PgConn().Conn().Close() })
		if _, err := conn.Exec(ctx, planner); err != nil {
			return nil, err
		}
		conns = append(conns, conn)
	}
	return conns, nil
}

// fillPostgres stores the people and builds both indexes.
func (r *run) fillPostgres(ctx context.Context, conn *pgx.Conn) (name, email Index, err error) {
	if _, err := conn.Exec(ctx, "CREATE EXTENSION pg_trgm; CREATE TABLE people (id uuid, name text, folded text, email text)"); err != nil {
		return name, email, err
	}
	rows := pgx.CopyFromSlice(r.People, func(i int) ([]any, error) {
		name := string(r.population.AppendName(nil, uint64(i)))
		return []any{[16]byte(r.population.ID(uint64(i))), name, folded(name), string(appendEmail(nil, r.population, uint64(i)))}, nil
	})
	if _, err := conn.CopyFrom(ctx, pgx.Identifier{"people"}, []string{"id", "name", "folded", "email"}, rows); err != nil {
		return name, email, err
	}
	build := func(index, how string) (x Index, err error) {
		began := time.Now()
		if _, err := conn.Exec(ctx, "CREATE INDEX "+index+" ON people "+how); err != nil {
			return x, err
		}
		x.Seconds = time.Since(began).Seconds()
		return x, conn.QueryRow(ctx, "SELECT pg_relation_size('"+index+"')").Scan(&x.Bytes)
	}
	name, err1 := build("by_name", "USING gin (folded gin_trgm_ops)")
	email, err2 := build("by_email", `(lower(email COLLATE "C"))`)
	_, err3 := conn.Exec(ctx, "VACUUM ANALYZE people")
	return name, email, errors.Join(err1, err2, err3)
}

// postgresFinder searches with prepared statements.
func postgresFinder(conn *pgx.Conn) finder {
	return func(ctx context.Context, q query) ([]cloakroom.Pseudonym, error) {
		where, args := []string{`lower(email COLLATE "C") = lower($1 COLLATE "C")`}, []any{q.equals}
		if q.contains != "" {
			where, args = nil, nil
			for i, word := range strings.Fields(folded(q.contains)) { // names hold no wildcards
				where, args = append(where, fmt.Sprintf("folded LIKE $%d", i+1)), append(args, "%"+word+"%")
			}
		}
		rows, _ := conn.Query(ctx, fmt.Sprintf("SELECT id FROM people WHERE %s LIMIT %d", strings.Join(where, " AND "), firstHits), args...) // rows has the error
		return pgx.CollectRows(rows, func(row pgx.CollectableRow) (cloakroom.Pseudonym, error) {
			var id [16]byte
			err := row.Scan(&id)
			return id, err
		})
	}
}

var plainLetters = strings.NewReplacer("ß", "ss", "æ", "ae", "œ", "oe", "þ", "th", "đ", "d", "ð", "d", "ł", "l", "ø", "o", "’", "'", "ی", "ي", "ى", "ي", "ک", "ك")

// folded removes case and accents as a node does, for the letters of package people.
func folded(text string) string {
	return norm.NFC.String(plainLetters.Replace(strings.Map(func(r rune) rune {
		switch {
		case r <= 0x06FF && unicode.Is(unicode.Mn, r), r == 0x3099, r == 0x309A: // the marks of Indic scripts and Thai stay
			return -1
		case 'ァ' <= r && r <= 'ヶ':
			return r + 'ぁ' - 'ァ'
		}
		return unicode.ToLower(unicode.ToUpper(r))
	}, norm.NFKD.String(text))))
}
