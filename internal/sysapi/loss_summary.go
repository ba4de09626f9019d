package sysapi

import (
	"fmt"
	"time"
)

// LossSummary sums up the losses of shards that serve again.
type LossSummary struct {
	Shards    int
	Had, Kept int
	// From and Until are whole seconds, and span the periods of all losses. Both are zero if a loss has no period.
	From, Until time.Time
}

// SummarizeLosses sums up the losses of the shards that are not stopped.
func SummarizeLosses(losses []Loss) (s LossSummary) {
	var from, until time.Time
	allHavePeriod := true
	for _, l := range losses {
		if l.Stopped {
			continue
		}
		if s.Shards == 0 || l.From.Before(from) {
			from = l.From
		}
		if l.Until.After(until) {
			until = l.Until
		}
		allHavePeriod = allHavePeriod && !l.Until.IsZero()
		s.Shards++
		s.Had += l.Had
		s.Kept += l.Kept
	}
	if s.Shards > 0 && allHavePeriod {
		s.From = from.UTC().Truncate(time.Second)
		s.Until = until.UTC().Truncate(time.Second).Add(time.Second)
	}
	return s
}

// HasPeriod reports whether it is known which writes may be missing.
func (s LossSummary) HasPeriod() bool { return !s.Until.IsZero() }

// Period names the writes that may be missing. It needs [LossSummary.HasPeriod].
func (s LossSummary) Period() string {
	if s.From.IsZero() {
		return "all writes before " + s.Until.Format(time.RFC3339)
	}
	return "the writes between " + s.From.Format(time.RFC3339) + " and " + s.Until.Format(time.RFC3339)
}

// AuditCommand returns the command that lists the people who were written in the period, also after the loss is accepted.
func (s LossSummary) AuditCommand() string {
	from := s.From
	if from.IsZero() {
		from = time.Unix(0, 0).UTC()
	}
	return fmt.Sprintf("cloakroom audit query --changes --from %s --to %s", from.Format(time.RFC3339), s.Until.Format(time.RFC3339))
}
