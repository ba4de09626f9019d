package health

import (
	"strings"
	"testing"
	"time"

	"cloakroom/internal/feature"
	"cloakroom/internal/sysapi"
)

func TestTheReportGivesTheEarliestTimeFromWhichChangesCanBeUndone(t *testing.T) {
	at := func(day int) time.Time { return time.Date(2026, 3, day, 0, 0, 0, 0, time.UTC) }
	for want, tt := range map[string]struct {
		change func(*Cluster)
		from   time.Time
	}{
		"the oldest backup":  {func(*Cluster) {}, at(1)},
		"the last backup":    {func(c *Cluster) { c.OldestBackup = time.Time{} }, at(9)},
		"the audit log":      {func(c *Cluster) { c.AuditFrom = at(5) }, at(5)},
		"under way ends":     {func(c *Cluster) { c.Keys = &sysapi.KeysStatus{Phase: "rewrap"} }, at(1)},
		"2026-03-20T":        {func(c *Cluster) { c.Keys = &sysapi.KeysStatus{Phase: sysapi.PhaseIdle, Next: at(20)} }, at(1)},
		"the next backup":    {func(c *Cluster) { c.Backup = nil }, time.Time{}},
		"only for changes a": {func(c *Cluster) { c.Restore = &sysapi.Restore{Time: at(10), Accepted: true} }, time.Time{}},
	} {
		c := healthyCluster(3, 3)
		c.Level, c.OldestBackup, c.Backup = feature.Floor, at(1), &sysapi.LastBackup{Time: at(9)}
		tt.change(c)
		r := c.Judge()
		check(t, want, r, "/")
		if !r.Undo.From.Equal(tt.from) || !strings.Contains(r.Undo.Text, want) {
			t.Errorf("got %+v, want %v and %q", r.Undo, tt.from, want)
		}
	}
}
