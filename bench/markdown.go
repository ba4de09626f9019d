package bench

import (
	"bytes"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/text/language"
	"golang.org/x/text/message"
)

// Markdown returns every part in full.
func (r Report) Markdown() []byte {
	var b bytes.Buffer
	r.protections(&b)
	for _, p := range r {
		fmt.Fprintf(&b, "\n## %s\n", p.Scenario)
		p.write(&b)
	}
	return bytes.TrimLeft(b.Bytes(), "\n")
}

// protections writes the protections that the first measured node reported.
func (r Report) protections(b *bytes.Buffer) {
	if i := slices.IndexFunc(r, func(p Part) bool { return len(p.Protections) > 0 }); i >= 0 {
		b.WriteString("\n| protection | state | what the running node showed |\n|---|---|---|\n")
		for _, p := range r[i].Protections {
			state := "**off**"
			if p.On {
				state = "on"
			}
			line(b, p.Name, state, p.Evidence)
		}
	}
}

// write writes the tables of a part.
func (p *Part) write(b *bytes.Buffer) {
	if p.Failure != "" {
		fmt.Fprintf(b, "\n**Failed after %.0f s:**\n\n```\n%s\n```\n", p.Seconds, p.Failure)
	}
	p.clientsTable(b)
	p.clientWritesTable(b)
	p.costTable(b)
	p.searchTable(b)
	p.stepTables(b)
	p.figureTable(b)
	p.waysTable(b)
	p.writersTable(b)
	p.rowTable(b)
	p.latencyTable(b)
	p.busyTable(b)
	p.diskTable(b)
	p.growthTables(b)
	p.importTable(b)
	if p.Repeated > 0 {
		fmt.Fprintf(b, "\nSteps that were repeated because a server was busy: %d.\n", p.Repeated)
	}
	p.origin(b)
}

func (p *Part) figureTable(b *bytes.Buffer) {
	if len(p.Figures) > 0 {
		head(b, "lower is better", "measured")
	}
	for _, f := range p.Figures {
		line(b, f.What, f.Value.String())
	}
}

// headlineTable writes the medians of waysTable, without ranges and ratios.
func (p *Part) headlineTable(b *bytes.Buffer) {
	rate := fmt.Sprintf("pages a second for %d callers", p.Setting.Connections)
	head(b, "where the names are", "ms for a page of 100", rate, "ms for a write", "ms for a sign-up with a unique address")
	for _, w := range p.Ways {
		line(b, w.Name, figure(w.Page.Median), figure(w.Rate.Median), figure(w.Write.Median), figure(w.SignUp.Median))
	}
	fmt.Fprintf(b, "\nMeasured with build %s on %d cores of %s.\n", p.Setting.Build, p.Setting.Cores, p.Setting.CPU)
}

// waysTable writes each figure, and for the other ways Cloakroom's ratio to it.
func (p *Part) waysTable(b *bytes.Buffer) {
	if len(p.Ways) > 0 {
		head(b, "where the names are", "ms for a page of 100; lower is better", "ratio",
			fmt.Sprintf("pages a second for %d callers; higher is better", p.Setting.Connections), "ratio", "ms for a write; lower is better", "ratio",
			"ms for a sign-up with a unique address; lower is better", "ratio")
	}
	for _, w := range p.Ways {
		our := p.Ways[0]
		line(b, w.Name, w.Page.String(), ratio(our.Page.Median, w.Page.Median), w.Rate.String(), ratio(our.Rate.Median, w.Rate.Median),
			w.Write.String(), ratio(our.Write.Median, w.Write.Median), w.SignUp.String(), ratio(our.SignUp.Median, w.SignUp.Median))
	}
}

func (p *Part) writersTable(b *bytes.Buffer) {
	if len(p.Ways) > 0 {
		rate := fmt.Sprintf("writes a second for %d callers; higher is better", p.Setting.Connections)
		head(b, "where the names are", rate, "ratio")
	}
	for _, w := range p.Ways {
		line(b, w.Name, w.WriteRate.String(), ratio(p.Ways[0].WriteRate.Median, w.WriteRate.Median))
	}
}

func (p *Part) clientsTable(b *bytes.Buffer) {
	if len(p.Clients) > 0 {
		head(b, "µs for a page of 100 names, one call after the other; lower is better", ours, "from the client's cache",
			"a plain column in PostgreSQL", "ratio", p.Setting.Peer, "ratio", "ratio, cached")
	}
	for _, c := range p.Clients {
		cached := ratio(c.Cache.Median, c.Peer.Median)
		if strings.HasPrefix(c.Language, "Go,") { // waysTable has its page beside the peer's
			line(b, c.Language, "–", c.Cache.String(), "–", "–", "–", "–", cached)
			continue
		}
		column, toColumn := "–", "–"
		if c.Column.Median > 0 {
			column = c.Column.String()
			toColumn = ratio(c.Node.Median, c.Column.Median)
		}
		line(b, c.Language, c.Node.String(), c.Cache.String(), column, toColumn, c.Peer.String(), ratio(c.Node.Median, c.Peer.Median), cached)
	}
}

