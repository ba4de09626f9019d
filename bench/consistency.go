package bench

import (
	"context"
	"fmt"
	"time"

	"cloakroom/bench/load"
	"cloakroom/bench/replicas"
)

// linearizable is how many clients ask for reads that are confirmed first.
const linearizable = 64

// consistency measures what the promises about reads and erasures cost, with
// three nodes: reads under a lease and confirmed ones, erasures with all
// replicas well and with one that stands still, reads while a leader dies, and
// deposits by source.
func (r *run) consistency(ctx context.Context) error {
	all, err := r.oneAndThree(ctx)
	if err != nil {
		return err
	}
	leased := all[0].with(linearizable)
	leased.name = "`lease`"
	confirmed := leased.reading("`linearizable`", func(p *cloakroomProtocol) { p.extra += "Cloakroom-Consistency: linearizable\r\n" })
	title := fmt.Sprintf("Resolves by %d clients at one of three nodes", linearizable)
	if _, err := r.resolves(ctx, title, r.draws(r.FewerPeople, page, false), []*contender{confirmed, leased}); err != nil {
		return err
	}
	if err := r.oneByOne(ctx, all[1], all[0]); err != nil {
		return err
	}
	r.stopServers()
	return r.settled(ctx)
}

// oneByOne takes the latency of single writes, one connection, one after the
// other.
func (r *run) oneByOne(ctx context.Context, all ...*contender) error {
	writes := min(r.SingleWrites, r.FewerPeople/4)
	for _, c := range all {
		writer := c.writer.(*cloakroomProtocol)
		for _, kind := range []struct {
			name    string
			request func(i int) []byte
			check   func(reply []byte) error
		}{
			{"plain deposits", func(i int) []byte { return writer.deposit(nil, i, 1) }, func(b []byte) error { return writer.checkDeposit(1, b) }},
			{"deposits by source of people not known", writer.bySource, func(b []byte) error { return writer.checkDeposit(1, b) }},
			{"deposits by source of the same people", writer.bySource, func(b []byte) error { return writer.checkDeposit(1, b) }},
			{"erasures", writer.erase, checkReceipt},
		} {
			plan := &load.Plan{Items: 1, Frame: c.writer.frame, Check: func(_ int, reply []byte) error { return kind.check(reply) }}
			for i := range writes {
				plan.Requests = append(plan.Requests, kind.request(i))
			}
			res, err := r.once(ctx, c.with(1), plan)
			if err != nil {
				return fmt.Errorf("%s: %w", kind.name, err)
			}
			l := Latency{Server: c.name + ": " + kind.name, Batch: 1, RequestsPerSecond: res.RequestsPerSecond(), Requests: res.Requests}
			l.fill(res.Latency)
			r.part.Writes = append(r.part.Writes, l)
			r.logf("%-28s %-40s p50 %.0f µs, p99 %.0f µs, max %.0f µs", c.name, kind.name, l.P50, l.P99, l.Max)
		}
	}
	return nil
}

// settled measures erasures with a replica that stands still, and reads while
// a leader dies, without front doors.
func (r *run) settled(ctx context.Context) error {
	const shards = 16
	b, err := replicas.Start(ctx, replicas.Config{Nodes: theNodes, Shards: shards, Clients: r.Clients, RecordBytes: 75, WarmUp: r.WarmUp, Round: r.Round})
	if err != nil {
		return err
	}
	defer func() { _ = b.Close() }() // what it could say, a failed step said
	out := &Erasures{}
	well, err := b.Erase(ctx, min(r.SingleWrites, 500))
	if err != nil {
		return err
	}
	still, err := b.EraseWhileOneStands(ctx, r.Repeats)
	if err != nil {
		return err
	}
	out.AllWell, out.OneStandsStill = *spreadOf(seconds(well)), *spreadOf(seconds(still))
	var slowest []float64
	reads := 0
	for range r.Repeats {
		asked, worst, err := b.ReadThroughADeath(ctx)
		if err != nil {
			return err
		}
		reads += asked
		slowest = append(slowest, worst.Seconds())
	}
	out.ReadsThroughDeaths, out.SlowestRead = reads, *spreadOf(slowest)
	r.part.Erasures = out
	r.logf("%-28s median %.2f ms, worst %.2f ms; one replica standing still: worst %.2f s", "erasure", out.AllWell.Median*1e3, out.AllWell.Max*1e3, out.OneStandsStill.Max)
	r.logf("%-28s %d reads over %d deaths, slowest %.0f ms", "reads at survivors", reads, r.Repeats, out.SlowestRead.Max*1e3)
	return nil
}

func seconds(waits []time.Duration) []float64 {
	out := make([]float64, len(waits))
	for i, d := range waits {
		out[i] = d.Seconds()
	}
	return out
}
