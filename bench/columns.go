package bench

import (
	"context"
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgtype"

	"cloakroom"
)

// column is one way to keep names in a table of PostgreSQL.
type column struct {
	name, table, kind string
	store, load       string    // SQL for what is stored of the value $2, and for what is read
	key               []any     // the last parameter of both statements, if they have one
	encrypt, decrypt  transform // by the application; may be nil
}

// transform replaces each of the values, which belong to the ids.
type transform func(ids []pgtype.UUID, values [][]byte) error

// pool holds the open connections that are not in use. pgx prepares each statement once on each.
// As in pgxpool, the last one used is taken first, so that a single caller keeps one process busy.
type pool struct {
	mu    sync.Mutex
	conns []*pgx.Conn // one for each caller
}

func (p *pool) take() *pgx.Conn {
	p.mu.Lock()
	defer p.mu.Unlock()
	conn := p.conns[len(p.conns)-1]
	p.conns = p.conns[:len(p.conns)-1]
	return conn
}

func (p *pool) put(conn *pgx.Conn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.conns = append(p.conns, conn)
}

// postgresWays starts PostgreSQL and Vault, as far as they are configured, and stores the people in each kind of column.
func (r *run) postgresWays(ctx context.Context, people int) (ways []*way, _ error) {
	if r.Postgres == "" {
		return nil, nil
	}
	conns, err := r.startPostgres(ctx, "on", slices.Repeat([]string{genericPlan}, r.Connections))
	if err != nil {
		return nil, err
	}
	admin := conns[0]
	if _, err := admin.Exec(ctx, "CREATE EXTENSION pgcrypto"); err != nil {
		return nil, err
	}
	all := []column{
		plainColumn(admin),
		gcmColumn(),
		{name: "a column under pgcrypto", table: "pgp", kind: "bytea", key: []any{rand.Text()},
			store: "pgp_sym_encrypt($2, $3, 's2k-mode=1')", load: "pgp_sym_decrypt(name, $2)"}, // a random key needs no stretching
	}
	if r.Vault != "" {
		c, err := r.vaultColumn(ctx)
		if err != nil {
			return nil, err
		}
		all = append(all, c)
	}
	idle := &pool{conns: conns}
	for _, c := range all {
		if err := r.fillColumn(ctx, c, idle, people); err != nil {
			return nil, fmt.Errorf("fill %s: %w", c.name, err)
		}
		ways = append(ways, c.way(ctx, idle))
	}
	return ways, nil
}

func plainColumn(conn *pgx.Conn) column {
	version, _, _ := strings.Cut(conn.PgConn().ParameterStatus("server_version"), " ")
	return column{name: "a plain column in PostgreSQL " + version, table: "plain", kind: "text", store: "$2", load: "name"}
}

// startPlainColumn starts PostgreSQL with the people in a plain column, and returns a way for one caller, and its URL.
func (r *run) startPlainColumn(ctx context.Context, people int) (_ *way, url string, _ error) {
	conns, err := r.startPostgres(ctx, "on", []string{genericPlan})
	if err != nil {
		return nil, "", err
	}
	if _, err := conns[0].Exec(ctx, "ALTER DATABASE postgres "+genericPlan); err != nil {
		return nil, "", err
	}
	c, idle := plainColumn(conns[0]), &pool{conns: conns}
	return c.way(ctx, idle), conns[0].Config().ConnString(), r.fillColumn(ctx, c, idle, people)
}

// fillColumn creates the table of c, stores the people, and vacuums it.
func (r *run) fillColumn(ctx context.Context, c column, idle *pool, people int) error {
	admin := idle.conns[0] // nothing else uses the pool yet
	if _, err := admin.Exec(ctx, "CREATE TABLE "+c.table+" (id uuid PRIMARY KEY, name "+c.kind+")"); err != nil {
		return err
	}
	for from := 0; from < people; from += storeBatch {
		var p roster
		for i := from; i < min(from+storeBatch, people); i++ {
			p.add(r.population.ID(uint64(i)), string(r.population.AppendName(nil, uint64(i))))
		}
		if err := c.insert(ctx, idle, &p); err != nil {
			return err
		}
	}
	_, err := admin.Exec(ctx, "VACUUM (FREEZE, ANALYZE)")
	return err
}

func (c column) way(ctx context.Context, idle *pool) *way {
	return &way{
		name: c.name,
		read: func(p *roster) ([]string, error) { return c.read(ctx, idle, p) },
		write: func(name string) (id cloakroom.Pseudonym, _ error) {
			rand.Read(id[:])
			return id, c.insert(ctx, idle, &roster{ids: []pgtype.UUID{{Bytes: id, Valid: true}}, names: []string{name}})
		},
	}
}

// insert stores the people with one round trip to PostgreSQL, and one commit.
func (c column) insert(ctx context.Context, idle *pool, p *roster) error {
	values := make([][]byte, len(p.names))
	for i, name := range p.names {
		values[i] = []byte(name)
	}
	if c.encrypt != nil {
		if err := c.encrypt(p.ids, values); err != nil {
			return err
		}
	}
	var batch pgx.Batch
	for i, id := range p.ids {
		batch.Queue("INSERT INTO "+c.table+" VALUES ($1, "+c.store+")", append([]any{id, values[i]}, c.key...)...)
	}
	conn := idle.take()
	defer idle.put(conn)
	return conn.SendBatch(ctx, &batch).Close()
}

func (c column) read(ctx context.Context, idle *pool, p *roster) ([]string, error) {
	conn, found := idle.take(), make(map[[16]byte][]byte, len(p.ids))
	rows, _ := conn.Query(ctx, "SELECT id, "+c.load+" FROM "+c.table+" WHERE id = ANY($1)", append([]any{pgtype.FlatArray[pgtype.UUID](p.ids)}, c.key...)...) // rows has the error
	var id pgtype.UUID
	var value []byte
	_, err := pgx.ForEachRow(rows, []any{&id, &value}, func() error { found[id.Bytes] = value; return nil })
	idle.put(conn)
	values, names := make([][]byte, len(p.ids)), make([]string, len(p.ids))
	for i, id := range p.ids {
		values[i] = found[id.Bytes]
	}
	if err == nil && c.decrypt != nil {
		err = c.decrypt(p.ids, values)
	}
	for i, value := range values {
		names[i] = string(value)
	}
	return names, err
}

// gcmColumn has one key in the application, and binds each value to its id.
func gcmColumn() column {
	key := make([]byte, 32)
	rand.Read(key)
	block, _ := aes.NewCipher(key)                // the size is right
	gcm, _ := cipher.NewGCMWithRandomNonce(block) // the cipher is AES
	return column{name: "a column under AES-GCM in the application", table: "gcm", kind: "bytea", store: "$2", load: "name",
		encrypt: func(ids []pgtype.UUID, values [][]byte) error {
			for i := range values {
				values[i] = gcm.Seal(nil, nil, values[i], ids[i].Bytes[:])
			}
			return nil
		},
		decrypt: func(ids []pgtype.UUID, values [][]byte) (err error) {
			for i := 0; i < len(values) && err == nil; i++ {
				values[i], err = gcm.Open(values[i][:0], nil, values[i], ids[i].Bytes[:])
			}
			return err
		}}
}
