package bench

import (
	"bytes"
	"slices"
)

// headlineScenarios fill the headline tables.
var headlineScenarios = []string{"reads", "wrk", "large", "latency", "memory", "import", "five"}

// headlineRow is a row of a headline table. figures holds a figure and the one that it is compared with,
// or fewer if they were not measured. A figure without a range has only its median.
type headlineRow struct {
	name, better string
	figures      []Spread
}

// Whether a higher or a lower figure is better.
const (
	higher = "higher"
	lower  = "lower"
)

// headline writes the main figures.
func (r Report) headline(b *bytes.Buffer) {
	if len(r) > 0 {
		headlineTable(b, r.comparedWithPeer(), ours, r[0].Setting.Peer)
		headlineTable(b, r.comparedWithItself(), "first", "second")
	}
}

func headlineTable(b *bytes.Buffer, rows []headlineRow, first, second string) {
	rows = slices.DeleteFunc(rows, func(c headlineRow) bool { return len(c.figures) == 0 })
	if len(rows) > 0 {
		head(b, "what", first, second, "ratio", "better")
	}
	for _, c := range rows {
		f := append(c.figures, Spread{})
		line(b, c.name, f[0].String(), f[1].String(), ratio(f[0].Median, f[1].Median), c.better)
	}
}

func (r Report) comparedWithPeer() []headlineRow {
	reads, large, memory := r.part("reads"), r.part("large"), r.part("memory").Memory
	rates := func(p *Part, batch int) []Spread { return each(p.rows(ofEverybody, batch), Row.requestRate) }
	byTools := each(r.part("wrk").Rows, Row.requestRate)
	if len(byTools) > 0 {
		byTools = []Spread{byTools[0], byTools[len(byTools)-1]}
	}
	return []headlineRow{
		{"requests a second, 100 names each, with TLS and " + thousands(budgetPeople(reads.Setting.People)) + " people under the budget `" + asUsersRun.budget + "`", higher, rates(reads, page)},
		{"the same by `wrk` without `Prefer: ordered`, beside `valkey-benchmark`", higher, byTools},
		{"requests a second, ten names each", higher, rates(reads, 10)},
		{"requests a second, one name each", higher, rates(reads, 1)},
		{"p99 of requests for 100 names at half load, ms", lower, each(r.part("latency").Latencies, func(l Latency) Spread { return Spread{Median: l.P99} })},
		{"requests a second, 100 names each, without TLS and with " + thousands(largeFactor*large.Setting.People) + " people under the largest budget", higher, rates(large, page)},
		{"bytes a person after the import, whole process", lower, each(memory, func(m Memory) Spread { return Spread{Median: m.Imported} })},
		{"bytes a person after reading everybody, whole process", lower, each(memory, func(m Memory) Spread { return Spread{Median: m.Read} })},
	}
}

func (r Report) comparedWithItself() []headlineRow {
	reads, five := r.part("reads"), r.part("five").rows(ofEverybody, page)
	imports := each(r.part("import").Imports, func(i Import) Spread { return i.PerSecond })
	slices.Reverse(imports)
	micros := func(row Row) Spread { return Spread{Median: row.CPUMicros} }
	return []headlineRow{
		{"processor µs for a page of never-seen people, and of recurring ones", lower, each(reads.rows(ofNeverSeen, page), micros)},
		{"pages a second at one of five nodes, and at a node that holds all", higher, each(five, Row.requestRate)},
		{"processor µs of all nodes for these pages", lower, each(five, micros)},
		{"import into three nodes, and into one, people/s", higher, imports},
	}
}

func each[T any](all []T, figure func(T) Spread) (figures []Spread) {
	for _, one := range all {
		figures = append(figures, figure(one))
	}
	return figures
}
