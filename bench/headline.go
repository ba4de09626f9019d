package bench

import (
	"bytes"
	"slices"
)

// claim is a row of the headline table: the node's figure, then the peer's, as far as measured.
type claim struct {
	name, goal string
	figures    []float64
}

// headline sets the main figures beside the project's goals.
func (r Report) headline(b *bytes.Buffer) {
	claims := r.claims()
	if !slices.ContainsFunc(claims, func(c claim) bool { return len(c.figures) > 0 }) {
		return
	}
	head(b, "ids/s", ours, r[0].Setting.Peer, "ratio", "go for")
	for _, c := range claims {
		f := append(c.figures, 0, 0)
		line(b, c.name, figure(f[0]), figure(f[1]), ratio(f[0], f[1]), c.goal)
	}
}

func (r Report) claims() []claim {
	plain, growth, most := r.part("http"), r.part("people"), "10,000,000"
	if c := growth.Curve; c != nil && len(c.Points) > 0 {
		most = c.Points[len(c.Points)-1]
	}
	rates := func(p *Part, title string, batch int) []float64 {
		return each(p.rows(title, batch), func(row Row) float64 { return row.PerSecond.Median })
	}
	imported := func(nodes int) []float64 {
		for _, one := range r.part("import").Imports {
			if one.Nodes == nodes {
				return []float64{one.PerSecond.Median}
			}
		}
		return nil
	}
	return []claim{
		{"one id", "0.5", rates(plain, recurring, 1)},
		{"10", "0.5", rates(plain, recurring, 10)},
		{"100", "**1.3**", rates(plain, recurring, page)},
		{"1,000", "1.6", rates(plain, recurring, 1000)},
		{"100, per CPU-second of the server", "0.8", each(plain.rows(recurring, page), func(row Row) float64 { return row.PerCPUSecond.Median })},
		{"100, with " + most + " people", "1.4", rates(growth, someOf+most, page)},
		{"bytes a person, in records and index", "at most 1.1", each(r.part("memory").Memory, func(m Memory) float64 { return m.BytesPerSubject })},
		{"bytes a person, counting the whole process", "–", each(r.part("memory").Memory, func(m Memory) float64 { return float64(m.RSSTo) / float64(m.To) })},
		{"100, going through all " + most + " people", "–", rates(growth, allOf+most, page)},
		{"100, with TLS (the peer without)", "1.0", rates(r.part("https"), recurring, page)},
		{"p99 of 100 at the client, at half load, in µs", "under 1,000 µs", each(plain.Latencies, func(l Latency) float64 { return l.P99 })},
		{"import into one node, people/s", "160,000/s", imported(1)},
		{"import into three nodes, people/s", "80,000/s", imported(theNodes)},
	}
}

func each[T any](all []T, figure func(T) float64) (figures []float64) {
	for _, one := range all {
		figures = append(figures, figure(one))
	}
	return figures
}
