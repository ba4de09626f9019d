package upgrade

import (
	"fmt"
	"strings"
	"time"

	"cloakroom/cluster"
	"cloakroom/cluster/directory"
)

// Holds says, for an operator, what keeps the level from rising to the newest that this program knows. states has the
// members that answer. The list is empty if the level is about to rise, or has risen.
func Holds(view *directory.View, states map[string]cluster.State, now time.Time) (holds []string) {
	if view.Settings.Level >= directory.Level {
		return nil
	}
	var recent []string // the members that have not run this program for a day
	var longest time.Duration
	jobCalled := false
	for _, member := range view.Nodes {
		state, answers := states[member.Name]
		own := state.Upgrade
		jobCalled = jobCalled || own.JobCalled
		switch {
		case !member.Active():
		case !answers:
			holds = append(holds, member.Name+" does not answer")
		case state.Level < directory.Level:
			holds = append(holds, member.Name+" runs "+state.Version)
		case own.OldJob != "":
			holds = append(holds, fmt.Sprintf("a backup job with the token of %s has called %s with an older program (%s)",
				own.OldJob, member.Name, hoursLeft(own.Left)))
		case own.Left > 0:
			recent = append(recent, member.Name)
			longest = max(longest, own.Left)
		}
	}
	if len(recent) > 0 {
		holds = append(holds, fmt.Sprintf("this program has run for less than a day on %s (%s)", strings.Join(recent, ", "), hoursLeft(longest)))
	}
	// A node of the last release does not record the program of a job. Newer backups have been seen by this program.
	if view.Backup != nil && !jobCalled {
		age := now.Sub(time.UnixMilli(view.Backup.At))
		if age >= probation && age < oldJobDelay {
			holds = append(holds, "the job that saved the last backup has not called since, and may run an older program ("+hoursLeft(oldJobDelay-age)+")")
		}
	}
	return holds
}

// hoursLeft rounds up, so that a text changes only once an hour.
func hoursLeft(d time.Duration) string {
	return fmt.Sprintf("up to %d h left", (d+time.Hour-1)/time.Hour)
}
