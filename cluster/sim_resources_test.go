package cluster

import (
	"bytes"
	"context"
	"fmt"
	"runtime"
	"runtime/pprof"
	"strings"
	"sync"
	"testing"
	"time"
	"unsafe"

	"cloakroom/internal/test/simnet"
)

// longFault is the length from which a fault ends with a check of the nodes' resources.
const longFault = 15 * time.Second

// However long a fault has lasted, a node may hold this much for itself, and as much again for each of its groups.
const (
	goroutineAllowance = 50
	fileAllowance      = 20 // with connections
)

// labelGoroutines marks the calling goroutine, and all that it starts, as this incarnation's.
func (l *simIncarnation) labelGoroutines() {
	pprof.SetGoroutineLabels(pprof.WithLabels(context.Background(), pprof.Labels("incarnation", l.label())))
}

func (l *simIncarnation) label() string { return fmt.Sprintf("%p", l) }

// goroutines counts the goroutines of this incarnation.
func (l *simIncarnation) goroutines() (total int) {
	var profile bytes.Buffer
	pprof.Lookup("goroutine").WriteTo(&profile, 1)
	_, stacks, _ := strings.Cut(profile.String(), "\n") // the first line has the total
	for stack := range strings.SplitSeq(stacks, "\n\n") {
		var count int
		if strings.Contains(stack, `"`+l.label()+`"`) {
			fmt.Sscan(stack, &count)
		}
		total += count
	}
	return total
}

// files counts the open files and connections of this incarnation.
func (l *simIncarnation) files() int {
	if !l.world.disks {
		return l.host.Conns()
	}
	l.node.mu.Lock()
	defer l.node.mu.Unlock()
	return l.host.Conns() + l.node.disk.fs.OpenFiles()
}

// checkResources requires that no node holds more goroutines or files than its groups need.
func (w *simWorld) checkResources() {
	groups := w.shards + 1
	for _, l := range w.incarnations() {
		if n := l.goroutines(); n > goroutineAllowance*(1+groups) {
			w.truth.violated("%v has %d goroutines for %d groups", l, n, groups)
		}
		if n := l.files(); n > fileAllowance*(1+groups) {
			w.truth.violated("%v has %d open files and connections for %d groups", l, n, groups)
		}
	}
}

// simUsage is what all nodes together have used in one minute.
type simUsage struct {
	goroutines, files int // the most at a time
	heap              int // bytes
	dials, sent       int // sent is in bytes
}

// measureMinute lets a minute pass. The heap is the whole process's, so no other test may run.
func (w *simWorld) measureMinute() (u simUsage) {
	before := w.net.Stats()
	for range 6 {
		<-time.After(10 * time.Second)
		goroutines, files := 0, 0
		for _, l := range w.incarnations() {
			goroutines += l.goroutines()
			files += l.files()
		}
		u.goroutines = max(u.goroutines, goroutines)
		u.files = max(u.files, files)
	}
	after := w.net.Stats()
	u.dials = after.Dials - before.Dials
	u.sent = int(after.Bytes - before.Bytes)

	runtime.GC()
	var memory runtime.MemStats
	runtime.ReadMemStats(&memory)
	u.heap = int(memory.HeapAlloc) - w.recordedBytes()
	return u
}

// recordedBytes returns the memory in which the simulated disks keep all their operations.
func (w *simWorld) recordedBytes() (total int) {
	for _, n := range w.nodes {
		for _, op := range n.disk.fs.Ops() {
			total += int(unsafe.Sizeof(op)) + cap(op.Data)
		}
	}
	return total
}

// wantNoGrowth lets ten minutes pass, and compares the last with the second.
func (w *simWorld) wantNoGrowth() {
	<-time.After(time.Minute)
	early := w.measureMinute()
	<-time.After(7 * time.Minute)
	late := w.measureMinute()
	w.t.Logf("in the second minute %+v, in the tenth %+v", early, late)
	check := func(what string, early, late, noise int) {
		if late > early*3/2+noise {
			w.truth.violated("%s: %d in the second minute of the fault, and %d in the tenth", what, early, late)
		}
	}
	check("goroutines", early.goroutines, late.goroutines, 20)
	check("open files", early.files, late.files, 20)
	check("bytes of the heap", early.heap, late.heap, 8<<20)
	check("dials", early.dials, late.dials, 100)
	check("bytes sent", early.sent, late.sent, 0)
	w.checkResources()
}

// callAndWatch writes, reads and asks for the status at a node, as callers and a monitoring system do, until stop is closed.
func (w *simWorld) callAndWatch(n *simNode, stop <-chan struct{}) {
	c := n.serves()
	n.alive().labelGoroutines()
	for {
		w.answers(c, 0)
		w.settles(c, 0)
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		c.net.Monitor.States(ctx)
		cancel()
		select {
		case <-time.After(3 * time.Second):
		case <-stop:
			return
		}
	}
}

func TestSimulationOfFaultsThatLastTenMinutes(t *testing.T) {
	if testing.Short() || raceEnabled {
		t.Skip("long: each fault lasts ten simulated minutes")
	}
	faults := map[string]func(w *simWorld) (end func()){
		"one disk":  func(w *simWorld) func() { return w.pauseDisks(0, w.nodes[2]) },
		"two disks": func(w *simWorld) func() { return w.pauseDisks(0, w.nodes[1:]...) },
		"all disks": func(w *simWorld) func() { return w.pauseDisks(100*time.Millisecond, w.nodes...) },
		"one node": func(w *simWorld) func() {
			w.nodes[2].pause(true)
			return func() { w.nodes[2].pause(false) }
		},
		"ports that carry nothing": func(w *simWorld) func() {
			w.net.SetRule("n1", "n2", simnet.ConnectOnly)
			w.net.SetRule("n1", "n3", simnet.ConnectOnly)
			w.net.SetRule("n2", "n3", simnet.ConnectOnly)
			return w.net.Heal
		},
	}
	memory := simMemory(t)
	for name, begin := range faults {
		t.Run(name, func(t *testing.T) {
			play := func(w *simWorld) func() {
				stop := make(chan struct{})
				var calling sync.WaitGroup
				for _, n := range w.nodes {
					calling.Go(func() { w.callAndWatch(n, stop) }) // stopped by stop
				}
				end := begin(w)
				w.wantNoGrowth()
				end()
				w.wantService(nobody)
				close(stop)
				return calling.Wait
			}
			playOnDisks(t, 1, 1, memory, play)
		})
	}
}