func (p *Part) costTable(b *bytes.Buffer) {
	if len(p.Costs) > 0 {
		head(b, "lower is better", ours, "beside", "its figure", "ratio")
	}
	for _, c := range p.Costs {
		line(b, c.What, c.Ours.String(), c.Peer, c.Theirs.String(), ratio(c.Ours.Median, c.Theirs.Median))
	}
	if len(p.Passes) > 0 {
		head(b, "passes of SHA-256 over each byte", "backup", "restart", "restore", "join")
		fmt.Fprintf(b, "| in the nodes | %.1f | %.1f | %.1f | %.1f |\n", p.Passes[0], p.Passes[1], p.Passes[2], p.Passes[3])
	}
}

func (p *Part) importTable(b *bytes.Buffer) {
	if len(p.Imports) == 0 {
		return
	}
	head(b, "`cloakroom import` of "+thousands(p.Imports[0].Rows)+" rows", "nodes", "rows/s", "lowest–highest", "ratio")
	for i, one := range p.Imports {
		other := 0.0
		if i+1 < len(p.Imports) && p.Imports[i+1].Nodes == one.Nodes {
			other = p.Imports[i+1].PerSecond.Median
		}
		line(b, one.Server, thousands(one.Nodes), figure(one.PerSecond.Median), one.PerSecond.span(), ratio(one.PerSecond.Median, other))
	}
}

func (p *Part) rowTable(b *bytes.Buffer) {
	if len(p.Rows) > 0 {
		head(b, "what", "server", "batch", "requests/s; higher is better", "lowest–highest", "ratio", "processor µs a request", "cores: server, generator")
	}
	for i, row := range p.Rows {
		if i > 0 && row.Title == p.Rows[i-1].Title {
			row.Title = ""
		}
		line(b, row.Title, row.Server, thousands(row.Batch), figure(row.requestRate().Median), row.requestRate().span(), ratio(row.Ratio, 1),
			figure(row.CPUMicros), fmt.Sprintf("%.2f, %.2f", row.ServerCores, row.GeneratorCores))
	}
}

func (p *Part) latencyTable(b *bytes.Buffer) {
	if len(p.Latencies) > 0 {
		head(b, "latency in ms; lower is better", "server", "seconds", "pages/s", "p50", "p90", "p99", "p99.9", "max", "steal, %")
	}
	for _, l := range p.Latencies {
		line(b, l.Title, l.Server, figure(l.Seconds), thousands(l.RequestsPerSecond), figure(l.P50), figure(l.P90), figure(l.P99), figure(l.P999), figure(l.Max),
			fmt.Sprintf("%.1f", l.StealPercent))
	}
}

// thousands writes a figure without decimals, in groups of three.
func thousands[N int | int64 | uint64 | float64](n N) string {
	return message.NewPrinter(language.English).Sprintf("%.0f", float64(n))
}

// head begins a table whose columns after the first hold figures.
func head(b *bytes.Buffer, cells ...string) {
	b.WriteByte('\n')
	line(b, cells...)
	fmt.Fprintf(b, "|---|%s\n", strings.Repeat("--:|", len(cells)-1))
}

func line(b *bytes.Buffer, cells ...string) { fmt.Fprintf(b, "| %s |\n", strings.Join(cells, " | ")) }

// figure rounds a measurement. Zero stands for one that is missing.
func figure(f float64) string {
	switch {
	case f == 0:
		return "–"
	case math.Abs(f) < 100:
		return strconv.FormatFloat(f, 'g', 3, 64)
	case f >= 20_000:
		return thousands(math.Round(f/1000) * 1000)
	}
	return thousands(f)
}

func ratio(a, b float64) string {
	if a == 0 || b == 0 {
		return "–"
	}
	if a/b < 0.01 {
		return "< 0.01"
	}
	return fmt.Sprintf("%.2f", a/b)
}

// String returns the median, and the range in brackets if there is one.
func (s Spread) String() string {
	if s.Max == s.Min {
		return figure(s.Median)
	}
	return figure(s.Median) + " (" + s.span() + ")"
}

func (s Spread) span() string { return figure(s.Min) + "–" + figure(s.Max) }
