package audit_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"cloakroom/node/audit"
)

// A thousand refusals of one caller produce eleven lines, which account for all of them.
func TestRepeatedRefusalsGetTenLinesAndAreThenOnlyCounted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		file := &faultyFile{free: -1}
		log, err := audit.New(audit.Config{File: file})
		if err != nil {
			t.Fatal(err)
		}
		write := func(by, outcome string, times int) (alone int) {
			for range times {
				one, err := log.WriteBounded(t.Context(), by, &audit.Entry{Principal: by, Action: "node-enter", Outcome: outcome})
				if err != nil {
					t.Fatal(err)
				}
				if one {
					alone++
				}
			}
			return alone
		}
		lines := func(part string) int {
			file.mu.Lock()
			defer file.mu.Unlock()
			return strings.Count(string(file.bytes), part)
		}
		if got := write("", "bad-token", 1000); got != 10 || lines("bad-token") != 10 {
			t.Errorf("%d have a line of their own, and there are %d", got, lines("bad-token"))
		}
		if write("", "used-token", 1) != 1 || write("n2", "bad-token", 1) != 1 {
			t.Error("one kind uses up the lines of another")
		}
		<-time.NewTimer(6 * time.Minute).C
		synctest.Wait()
		if lines(`"action":"node-enter","asked":0,"found":0,"missing":0,"outcome":"bad-token","times":990,`) != 1 {
			t.Error("the others are not told of")
		}
		if got := write("", "bad-token", 15); got != 10 {
			t.Errorf("%d lines in the next five minutes", got)
		}
		if err := log.Close(); err != nil {
			t.Fatal(err)
		}
		if lines(`"times":5,`) != 1 || lines(`"times"`) != 2 {
			t.Error("what was counted is gone with the log")
		}
	})
}
