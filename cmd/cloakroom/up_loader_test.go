package main

import (
	"strings"
	"syscall"
	"testing"
)

func TestDrainAndRemoveWarnOfTheNodeThatLoadsTheBackups(t *testing.T) {
	u := longUpUser(t, testing.Short())
	p := u.Up("--memory-only", "--backup-to", "backups")
	for _, command := range []string{"remove n1", "remove n1 --dead", "drain n1 --no-wait"} {
		said := u.Shell("cloakroom nodes " + command + asOperator + " 2>&1 || true") // the only node cannot leave
		if !strings.HasPrefix(said, "warning: n1 loads the people from the backups in") {
			t.Errorf("nodes %s:\n%s", command, said)
		}
	}
	p.End(syscall.SIGTERM)
}
