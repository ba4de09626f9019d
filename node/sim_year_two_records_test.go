package node_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"cloakroom/client"
	"cloakroom/internal/sysapi"
	"cloakroom/node"
)

// TestSeasonsOfCustomersWithTwoRecords repeats the last weeks of [TestAYearOfAShop] on one node, which has time for many more
// customers. SEED chooses other moves.
func TestSeasonsOfCustomersWithTwoRecords(t *testing.T) {
	if testing.Short() {
		t.Skip("takes some seconds")
	}
	seed := yearSeed(t)
	bubble(t, func(t *testing.T) {
		y := newYear(t, seed, 1)
		defer func() { t.Logf("SEED=%d ended on day %d", seed, y.day) }()
		y.runSeasons(2, 60)
	})
}

// comeback is the way in which a hidden customer gets a second record. Each takes the address of the first.
type comeback string

const (
	sameLogin comeback = "the same login"
	newLogin  comeback = "a new login"
	newSignUp comeback = "a new sign-up"
)

// opening has the first moves of a customer, which must succeed unless they are marked as tries.
type opening struct {
	way   comeback
	moves []move
}

// openings reach each rule with any seed.
var openings = []opening{
	{sameLogin, []move{erasePhone.onSecond(), takeBack}},
	{sameLogin, []move{erasePhone.onSecond(), eraseEmail.onSecond(), revertAndTakeBack}},
	{sameLogin, []move{erasePhone.onSecond(), eraseEmail.onSecond(), takeBack, revertValues.try()}},
	{sameLogin, []move{cancelPlainly, eraseEmail, takeBack}},
	{sameLogin, []move{cancelPlainly, erasePhone.onSecond(), writePhone, takeBack}},
	{sameLogin, []move{writeEmail.onSecond(), objectToMail.onSecond(), takeBack}},
	{sameLogin, []move{eraseRecord.onSecond(), revertAndTakeBack.try(), cancelPlainly}},
	{newSignUp, []move{eraseRecord.onSecond(), revertValues.try(), cancelPlainly, revertValues}},
	{newLogin, []move{eraseRecord.onSecond(), revertAndTakeBack.try(), cancelPlainly}},
	{newSignUp, []move{revertValues, eraseEmail.onSecond(), revertValues}}, // the manual's remedy for value-taken
	{newLogin, []move{objectToMail.onSecond(), cancelPlainly, takeFrom}},
	{newLogin, []move{restrictMail.onSecond(), scheduleErase.onSecond(), cancelPlainly, takeFrom}},
	{sameLogin, []move{takeBack, placeHold}},
	{sameLogin, []move{takeBack, placeHold, erasePhone.onSecond().try(), eraseRecord.onSecond().try()}},
	{sameLogin, []move{takeBack, eraseRecord, cancelPlainly.onSecond().try()}},
	{sameLogin, []move{takeBack, placeHold.onSecond(), eraseRecord}},
	{sameLogin, []move{takeBack, scheduleErase, cancelPlainly}},
	{newSignUp, []move{placeHold, liftHold}},
}

// season is some weeks in which a faulty script hides customers, and they come back.
type season struct {
	*year
	returners []*returner
	backup    saved
	from, to  time.Time      // of the script's damage
	happened  map[string]int // in all seasons
}

// runSeasons gives each season two customers for each opening, and some more who make only random moves.
func (y *year) runSeasons(seasons, more int) {
	y.enlargeAuditLogs()
	y.create("script", client.Grant{Name: "script", Actions: []string{"update", "schedule-erase"},
		ChangeBudgets: []string{"1000/24h"}, EraseBudgets: []string{"1000/24h"}})
	happened := map[string]int{}
	for range seasons {
		s := &season{year: y, happened: happened}
		s.plan(more)
		s.run()
		if y.t.Failed() {
			return
		}
	}
	y.t.Log(happened)
	expected := []string{string(sameLogin), string(newLogin), string(newSignUp), warnedCancellation, passedOver, keptBySharedHold, erasedOnTime}
	for _, m := range allMoves {
		expected = append(expected, m.name)
	}
	for _, what := range expected {
		if happened[what] == 0 {
			y.t.Errorf("this has never happened: %s", what)
		}
	}
}

// enlargeAuditLogs lets the logs last for all seasons, because a revert looks there for later writes.
func (y *year) enlargeAuditLogs() {
	for name := range y.configs {
		y.reconfigure(name, func(cfg *node.Config) { cfg.AuditMaxSize = 64 << 20 })
	}
	y.cutPower()
}

const movesPerCustomer = 8

func (s *season) plan(more int) {
	for _, o := range openings {
		s.addReturner(o.way, o.moves)
		s.addReturner(o.way, s.withRandomMoves(o.moves))
	}
	ways := []comeback{sameLogin, sameLogin, newLogin, newSignUp}
	for i := range more {
		s.addReturner(ways[i%len(ways)], s.withRandomMoves(nil))
	}
}

func (s *season) addReturner(way comeback, moves []move) {
	name := fmt.Sprint("back-", s.day, "-", len(s.returners))
	s.returners = append(s.returners, newReturner(s, name, way, moves))
}

func (s *season) withRandomMoves(moves []move) []move {
	moves = slices.Clone(moves)
	for len(moves) < movesPerCustomer {
		m := allMoves[s.random.IntN(len(allMoves))].try()
		if m.either && s.random.IntN(2) == 0 {
			m = m.onSecond()
		}
		moves = append(moves, m)
	}
	return moves
}

// run makes all planned moves before any erasure is due, so that no sweep decides what they do.
func (s *season) run() {
	s.forAll((*returner).signUp)
	s.backup = takeBackup(s.t, s.node, sysapi.BackupOrder{})
	s.from = s.moment()
	s.forAll((*returner).sufferDamage)
	s.to = s.moment()
	s.forAll((*returner).comeBack)
	for round := range movesPerCustomer {
		if round%3 == 2 {
			s.nextDay()
		}
		s.forAll(func(c *returner) {
			if round < len(c.planned) {
				c.play(c.planned[round])
			}
		})
	}
	s.awaitErasures()
	s.forAll((*returner).checkAfterDelay)
	for _, m := range []move{revertAndTakeBack, cancelPlainly.onSecond(), cancelPlainly, liftHold, liftHold.onSecond()} {
		s.forAll(func(c *returner) { c.play(m.try()) })
	}
}

// awaitErasures lets days pass until every erasure is overdue, and only held people still await one.
func (s *season) awaitErasures() {
	overdue := s.erasureDeadline(s.day + 7)
	for s.day <= overdue {
		s.nextDay()
	}
	for s.day < overdue+30 && s.unheldErasuresPending() {
		s.nextDay()
	}
}

func (s *season) unheldErasuresPending() bool {
	pending := must[[]client.ErasureStatus](s.t)(s.as(allToken).PendingErasures(s.t.Context()))
	return slices.ContainsFunc(pending, func(e client.ErasureStatus) bool { return !e.Held })
}

// forAll does one step for each customer who has met no fault. Then a moment passes.
func (s *season) forAll(step func(*returner)) {
	for _, c := range s.returners {
		if !c.failed {
			step(c)
		}
	}
	s.moment()
}

// moment returns a time between what has happened and what follows.
func (s *season) moment() time.Time {
	<-time.After(100 * time.Millisecond)
	now := s.node.LatestNow()
	<-time.After(100 * time.Millisecond)
	return now
}

func (s *season) nextDay() {
	s.day++
	s.night()
}
