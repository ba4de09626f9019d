package bench

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"cloakroom"
)

// ClientWrites holds the time of a write through the clients of one language, in µs.
type ClientWrites struct {
	Language string `json:"language"`
	Node     Spread `json:"node"`
	Column   Spread `json:"column,omitzero"` // zero without PostgreSQL
}

// writeOrder asks for a new person for each name, one call after the other. A script reads it as a line of JSON.
type writeOrder struct {
	Through string   `json:"through"` // "node" or "column"
	Names   []string `json:"names"`
}

// writeTimes is the answer to a [writeOrder].
type writeTimes struct {
	Micros float64 // of all its writes
	IDs    []cloakroom.Pseudonym
}

type nameWriter func(writeOrder) (writeTimes, error)

// writesInTurn is the number of names in a [writeOrder].
const writesInTurn = 50

// clientWrites measures writes through the three clients, beside PostgreSQL through its usual drivers.
func (r *run) clientWrites(ctx context.Context) error {
	t, err := r.startFilled(ctx, ours, options{}, r.People/clientShare)
	if err != nil {
		return err
	}
	ways, sources := map[string]*way{}, []string{"node"}
	if ways["node"], err = nodeWay(ctx, ours, t.node); err != nil {
		return err
	}
	token, err := os.ReadFile(t.node.cluster.path("application.token"))
	if err != nil {
		return err
	}
	at := clientAddresses{url: "http://" + t.dial.Addr, token: strings.TrimSpace(string(token))}
	if r.Postgres != "" {
		sources = append(sources, "column")
		if ways["column"], at.postgres, err = r.startPlainColumn(ctx, r.People/clientShare); err != nil {
			return err
		}
	}
	python, pythonErr := startScript[writeOrder, writeTimes](ctx, r, at, "python3", "writes.py")
	node, nodeErr := startScript[writeOrder, writeTimes](ctx, r, at, "node", "writes.cjs")
	undici, undiciErr := startScript[writeOrder, writeTimes](ctx, r, at, "node", "writes.cjs", "undici")
	if err := errors.Join(pythonErr, nodeErr, undiciErr, r.settle(ctx)); err != nil {
		return err
	}
	return errors.Join(
		r.timeWrites("Python, beside psycopg", python, sources, ways),
		r.timeWrites("Node.js, beside pg", node, sources, ways),
		r.timeWrites("Node.js with the option `undici`", undici, sources, ways),
		r.timeWrites("Go, beside pgx", goWriter(ways), sources, ways),
	)
}

// timeWrites measures one client. The ways read back what it has written to each source.
func (r *run) timeWrites(language string, write nameWriter, sources []string, ways map[string]*way) error {
	spreads, err := r.clientRounds(sources, func(through string) (float64, error) {
		return r.writeTurn(write, through, ways[through])
	})
	if err != nil {
		return fmt.Errorf("%s, %w", language, err)
	}
	r.part.ClientWrites = append(r.part.ClientWrites, ClientWrites{language, spreads["node"], spreads["column"]})
	return nil
}

// writeTurn returns the mean time of new writes in µs, and reads them back through w.
func (r *run) writeTurn(write nameWriter, through string, w *way) (float64, error) {
	names := make([]string, writesInTurn)
	for i := range names {
		names[i] = string(r.population.AppendName(nil, w.begun.Add(1)))
	}
	times, err := write(writeOrder{through, names})
	if err != nil {
		return 0, err
	}
	if len(times.IDs) != len(names) {
		return 0, errWrongName
	}
	var written roster
	for i, id := range times.IDs {
		written.add(id, names[i])
	}
	return times.Micros / writesInTurn, w.check(&written)
}

func goWriter(ways map[string]*way) nameWriter {
	return func(order writeOrder) (times writeTimes, _ error) {
		begun := time.Now()
		for _, name := range order.Names {
			id, err := ways[order.Through].write(name)
			if err != nil {
				return times, err
			}
			times.IDs = append(times.IDs, id)
		}
		times.Micros = time.Since(begun).Seconds() * 1e6
		return times, nil
	}
}

func (p *Part) clientWritesTable(b *bytes.Buffer) {
	if len(p.ClientWrites) > 0 {
		head(b, "µs for a write, one call after the other; lower is better", ours, "a plain column in PostgreSQL", "ratio")
	}
	for _, c := range p.ClientWrites {
		line(b, c.Language, c.Node.String(), c.Column.String(), ratio(c.Node.Median, c.Column.Median))
	}
}
