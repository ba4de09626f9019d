package replica

// bounds say how large a log gets before a snapshot is taken, and how much of it stays
// then, for followers that are behind.
type bounds struct{ full, rest int }

// leastFull is what a log on disk may take however small the state is: a snapshot for
// each few writes would cost more than it saves.
const leastFull = 3 << 20

// mostFull is the size at which every log gets a snapshot. Writers wait at the budget.
func mostFull(budget int) int { return budget / 4 * 3 }

// inMemory are the bounds where a snapshot costs nothing.
func inMemory(budget int) bounds { return bounds{full: mostFull(budget), rest: budget / 2} }

// onDisk are the bounds for a state of so many bytes, beside the file of its newest snapshot.
// A snapshot is due when log and file take 2.25 times the state, which leaves room below three
// times for partly used segments and for the next snapshot. A log of new records grows with
// the state, so an import takes no snapshot before the log nears its budget.
func onDisk(budget int, state, snapshot int64) bounds {
	within := func(n int64) int { return int(min(max(n, leastFull), int64(mostFull(budget)))) }
	// The next snapshot must make room for more than the rest, however large the file is.
	return bounds{full: within(max(state*9/4-snapshot, state*3/4)), rest: within(state) / 3}
}
