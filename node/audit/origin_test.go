package audit

import (
	"testing"
	"time"

	"cloakroom/internal/sysapi"
)

func TestOriginOfTellsWhetherASavedFileIsOfARunningOrALostLog(t *testing.T) {
	at := func(second int64) time.Time { return time.Unix(second, 0) }
	began := at(100).Add(time.Millisecond)
	whole := []sysapi.AuditFile{{Node: "n1", First: 1, Start: began}}
	trimmed := []sysapi.AuditFile{{Node: "n1", First: 9, Start: at(300)}}
	copied := []sysapi.AuditFile{{Node: "n1", Removed: "n2", First: 9}}
	open := []sysapi.AuditChain{{Node: "n1", End: "open", Began: began, FromStart: true, KeptSince: at(200)}}
	raised := []sysapi.AuditChain{{Node: "n1", End: "open", Began: began}}
	older := []sysapi.AuditChain{{Node: "n1", End: "open", Began: at(1), FromStart: true}}
	others := []sysapi.AuditChain{
		{Node: "n1", End: "lost", Began: at(1), KeptSince: at(50)},
		{Node: "n1", End: "lost", Began: at(160), KeptSince: at(200)},
		{Node: "n2", End: "open", KeptSince: at(200)},
	}
	type list = sysapi.AuditFileList
	type file = BackupFile
	for name, test := range map[string]struct {
		file file
		list list
		want Origin
	}{
		"removed node":                  {file{}, list{}, OriginLost},
		"successor has only copies":     {file{}, list{Files: copied}, OriginLost},
		"member is down":                {file{}, list{Members: []string{"n1"}, Chains: open}, OriginUnknown},
		"before the first file":         {file{Start: at(99)}, list{Files: whole}, OriginLost},
		"in the same second":            {file{Start: at(100)}, list{Files: whole}, OriginLost},
		"the first file itself":         {file{Start: at(100), Own: true}, list{Files: whole}, OriginRunning},
		"after the first file":          {file{Start: at(101)}, list{Files: whole}, OriginRunning},
		"no time, whole log":            {file{}, list{Files: whole}, OriginLost},
		"no time, trimmed log":          {file{}, list{Files: trimmed, Chains: open}, OriginFormer},
		"outline is older than the log": {file{Start: at(99)}, list{Files: whole, Chains: older}, OriginLost},
		"neither outline nor marker":    {file{Start: at(99)}, list{Files: trimmed}, OriginRunning},
		"marker":                        {file{Start: at(99), Marked: true}, list{Files: trimmed}, OriginFormer},
		"marker against the outline":    {file{Start: at(150), Marked: true}, list{Files: trimmed, Chains: open}, OriginTrimmed},
		"copy of a cancelled drain":     {file{Marked: true, Copied: true}, list{Files: trimmed}, OriginRunning},
		"before the outline":            {file{Start: at(99)}, list{Files: trimmed, Chains: open}, OriginFormer},
		"before level 7":                {file{Start: at(99)}, list{Files: trimmed, Chains: raised}, OriginRunning},
		"before the first kept":         {file{Start: at(100)}, list{Files: trimmed, Chains: open}, OriginTrimmed},
		"trimmed, and then removed":     {file{Start: at(170)}, list{Chains: others}, OriginTrimmed},
		"kept, and then removed":        {file{Start: at(200)}, list{Chains: others}, OriginLost},
		"the first kept":                {file{Start: at(200)}, list{Files: trimmed, Chains: open}, OriginRunning},
		"outlines of other logs":        {file{Start: at(150)}, list{Files: trimmed, Chains: others}, OriginRunning},
	} {
		test.file.Node = "n1"
		if got := OriginOf(test.file, &test.list); got != test.want {
			t.Errorf("%s: got %d, want %d", name, got, test.want)
		}
	}
}
