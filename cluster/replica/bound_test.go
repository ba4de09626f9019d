package replica

import "testing"

// The log of a small state does not grow to its whole disk budget. After a restart, entries that the last snapshot covers do not
// trigger another snapshot.
func TestASmallStateKeepsItsDiskLogFarBelowTheBudget(t *testing.T) {
	roomy := func(c *Config) { c.LogBudget = 64 << 20 }
	d := newDurable(t, roomy, "a")
	a := d.peers["a"]
	for range 100 { // 25 MB, of which the state keeps next to nothing
		d.write(a, 250<<10)
		if used := a.Status().LogBytes; used > minThreshold+(1<<20) {
			d.await("a snapshot makes room", func() bool { return a.Status().LogBytes <= minThreshold })
		}
	}
	if a.Status().Compactions == 0 {
		t.Fatal("no snapshot was taken")
	}
	d.write(a, 50) // an entry counts toward the threshold only when the next one is stored
	d.await("no snapshot is due", func() bool { return a.Status().LogBytes < minThreshold })
	d.kill("a")
	a = d.start("a", roomy)
	d.await("it leads", a.Leads)
	d.write(a, 50)
	if s := a.Status(); s.LogBytes > minThreshold || s.Compactions > 0 {
		t.Errorf("after a start: a log of %d bytes, %d snapshots, want at most %d and none", s.LogBytes, s.Compactions, minThreshold)
	}
	d.same("a")
}

func TestDiskLogBoundsScaleWithTheStateUpToTheBudget(t *testing.T) {
	const budget, mib = 64 << 20, 1 << 20
	for name, c := range map[string]struct {
		state, snapshot int64
		want            bounds
	}{
		"empty":            {0, 0, bounds{minThreshold, minThreshold, minThreshold / 3, budget}},
		"small":            {mib, mib, bounds{minThreshold, minThreshold, minThreshold / 3, budget}},
		"imported":         {12 * mib, 0, bounds{27 * mib, 12 * mib, 4 * mib, budget}},
		"rewritten":        {12 * mib, 12 * mib, bounds{15 * mib, 12 * mib, 4 * mib, budget}},
		"mostly erased":    {12 * mib, 100 * mib, bounds{9 * mib, 12 * mib, 4 * mib, budget}},
		"above the budget": {1 << 30, 1 << 30, bounds{48 * mib, 48 * mib, 16 * mib, budget}},
	} {
		if got := diskBounds(budget, c.state, c.snapshot); got != c.want {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
	if got, want := diskBounds(1<<20, 0, 0), (bounds{full: 768 << 10, idle: 768 << 10, retained: 256 << 10, budget: 1 << 20}); got != want {
		t.Errorf("a small budget: got %v, want %v", got, want)
	}
}

// Replicas that share a semaphore write their snapshots one at a time. A replica that is waiting for it can be closed.
func TestReplicasThatShareASemaphoreTakeTurnsWritingSnapshots(t *testing.T) {
	turn := make(chan struct{}, 1)
	d := newDurable(t, func(c *Config) { c.LogBudget, c.SnapshotSlots = 256<<10, turn }, "a")
	a := d.peers["a"]
	turn <- struct{}{} // as if another replica held the semaphore
	for a.Status().LogBytes < 200<<10 {
		d.write(a, 10<<10)
	}
	if n := a.Status().Compactions; n > 0 {
		t.Errorf("%d snapshots were written beside another", n)
	}
	<-turn
	d.await("it has its turn", func() bool { return a.Status().Compactions == 1 })
	turn <- struct{}{}
	for a.Status().LogBytes < 200<<10 {
		d.write(a, 10<<10)
	}
	d.kill("a") // while it waits for its turn
	if len(turn) != 1 {
		t.Error("it gave back a turn that it did not have")
	}
}

// Each entry that arrives while a snapshot is due requests one too, but the first snapshot frees enough space for all.
func TestAFullLogGetsOneSnapshot(t *testing.T) {
	turn := make(chan struct{}, 1)
	d := newDurable(t, func(c *Config) { c.LogBudget, c.SnapshotSlots = 256<<10, turn }, "a")
	a := d.peers["a"]
	turn <- struct{}{} // as if another replica held the semaphore
	for a.Status().LogBytes < 230<<10 {
		d.write(a, 10<<10)
	}
	<-turn
	d.await("it has its turn", func() bool { return a.Status().Compactions > 0 })
	for range 3 { // once the third is accepted, the first has been handled
		a.log.due() <- struct{}{}
	}
	if n := a.Status().Compactions; n != 1 {
		t.Errorf("got %d snapshots, want 1", n)
	}
}

func TestALoneReplicaKeepsNoLogForFollowers(t *testing.T) {
	turn := make(chan struct{}, 1)
	d := newDurable(t, func(c *Config) { c.LogBudget, c.SnapshotSlots = 256<<10, turn }, "a")
	a := d.peers["a"]
	turn <- struct{}{} // as if another replica held the semaphore
	for a.Status().LogBytes < 200<<10 {
		d.write(a, 10<<10)
	}
	<-turn
	d.await("it has its turn", func() bool { return a.Status().Compactions > 0 })
	if first, _ := a.log.FirstIndex(); first != a.Progress().Last {
		t.Errorf("the log begins at %d, want only entry %d", first, a.Progress().Last)
	}
}
