package node_test

import (
	"cmp"
	"fmt"
	"os"
	"strconv"
	"sync"
	"testing"
)

// This test breaks a cluster of five nodes, and lets an operator do whatever the messages advise first. Then the operator
// removes running nodes in ways that could lose their audit logs.
//
//	sim_operator_site_test.go      the machines, their disks and their network
//	sim_operator_faults_test.go    what happens to them
//	sim_operator_actions_test.go   how the operator reads the messages
//	sim_operator_advice_test.go    what each piece of advice means to the operator
//	sim_operator_commands_test.go  the operator's commands
//	sim_operator_people_test.go    the application, which deposits, erases and reads
//	sim_operator_checks_test.go    which losses are allowed
//	sim_operator_removals_test.go  the removals of running nodes
//	sim_operator_record_test.go    which calls the audit logs must have
//
// A seed fixes the faults and the operator's habits. Keys, election timeouts and the order of goroutines differ
// from run to run, so repeat a seed with -count. With -v, each run prints its steps, and -artifacts keeps the
// nodes' logs.

const obedientSeeds = 6

// importantAdvice is what the default seeds must make the operator do.
var importantAdvice = []string{didRemove, didRejoin, didRecover, didRecoverAll, didSetAside, didWipe, didAcceptLoss}

func TestFollowingTheAdviceRepairsABrokenClusterWithoutAvoidableLoss(t *testing.T) {
	if testing.Short() {
		t.Skip("long: breaks and repairs a cluster of five for each seed")
	}
	runSeeds(t, obedientSeeds, importantAdvice, breakAndRepair)
}

// runSeeds runs each seed in a bubble. The default seeds must make the operator follow all the important advice.
func runSeeds(t *testing.T, defaultSeeds int, important []string, run func(*testing.T, uint64) *obedientOperator) {
	first := must[uint64](t)(strconv.ParseUint(cmp.Or(os.Getenv("OPERATOR_FROM"), "1"), 10, 64))
	count := must[uint64](t)(strconv.ParseUint(cmp.Or(os.Getenv("OPERATOR_SEEDS"), fmt.Sprint(defaultSeeds)), 10, 64))

	var mu sync.Mutex
	followed := map[string]int{}
	finished := 0
	t.Cleanup(func() { // runs after the subtests
		t.Logf("advice that was followed: %v", followed)
		ranDefaultSeeds := first == 1 && finished >= defaultSeeds
		for _, kind := range important {
			if ranDefaultSeeds && followed[kind] == 0 {
				t.Errorf("no seed has led to this advice: %s", kind)
			}
		}
	})
	for seed := first; seed < first+count; seed++ {
		runBubble(t, fmt.Sprint("seed=", seed), func(t *testing.T) {
			o := run(t, seed)
			mu.Lock()
			defer mu.Unlock()
			finished++
			for kind, times := range o.followed {
				followed[kind] += times
			}
		})
	}
}

// breakAndRepair runs one seed, and returns its operator.
func breakAndRepair(t *testing.T, seed uint64) *obedientOperator {
	s := newSite(t, seed, siteNodes, nil)
	app := startApplication(s)
	checks := &lossChecks{site: s, app: app}
	o := newObedientOperator(s, app, checks)
	o.formCluster()
	record := startRecordChecks(s)
	for _, outage := range planOutages(o) {
		outage()
		o.repair()
	}
	checks.checkPeople()
	record.checkAfterFaults()
	for _, remove := range planRemovals(o, record) {
		remove()
		o.repair()
		record.checkNothingIsLost()
	}
	return o
}
