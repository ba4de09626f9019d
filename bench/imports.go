package bench

import (
	"context"
	"encoding/csv"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"strconv"
	"time"

	"cloakroom/internal/people"
)

// build is a program under the name that the tables give it.
type build struct{ name, program string }

// compareImports measures imports with the builds in turns. Each build imports into its own cluster.
func (r *run) compareImports(ctx context.Context, builds ...build) (err error) {
	for _, nodes := range []int{1, defaultNodes} {
		clusters, rates := make([]*cluster, len(builds)), make([][]float64, len(builds))
		for i, b := range builds {
			if clusters[i], err = r.startCluster(ctx, options{program: b.program, nodes: nodes}); err != nil {
				return err
			}
		}
		file := clusters[0].path("people.csv")
		if err := writeCSV(file, r.population, "key", importKey, importColumns, r.FewerPeople); err != nil {
			return fmt.Errorf("write people: %w", err)
		}
		for round, i := range turns(r.Repeats, len(builds)) {
			took, err := clusters[i].nodes[0].importFile(ctx, file, r.FewerPeople, "--key", "key", "--out", clusters[i].path(fmt.Sprintf("map%d.csv", round)))
			if err != nil {
				return err
			}
			rates[i] = append(rates[i], float64(r.FewerPeople)/took.Seconds())
		}
		for i, b := range builds {
			r.part.Imports = append(r.part.Imports, Import{Server: b.name, Nodes: nodes, Rows: r.FewerPeople, PerSecond: *spreadOf(rates[i])})
			r.logf("import, %s, %d nodes: %.0f rows/s", b.name, nodes, rates[i])
		}
		r.stopServers()
	}
	return nil
}

// importPeople stores the first people under their own ids, with `cloakroom import`.
func (n *node) importPeople(ctx context.Context, columns []string, people int) error {
	c := n.cluster
	file := c.path("people.csv")
	if err := writeCSV(file, c.run.population, "id", func(i uint64) string { return c.run.population.ID(i).String() }, columns, people); err != nil {
		return fmt.Errorf("write people: %w", err)
	}
	_, err := n.importFile(ctx, file, people, "--id", "id")
	return err
}

// importFile times an import, which must store exactly that many rows.
func (n *node) importFile(ctx context.Context, file string, rows int, flags ...string) (time.Duration, error) {
	start := time.Now()
	out, err := n.cluster.cli(ctx, append([]string{"import", file, "--json", "--addr", "http://" + n.api, "--token-file", n.cluster.path("writer.token")}, flags...)...)
	took := time.Since(start)
	if err != nil {
		return 0, err
	}
	var said struct{ Deposited int }
	if err := json.Unmarshal(out, &said); err != nil || said.Deposited != rows {
		return 0, errors.Join(fmt.Errorf("import: %d rows were stored of %d", said.Deposited, rows), err)
	}
	return took, nil
}

func importKey(i uint64) string { return "employee-" + strconv.FormatUint(i, 10) }

// importColumns are the fields in a file of people.
var importColumns = []string{"display_name", "email", "birth_date"}

// writeCSV writes the first people into a file. Each row has the person's key and then the
// columns, which must be a prefix of importColumns.
func writeCSV(path string, population *people.People, keyColumn string, key func(i uint64) string, columns []string, rows int) error {
	return writeRows(path, append([]string{keyColumn}, columns...), rows, func(i uint64) []string {
		return []string{key(i), string(population.AppendName(nil, i)),
			string(population.AppendEmail(nil, i)), string(population.AppendBirthDate(nil, i))}[:1+len(columns)]
	})
}

func writeRows(path string, header []string, rows int, row func(i uint64) []string) error {
	file, err := os.OpenFile(path, os.O_CREATE|os.O_WRONLY|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	defer file.Close()
	out := csv.NewWriter(file)
	out.Write(header)
	for i := range uint64(rows) {
		out.Write(row(i))
	}
	out.Flush()
	return out.Error()
}
