package node_test

import (
	"testing"
	"time"
)

// This test lets the operator of sim_operator_test.go repair a cluster that keeps people only in memory, and loads them
// from backups.
//
//	sim_operator_memory_backups_test.go  the folder of backups, and the job that saves there
//	sim_operator_memory_faults_test.go   crashes, power cuts, stops in order, and a disk that is away
//	sim_operator_memory_advice_test.go   the advice that only such a cluster gives
//	sim_operator_memory_checks_test.go   what such a cluster promises
//	sim_operator_memory_restarts_test.go faults after which the names must return without the operator
//	sim_operator_memory_values_test.go   logins and cleared fields, which no crash may undo

const memorySeeds = 5

var importantMemoryAdvice = []string{didAcceptLoss, didMount, didMoveLoader, didRemove}

func TestFollowingTheAdviceBringsAMemoryOnlyClusterBackFromItsBackups(t *testing.T) {
	if testing.Short() {
		t.Skip("long: stops and repairs a cluster for each seed")
	}
	runSeeds(t, memorySeeds, importantMemoryAdvice, stopAndRepair)
}

// stopAndRepair runs one seed, and returns its operator.
func stopAndRepair(t *testing.T, seed uint64) *obedientOperator {
	size := 3
	if seed%5 == 2 {
		size = 5
	}
	s := newSite(t, seed, size, &siteBackups{underUp: seed%4 < 2})
	s.note("the cluster has %d nodes, and runs under `up`: %v", size, s.backups.underUp)
	app := startApplication(s)
	checks := &memoryChecks{lossChecks: &lossChecks{site: s, app: app}}
	o := newObedientOperator(s, app, checks.lossChecks)
	o.whenWell = checks.checkWell
	o.formCluster()
	s.pass(backupInterval + time.Second)
	for _, outage := range planMemoryOutages(o, checks) {
		outage()
		o.repair()
		checks.checkRepaired()
	}
	return o
}

func TestFollowingTheAdviceIsNotNeededForNamesToReturnAfterRestarts(t *testing.T) {
	if testing.Short() {
		t.Skip("long: restarts the nodes of a cluster for each seed")
	}
	runSeeds(t, restartSeeds, []string{didAcceptLoss, didUnseal}, restartUnattended)
}

// restartUnattended runs one seed, and returns its operator, who acts only after the names have returned.
func restartUnattended(t *testing.T, seed uint64) *obedientOperator {
	s := newSite(t, seed, 3, &siteBackups{underUp: true, none: seed%restartSeeds == 0, window: shortWindow})
	app := startApplication(s)
	checks := &memoryChecks{lossChecks: &lossChecks{site: s, app: app}}
	o := newObedientOperator(s, app, checks.lossChecks)
	o.hesitation = 0
	o.formCluster()
	plan := planRestarts(o, checks)
	values := &valueChecks{lossChecks: checks.lossChecks}
	values.storeEmails(len(plan))
	s.pass(backupInterval + time.Second)
	for _, restart := range plan {
		values.change()
		restart()
		o.repair()
		checks.checkRepaired()
		values.check()
	}
	return o
}
