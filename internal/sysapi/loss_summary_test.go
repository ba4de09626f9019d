package sysapi

import (
	"testing"
	"time"
)

func TestThePeriodOfSeveralLossesLeavesNoWriteOut(t *testing.T) {
	at := func(ms int64) time.Time { return time.UnixMilli(1_800_000_000_000 + ms) }
	loaded := Loss{From: at(1500), Until: at(7500)}
	for _, tt := range []struct {
		other Loss
		want  string
	}{
		{Loss{Stopped: true}, "the writes between 2027-01-15T08:00:01Z and 2027-01-15T08:00:08Z"},
		{Loss{From: at(900), Until: at(9000)}, "the writes between 2027-01-15T08:00:00Z and 2027-01-15T08:00:10Z"},
		{Loss{Until: at(3000)}, "all writes before 2027-01-15T08:00:08Z"},
		{Loss{}, ""}, // a recovery, which has no period
	} {
		for _, losses := range [][]Loss{{loaded, tt.other}, {tt.other, loaded}} {
			got := ""
			if sum := SummarizeLosses(losses); sum.HasPeriod() {
				got = sum.Period()
			}
			if got != tt.want {
				t.Errorf("%v: got %q, want %q", losses, got, tt.want)
			}
		}
	}
}
