package bench

import (
	"bytes"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Markdown returns the headline table, and then every part in full.
func (r Report) Markdown() []byte {
	var b bytes.Buffer
	r.headline(&b)
	r.settings(&b)
	r.protections(&b)
	for _, p := range r {
		fmt.Fprintf(&b, "\n## %s\n", p.Scenario)
		p.write(&b)
		if p.Curve != nil {
			p.rowTables(&b)
		}
	}
	return bytes.TrimLeft(b.Bytes(), "\n")
}

// settings tells on what the parts were measured, and which failed.
func (r Report) settings(b *bytes.Buffer) {
	var texts []string
	names := map[string][]string{}
	for _, p := range r {
		text := fmt.Sprintf("Measured on %s with %s", p.Started.Format(time.DateOnly), p.Setting)
		if names[text] == nil {
			texts = append(texts, text)
		}
		names[text] = append(names[text], p.Scenario)
		if p.Failure != "" {
			fmt.Fprintf(b, "\n**The scenario `%s` failed.**\n", p.Scenario)
		}
	}
	for _, text := range texts {
		if len(texts) > 1 {
			text += " (" + strings.Join(names[text], ", ") + ")"
		}
		fmt.Fprintf(b, "\n%s.\n", text)
	}
}

// protections shows what the first measured node said of itself.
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

// write shows a part. A curve stands for the rows from which it was made.
func (p *Part) write(b *bytes.Buffer) {
	if p.Failure != "" {
		fmt.Fprintf(b, "\n**Failed after %.0f s:**\n\n```\n%s\n```\n", p.Seconds, p.Failure)
	}
	p.searchTable(b)
	if p.Curve != nil {
		p.Curve.table(b)
		fmt.Fprintf(b, "\n![%s](%s)\n", p.Curve.Title, p.picture())
	} else {
		p.rowTables(b)
	}
	p.latencyTable(b)
	p.memoryTable(b)
	p.importTable(b)
	if p.Start != nil {
		fmt.Fprintf(b, "\n`cloakroom dev --people 0 --nodes 1` is ready after %.0f ms (%.0f–%.0f).\n", p.Start.Median*1e3, p.Start.Min*1e3, p.Start.Max*1e3)
	}
	if n := p.Nodes; n != nil {
		fmt.Fprintf(b, "\nThree idle nodes use %.0f %% of a core together, and up to %.0f MiB each.\n", 100*n.IdleCores, mib(n.IdleRSS))
	}
	p.replicasTable(b)
	p.erasuresText(b)
	p.recoveryTable(b)
	if p.Repeated > 0 {
		fmt.Fprintf(b, "\nSteps that were repeated because a server was busy: %d.\n", p.Repeated)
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

func (p *Part) replicasTable(b *bytes.Buffer) {
	v := p.Replicas
	if v == nil {
		return
	}
	fmt.Fprintf(b, "\n**Three nodes without HTTP: %d groups, %d clients, entries of %d bytes**\n\n| single writes | a second | lowest–highest | of bare raft |\n|---|--:|--:|--:|\n", v.Groups, v.Clients, v.EntryBytes)
	for _, row := range []struct {
		name string
		Spread
	}{{"deposits at the leader", v.AtLeader}, {"deposits at every node", v.AtEveryNode}, {"hashicorp/raft by itself, TCP without TLS", v.BareRaft}} {
		fmt.Fprintf(b, "| %s | %s | %s–%s | %.2f |\n", row.name, thousands(row.Median), thousands(row.Min), thousands(row.Max), row.Median/v.BareRaft.Median)
	}
	fmt.Fprintf(b, "\nAfter the death of a node, over %d deaths and %d shards they led: writes back after %.2f s (median), %.2f s at worst; all replicas back %.1f s after the death.\n",
		v.Deaths, v.ShardsLed, v.BackAfter.Median, v.BackAfter.Max, v.RejoinedWithin.Median)
}

func (p *Part) erasuresText(b *bytes.Buffer) {
	if e := p.Erasures; e != nil {
		fmt.Fprintf(b, "\nAn erasure at a node that leads nothing: %.2f ms (median), %.1f ms at worst; with one replica that stands still %.2f s, %.2f s at worst.\n",
			e.AllWell.Median*1e3, e.AllWell.Max*1e3, e.OneStandsStill.Median, e.OneStandsStill.Max)
		fmt.Fprintf(b, "%s reads at survivors while the leader of their shards died: the slowest of a death %.0f ms (median), %.0f ms at worst.\n",
			thousands(e.ReadsThroughDeaths), e.SlowestRead.Median*1e3, e.SlowestRead.Max*1e3)
	}
}

func (p *Part) recoveryTable(b *bytes.Buffer) {
	v := p.Recovery
	if v == nil {
		return
	}
	b.WriteString("\n**Logs on disk: real processes, `recovery.mode: continuous`**\n\n| what | measured |\n|---|--:|\n")
	if v.ImportNone > 0 {
		fmt.Fprintf(b, "| `cloakroom import` into three nodes, beside `none` | %s rows/s: %.2f of %s |\n", thousands(v.ImportContinuous), v.ImportContinuous/v.ImportNone, thousands(v.ImportNone))
	}
	if v.MostOnDisk > 0 {
		fmt.Fprintf(b, "| most that %s people take on the disk of a node while all are written again | %.1f MiB: %.2f of %.1f MiB in memory |\n",
			thousands(v.People), mib(v.MostOnDisk), float64(v.MostOnDisk)/float64(v.Memory), mib(v.Memory))
	}
	if v.SentToIt > 0 {
		fmt.Fprintf(b, "| a node that missed %s writes is ready again after | %.2f s |\n", thousands(v.Missed), v.BackAfter)
		fmt.Fprintf(b, "| what the others sent it until it had them | %.2f MiB: %.1f %% of the data |\n", mib(v.SentToIt), 100*float64(v.SentToIt)/float64(v.Memory))
	}
	for _, cut := range v.PowerCuts {
		fmt.Fprintf(b, "| one node with %s people is ready after the last share | %.2f s (%.2f–%.2f) |\n", thousands(cut.People), cut.ReadyAfter.Median, cut.ReadyAfter.Min, cut.ReadyAfter.Max)
	}
	for _, w := range v.Waits {
		fmt.Fprintf(b, "| longest single write beside snapshots of %s people, of %s; p99 | %.1f ms; %.1f ms |\n", thousands(w.People), thousands(w.Writes), w.Longest, w.P99)
		fmt.Fprintf(b, "| the same while none was written, of %s | %.1f ms; %.1f ms |\n", thousands(w.OtherWrites), w.OtherLongest, w.OtherP99)
	}
}

func (p *Part) rowTables(b *bytes.Buffer) {
	last := ""
	for _, row := range p.Rows {
		if row.Title != last {
			fmt.Fprintf(b, "\n**%s**\n", row.Title)
			head(b, "server", "batch", "people/s", "lowest–highest", "ratio", "CPU µs a request", "audit bytes a request", "cores: server, generator")
			last = row.Title
		}
		line(b, row.Server, thousands(row.Batch), figure(row.PerSecond.Median), row.PerSecond.span(), ratio(row.Ratio, 1),
			figure(row.micros()), figure(row.AuditBytes), fmt.Sprintf("%.2f, %.2f", row.ServerCores, row.GeneratorCores))
	}
}

func (p *Part) latencyTable(b *bytes.Buffer) {
	latencyRows(b, "Latency from the intended start, µs", p.Latencies)
	latencyRows(b, "Single writes, one after the other, µs", p.Writes)
}

func latencyRows(b *bytes.Buffer, title string, rows []Latency) {
	if len(rows) == 0 {
		return
	}
	fmt.Fprintf(b, "\n**%s**\n\n| server | batch | requests/s | p50 | p90 | p99 | p99.9 | max | p99 in the server |\n|---|--:|--:|--:|--:|--:|--:|--:|--:|\n", title)
	for _, l := range rows {
		inside := "–"
		if l.ServerP99 > 0 {
			inside = thousands(l.ServerP99)
		}
		fmt.Fprintf(b, "| %s | %d | %s | %s | %s | %s | %s | %s | %s |\n", l.Server, l.Batch, thousands(l.RequestsPerSecond),
			thousands(l.P50), thousands(l.P90), thousands(l.P99), thousands(l.P999), thousands(l.Max), inside)
	}
}

func (p *Part) memoryTable(b *bytes.Buffer) {
	if len(p.Memory) == 0 {
		return
	}
	b.WriteString("\n**Resident memory**\n\n| server | name | subjects | bytes a subject | at the lower end | at the upper end |\n|---|--:|--:|--:|--:|--:|\n")
	for _, m := range p.Memory {
		fmt.Fprintf(b, "| %s | %d bytes | %s → %s | %.1f | %.1f MiB | %.1f MiB |\n", m.Server, m.NameBytes,
			thousands(m.From), thousands(m.To), m.BytesPerSubject, mib(m.RSSFrom), mib(m.RSSTo))
	}
}

// thousands writes a figure without decimals, in groups of three.
func thousands[N int | int64 | float64](n N) string {
	text := strconv.FormatFloat(float64(n), 'f', 0, 64)
	for at := len(text) - 3; at > 0 && text[at-1] != '-'; at -= 3 {
		text = text[:at] + "," + text[at:]
	}
	return text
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
	return fmt.Sprintf("%.2f", a/b)
}

func (s Spread) span() string { return figure(s.Min) + "–" + figure(s.Max) }
