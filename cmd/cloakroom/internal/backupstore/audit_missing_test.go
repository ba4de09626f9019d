package backupstore

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"cloakroom/internal/backup"
	"cloakroom/internal/sysapi"
)

func describePlan(plan missingPlan) string {
	var steps []string
	if len(plan.onlyHere) > 0 {
		steps = append(steps, "warn")
	}
	for _, name := range slices.Concat(plan.newFormer, plan.newMissing) {
		steps = append(steps, "write "+name)
	}
	for _, name := range plan.obsolete {
		steps = append(steps, "delete "+name)
	}
	for _, pieces := range plan.expired {
		for _, p := range pieces {
			steps = append(steps, fmt.Sprint("expire ", p.Version))
		}
	}
	return strings.Join(steps, ", ")
}

// The folder has the versions 0 and 1 of the file f.
func TestSavedAuditFilesExpireOnlyIfALiveLogHasLackedThemFor30Days(t *testing.T) {
	now := time.Date(2026, 3, 1, 0, 0, 0, 0, time.UTC)
	marker := func(versions int, age time.Duration) string {
		return fmt.Sprint("n1.f.", versions, missingInfix, now.Add(-age).Format(backup.NameTime))
	}
	const former = "n1.f.former"
	old := marker(2, 31*day)
	trimmed := []sysapi.AuditFile{{Node: "n1", Handle: "g", First: 9, Start: now, Size: 1}}
	successor := []sysapi.AuditFile{{Node: "n1", Handle: "g", First: 1, Start: now, Size: 1}}
	present := []sysapi.AuditFile{{Node: "n1", Handle: "f", First: 1, Size: 1}}
	kept := []sysapi.AuditChain{{Node: "n1", End: "open", KeptSince: now}}
	later := []sysapi.AuditChain{{Node: "n1", End: "open", KeptSince: now, Began: now, FromStart: true}}
	month := []sysapi.AuditFile{{Node: "n1", Handle: "g", First: 9, Start: now.Add(-30 * day), Size: 1}}
	retired := map[string][]string{"n1": {"f"}}
	down := []string{"n2"}
	type list = sysapi.AuditFileList
	for name, test := range map[string]struct {
		list    list
		markers string
		maxAge  time.Duration
		want    string
	}{
		"just missed":                  {list{Files: trimmed}, "", 0, "warn, write " + marker(2, 0)},
		"for 30 days":                  {list{Files: trimmed}, marker(2, 30*day), 0, "warn"},
		"for 31 days":                  {list{Files: trimmed}, old, 0, "warn, expire 0, expire 1"},
		"backups stay longer":          {list{Files: trimmed}, old, 90 * day, "warn"},
		"two markers":                  {list{Files: trimmed}, marker(2, day) + " " + old, 0, "warn"},
		"marker without a time":        {list{Files: trimmed}, "n1.f.2.missing-", 0, "warn, write " + marker(2, 0)},
		"a node is down":               {list{Files: trimmed, Gaps: down}, old, 0, "warn"},
		"before the first kept":        {list{Files: trimmed, Chains: kept}, old, 0, "expire 0, expire 1"},
		"that, a node is down":         {list{Files: trimmed, Chains: kept, Gaps: down}, old, 0, "expire 0, expire 1"},
		"that, it may have a copy":     {list{Files: trimmed, Chains: kept, Gaps: down}, old + " " + former, 0, ""},
		"just trimmed":                 {list{Files: trimmed, Chains: kept}, "", 0, "write " + marker(2, 0)},
		"trimmed, backups stay longer": {list{Files: trimmed, Chains: kept}, old, 90 * day, ""},
		"trimmed, and then removed":    {list{Chains: kept}, old, 0, "expire 0, expire 1"},
		"trim not reported yet":        {list{Files: trimmed, Retired: retired}, "", 0, "write " + marker(2, 0)},
		"rotated away after 30 days":   {list{Files: month}, "", 0, "write " + marker(2, 0)},
		"an older version":             {list{Files: present}, marker(1, 31*day), 0, "warn, expire 0"},
		"the file is back":             {list{Files: present}, old, 0, "warn, write " + marker(1, 0) + ", delete " + old},
		"wrongly marked":               {list{Files: present}, marker(1, 0) + " " + former, 0, "warn, delete " + former},
		"member without files":         {list{Members: []string{"n1"}}, old, 0, "warn, delete " + old},
		"removed":                      {list{}, old, 0, "warn, delete " + old},
		"removed, one is down":         {list{Gaps: down}, old, 0, ""},
		"replaced":                     {list{Files: successor}, "", 0, "warn, write " + former},
		"replaced, by a marker":        {list{Files: trimmed}, old + " " + former, 0, "warn, delete " + old},
		"replaced, by the outline":     {list{Files: trimmed, Chains: later}, old, 0, "warn, delete " + old},
	} {
		pieces := []backup.Piece{{Node: "n1", File: "f", Version: 0}, {Node: "n1", File: "f", Version: 1}}
		s := AuditLogs{others: strings.Fields(test.markers), files: map[fileKey][]backup.Piece{keyOf("n1", "f"): pieces}}
		plan := s.planMissing(&AuditRound{AuditFileList: test.list, MaxAge: test.maxAge}, now)
		if got := describePlan(plan); got != test.want {
			t.Errorf("%s: got %q, want %q", name, got, test.want)
		}
	}
}
