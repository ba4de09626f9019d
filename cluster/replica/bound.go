package replica

// bounds holds sizes in bytes. A snapshot is due when the log reaches full, or when an idle log has idle bytes after
// the last snapshot. Afterwards, retained bytes of the log are kept for followers that are behind. Writers wait while
// the log is at its budget.
type bounds struct{ full, idle, retained, budget int }

// A log on disk is idle once it has grown by at most idleGrowth bytes in each of idleAfter seconds.
const idleGrowth, idleAfter = 16 << 10, 5

// minThreshold is the size that a log on disk may reach however small the state is. A snapshot every
// few writes would cost more than it saves.
const minThreshold = 3 << 20

// maxThreshold returns the size at which any log gets a snapshot. It is below the budget, at which
// writers have to wait.
func maxThreshold(budget int) int { return budget / 4 * 3 }

// memoryBounds returns the bounds of a log without a store, where a snapshot costs nothing.
func memoryBounds(budget int) bounds {
	return bounds{full: maxThreshold(budget), retained: budget / 2, budget: budget}
}

// diskBounds returns the bounds of a log on disk, given the sizes of the state and of the newest snapshot file. A snapshot is due
// when log and file together take 2.25 times the state's size. The disk should hold less than three times that size, and the rest
// is for partly used segments and the next snapshot. Entries that add new records make the state grow along with the log, so an
// import takes no snapshot until the log nears its budget, or the import has ended. Then it pays: a start or a joining node
// needs longer to apply those entries than to load a snapshot.
func diskBounds(budget int, state, snapshot int64) bounds {
	within := func(n int64) int { return int(min(max(n, minThreshold), int64(maxThreshold(budget)))) }
	// full must stay above retained however large the file is, or a snapshot would free nothing.
	return bounds{full: within(max(state*9/4-snapshot, state*3/4)), idle: within(state), retained: within(state) / 3, budget: budget}
}

// entryCost is what an entry adds to its size when it is compared with grownBounds. A start takes longer for many small
// entries than for a few large ones, and each needs memory.
const entryCost = 512

// grownBounds returns the bounds of a log on disk that grows with its state, so that the snapshots cost in proportion
// to the writes. added is how much the state has grown since the newest snapshot. A start applies new records about as
// fast as it loads them, so their entries, which are a third larger, bring no snapshot nearer. Other entries make a
// start slower, and may take a third of the state's size. So may all entries of an idle log. Writers wait only when log
// and file leave no room for the next snapshot within three times that size.
func grownBounds(fixed bounds, state, snapshot, added int64) bounds {
	return bounds{
		full:     max(fixed.full, int(state/3+max(added, 0)*4/3)),
		idle:     max(fixed.idle, int(state)) / 3,
		retained: max(fixed.retained, int(state/9)),
		budget:   max(fixed.budget, int(2*state-snapshot), int(state*3/4)),
	}
}
