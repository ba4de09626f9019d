package bench

import (
	"bytes"
	"slices"
)

// headlineScenarios fill the headline tables.
var headlineScenarios = []string{"reads", "large", "latency", "memory", "import", "five"}

// headlineRow is a row of a headline table. figures holds a figure and the one that it is compared with,
// or fewer if they were not measured.
type headlineRow struct {
	name    string
	figures []float64
}

// headline writes the main figures.
func (r Report) headline(b *bytes.Buffer) {
	if len(r) > 0 {
		headlineTable(b, r.comparedWithPeer(), ours, r[0].Setting.Peer)
		headlineTable(b, r.comparedWithItself(), "first", "second")
	}
}

// summary writes the figures that the project's README repeats.
func (r Report) summary(b *bytes.Buffer) {
	headlineTable(b, r.comparedWithPeer(), ours, r[0].Setting.Peer)
}

func headlineTable(b *bytes.Buffer, rows []headlineRow, first, second string) {
	rows = slices.DeleteFunc(rows, func(c headlineRow) bool { return len(c.figures) == 0 })
	if len(rows) > 0 {
		head(b, "what", first, second, "ratio")
	}
	for _, c := range rows {
		f := append(c.figures, 0)
		line(b, c.name, figure(f[0]), figure(f[1]), ratio(f[0], f[1]))
	}
}

func (r Report) comparedWithPeer() []headlineRow {
	reads, large, memory := r.part("reads"), r.part("large"), r.part("memory").Memory
	rates := func(p *Part, batch int) []float64 {
		return each(p.rows(ofEverybody, batch), func(row Row) float64 { return row.rate() / float64(batch) })
	}
	return []headlineRow{
		{"pages of 100 a second, with TLS and " + thousands(budgetPeople(reads.Setting.People)) + " people under the budget `" + asUsersRun.budget + "`", rates(reads, page)},
		{"the same for requests of ten ids", rates(reads, 10)},
		{"the same for requests of one id", rates(reads, 1)},
		{"p99 of these pages at half load, ms", each(r.part("latency").Latencies, func(l Latency) float64 { return l.P99 })},
		{"pages a second, without TLS and with " + thousands(largeFactor*large.Setting.People) + " people under the largest budget", rates(large, page)},
		{"bytes a person after the import, whole process", each(memory, func(m Memory) float64 { return m.Imported })},
		{"bytes a person after reading everybody, whole process", each(memory, func(m Memory) float64 { return m.Read })},
	}
}

func (r Report) comparedWithItself() []headlineRow {
	reads, five := r.part("reads"), r.part("five").rows(ofEverybody, page)
	imports := each(r.part("import").Imports, func(i Import) float64 { return i.PerSecond.Median })
	slices.Reverse(imports)
	return []headlineRow{
		{"processor µs for a page of never-seen people, and of recurring ones", each(reads.rows(ofNeverSeen, page), Row.micros)},
		{"pages at one of five nodes, and at a node that holds all, ids/s", each(five, Row.rate)},
		{"processor µs of all nodes for these pages", each(five, Row.micros)},
		{"import into three nodes, and into one, people/s", imports},
	}
}

func each[T any](all []T, figure func(T) float64) (figures []float64) {
	for _, one := range all {
		figures = append(figures, figure(one))
	}
	return figures
}
