package bench

import (
	"context"
	"errors"
	"math"
	"sync"
	"time"

	"cloakroom/bench/internal/load"
	"cloakroom/bench/internal/server"
	"cloakroom/internal/wait"
)

// meter measures one cluster of one size, and adds its figures to a column of the tables.
type meter struct {
	run     *run
	server  string // its name in the tables
	column  GrowthColumn
	servers []*server.Server
	calls   func() (float64, error) // returns the calls between nodes so far; nil for the peer

	idle    effort // of one second without requests
	answers tally
}

// effort is what all nodes of a cluster have done during some time.
type effort struct {
	seconds float64
	cpu     float64 // seconds of processor time
	calls   float64 // between nodes
}

// tally counts answers. It is safe for concurrent use.
type tally struct {
	mu                    sync.Mutex
	right, refused, wrong int
	lastFault             error
}

// count counts one answer by the result of its check. [load.ErrBusy] stands for any refusal.
func (t *tally) count(fault error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	switch {
	case fault == nil:
		t.right++
		return
	case errors.Is(fault, load.ErrBusy):
		t.refused++
	default:
		t.wrong++
	}
	t.lastFault = fault
}

// during returns the effort of the cluster while work runs.
func (m *meter) during(work func() error) (effort, error) {
	callsBefore, err := m.countCalls() // outside the measured time, because the nodes work for it
	if err != nil {
		return effort{}, err
	}
	all := target{servers: m.servers}
	before, err := all.usage()
	if err != nil {
		return effort{}, err
	}
	began := time.Now()
	if err := work(); err != nil {
		return effort{}, err
	}
	seconds := time.Since(began).Seconds()
	after, err := all.usage()
	if err != nil {
		return effort{}, err
	}
	callsAfter, err := m.countCalls()
	return effort{seconds: seconds, cpu: (after.server - before.server).Seconds(), calls: callsAfter - callsBefore}, err
}

func (m *meter) countCalls() (float64, error) {
	if m.calls == nil {
		return 0, nil
	}
	return m.calls()
}

const (
	idleTries     = 10   // the most periods that measureIdle waits for
	idleTolerance = 0.01 // two periods agree if they differ by at most this share of a core for each node
)

// measureIdle measures periods without requests until two in a row agree, because the nodes may still be writing snapshots.
func (m *meter) measureIdle(ctx context.Context) error {
	nodes := float64(len(m.servers))
	var last effort
	for try := range idleTries {
		next, err := m.during(func() error { return wait.For(ctx, m.run.Round*2/3) })
		if err != nil {
			return err
		}
		seconds := last.seconds + next.seconds
		m.idle = effort{seconds: 1, cpu: (last.cpu + next.cpu) / seconds, calls: (last.calls + next.calls) / seconds}
		if try > 0 && math.Abs(next.cpu-last.cpu) <= idleTolerance*nodes*next.seconds {
			break
		}
		last = next
	}
	m.add(nodeTable, "% of a core when idle", 100*m.idle.cpu/nodes)
	return nil
}

func (m *meter) measureResident() error {
	var resident []float64
	for _, s := range m.servers {
		bytes, err := s.RSS()
		if err != nil {
			return err
		}
		resident = append(resident, mib(bytes))
	}
	m.add(nodeTable, "MiB of the whole process", resident...)
	return nil
}

// measure adds the cost of a request, and the capacity that follows from it.
func (m *meter) measure(request string, send func(run int) error) error {
	if err := m.measureCost(request, send); err != nil {
		return err
	}
	m.add(capacityTable, request, m.capacity(request))
	return nil
}

// measureCost calls send once for each run, and adds what a right answer costs beyond the idle cost.
// send counts its answers in m.answers.
func (m *meter) measureCost(request string, send func(run int) error) error {
	var micros, calls []float64
	for run := range m.run.Repeats {
		before := m.answers.right
		used, err := m.during(func() error { return send(run) })
		if err != nil {
			return err
		}
		right := float64(m.answers.right - before)
		if right == 0 {
			return errors.Join(errors.New(request+" got no right answer"), m.answers.lastFault)
		}
		cpu := max(used.cpu-m.idle.cpu*used.seconds, clockTick.Seconds())
		micros = append(micros, 1e6*cpu/right)
		calls = append(calls, max(used.calls-m.idle.calls*used.seconds, 0)/right)
	}
	m.add(processorTable, request, micros...)
	if m.calls != nil {
		m.add(callsTable, request, math.Round(10*spreadOf(calls).Median)/10)
	}
	if m.answers.lastFault != nil {
		m.run.logf("%s: not every answer was right: %v", request, m.answers.lastFault)
		m.answers.lastFault = nil
	}
	return nil
}

// capacity returns how many requests this cluster could serve for each one of the smallest cluster, if every node had its own machine.
func (m *meter) capacity(request string) float64 {
	perNode := func(column GrowthColumn) float64 {
		cell := m.run.part.growthCell(processorTable, m.row(request), column)
		return cell.Value.Median / float64(column.Nodes)
	}
	return perNode(GrowthColumn{Nodes: m.run.Nodes[0]}) / perNode(m.column)
}

func (m *meter) addAnswers() {
	m.add(answersTable, "right", float64(m.answers.right))
	m.add(answersTable, "refused or incomplete", float64(m.answers.refused))
	m.add(answersTable, "wrong", float64(m.answers.wrong))
}

// add adds a cell with the median and the range of the figures.
func (m *meter) add(table, what string, figures ...float64) {
	cell := GrowthCell{Table: table, Row: m.row(what), Column: m.column, Value: *spreadOf(figures)}
	m.run.part.Growth = append(m.run.part.Growth, cell)
	m.run.logf("%s, %s, %s: %s", cell.Column, table, cell.Row, cell)
}

// row returns the name of a row. Those of the peer begin with its name.
func (m *meter) row(what string) string {
	if m.server == ours {
		return what
	}
	return m.server + ": " + what
}
