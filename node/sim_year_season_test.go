package node_test

import (
	"bytes"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"cloakroom"
	"cloakroom/client"
	"cloakroom/internal/sysapi"
)

// TestASeasonOfCustomersWhoComeBack runs only the last weeks of [TestAYearOfAShop], so that many seeds can be tried.
func TestASeasonOfCustomersWhoComeBack(t *testing.T) {
	if testing.Short() {
		t.Skip("takes some seconds")
	}
	seed := yearSeed(t)
	bubble(t, func(t *testing.T) {
		y := newYear(t, seed, 3)
		defer func() { t.Logf("SEED=%d ended on day %d", seed, y.day) }()
		y.runSeason()
	})
}

// season is some weeks in which customers ask for their erasure, a faulty script hides others, and both come back.
// Meanwhile a node fails, and the cluster is restored from a backup that lacks a day. After each round of moves, it checks:
//   - No address has two owners.
//   - Nothing with a receipt returns to its record.
//   - Only staff bring back a marked person.
type season struct {
	*year
	site      string // its token
	returners []*returner
	untouched []*returner // are in the first backup, and have made no move yet
	first     saved       // the backup that each revert uses
	began     time.Time
	latest    saved // the backup for the restore
	happened  map[string]int
}

// What each season must see.
const (
	loginRefused      = "a login during the delay is refused"
	siteCancelled     = "the site cancels"
	siteDenied        = "the site cannot cancel what another has asked for"
	siteMetMark       = "the site cannot cancel for a marked person"
	addressTaken      = "a sign-up takes the address"
	addressKept       = "a sign-up gets no address that is in use"
	staffWarned       = "staff bring back a marked person"
	phoneErased       = "a phone is erased with a receipt"
	recordErased      = "a record is erased at once"
	revertCancelled   = "a revert cancels"
	revertWrote       = "a revert writes a value"
	revertMetMark     = "a revert passes over a marked person"
	markOutlivedValue = "a restore gives a marked person the address back"
	erasedAfterDelay  = "a record is erased after the delay"
)

// stories reach each rule with any seed.
var stories = [][]func(*returner){
	{(*returner).askSite, (*returner).logIn, (*returner).cancelAtSite, (*returner).signUpAgain},
	{(*returner).askSite, (*returner).signUpAgain, (*returner).logIn, (*returner).cancelAtSite, (*returner).cancelAtDesk},
	{(*returner).askSite, (*returner).askStaff, (*returner).askSite, (*returner).cancelAtSite},
	{(*returner).erasePhone, (*returner).erase},
}

func (y *year) runSeason() {
	s := &season{year: y, site: "site-0", happened: map[string]int{}}
	s.prepare()
	// All moves come before any erasure is due, so that no sweep decides what they do.
	y.events = map[int]func(){
		y.day + 1: func() { s.tellStories(); s.revert() },
		y.day + 2: func() { s.rotateToken(); s.failNode(); s.tellStories() },
		y.day + 3: func() { s.revert(); s.backUp() },
		y.day + 4: s.restore,
		y.day + 5: func() { s.tellStories(); s.revert() },
	}
	for range len(y.events) {
		s.nextDay()
		s.playRound()
		s.playRound()
		y.events[y.day]()
		s.check()
		if y.t.Failed() {
			return
		}
	}
	s.awaitErasures()
	s.revertAll()
	s.check()
	y.t.Log(s.happened)
	for _, what := range []string{loginRefused, siteCancelled, siteDenied, siteMetMark, addressTaken, addressKept, staffWarned,
		phoneErased, recordErased, revertCancelled, revertWrote, revertMetMark, markOutlivedValue, erasedAfterDelay} {
		if s.happened[what] == 0 {
			y.t.Errorf("this has never happened: %s", what)
		}
	}
}

func (s *season) prepare() {
	s.largeAuditLogs = true // a revert looks there for later writes
	for name := range s.configs {
		s.reconfigure(name, s.configure)
	}
	s.cutPower()
	for name, token := range map[string]string{"site": s.site, "script": "script"} {
		s.create(token, client.Grant{Name: name, Actions: []string{"deposit", "update", "schedule-erase"}, AllIssuers: true,
			ChangeBudgets: []string{"1000/24h"}, EraseBudgets: []string{"1000/24h"}})
	}
	for range 12 {
		s.untouched = append(s.untouched, s.newCustomer())
	}
	for range 12 {
		s.returners = append(s.returners, s.newCustomer())
	}
	s.first = takeBackup(s.t, s.node, sysapi.BackupOrder{})
	s.began = s.moment()
}

// enlist returns a customer who has made no move yet.
func (s *season) enlist() *returner {
	c := s.untouched[0]
	s.untouched = s.untouched[1:]
	s.returners = append(s.returners, c)
	return c
}

func (s *season) tellStories() {
	for _, story := range stories {
		c := s.newCustomer()
		s.returners = append(s.returners, c)
		for _, move := range story {
			move(c)
		}
	}
}

// playRound lets some customers make a random move.
func (s *season) playRound() {
	for range 20 {
		c := s.returners[s.random.IntN(len(s.returners))]
		moves := c.moves()
		moves[s.random.IntN(len(moves))](c)
	}
	s.check()
}

func (s *season) rotateToken() {
	s.site = "site-1"
	rotation := client.Rotation{TokenHash: withTokenHash(client.Grant{}, s.site).TokenHash}
	must[client.Tokens](s.t)(s.operator().RotateToken(s.t.Context(), "site", rotation))
	<-time.After(time.Second) // until every node knows it
}

// failNode switches a node off until the restore.
func (s *season) failNode() {
	others := slices.DeleteFunc(s.list(), func(h *testNode) bool { return h == s.testNode })
	s.kill(others[s.random.IntN(len(others))].cfg.Name)
	<-time.After(10 * time.Second)
}

// revert lets the script damage three more customers, and then undoes all that it has done.
func (s *season) revert() {
	waits, signsUp, hasReceipt := s.enlist(), s.enlist(), s.enlist()
	waits.sufferScript()
	signsUp.sufferScript()
	signsUp.signUpAgain()
	hasReceipt.erasePhone()
	hasReceipt.sufferScript()
	s.revertAll()
}

func (s *season) revertAll() {
	damaged := slices.DeleteFunc(slices.Clone(s.returners), func(c *returner) bool { return !c.damaged })
	order, now := sysapi.RevertOrder{AcceptGaps: true}, s.moment()
	for _, c := range damaged {
		order.People = append(order.People, sysapi.Damage{ID: c.id.String(), Principal: "script", First: s.began, Last: now})
	}
	body := io.MultiReader(strings.NewReader(quoted(order)+"\n"), bytes.NewReader(s.first.data))
	for i, result := range must[sysapi.Reverted](s.t)(s.node.Revert(s.t.Context(), "operator", body)).People {
		damaged[i].noteRevert(result)
	}
	s.moment()
}

func (s *season) backUp() {
	s.latest = takeBackup(s.t, s.node, sysapi.BackupOrder{Audit: true})
	for _, c := range slices.Concat(s.returners, s.untouched) {
		c.saved = new(c.stored)
	}
}

// restore loses every machine. Of the last day, only the directory is in a backup.
func (s *season) restore() {
	waits, signsUp, hasReceipt := s.enlist(), s.enlist(), s.enlist()
	waits.askSite()
	signsUp.askSite()
	signsUp.signUpAgain()
	hasReceipt.erasePhone()
	s.restoreFrom(s.latest)
	s.checkHealth()
	s.returners = slices.DeleteFunc(s.returners, func(c *returner) bool { return c.saved == nil })
	for _, c := range s.returners {
		c.noteRestore()
	}
	waits.cancelAtSite()
	signsUp.cancelAtSite()
}

// awaitErasures lets days pass until every erasure is carried out.
func (s *season) awaitErasures() {
	deadline := s.erasureDeadline(s.day + 7)
	for _, c := range s.returners {
		if c.askers == nil {
			continue
		}
		for c.status().State != "erased" {
			if s.day > deadline {
				s.t.Fatalf("%s still awaits erasure", c.name)
			}
			s.nextDay()
		}
		c.noteErasure()
		s.happened[erasedAfterDelay]++
	}
}

// check compares what the cluster serves with the model.
func (s *season) check() {
	var ids []cloakroom.Pseudonym
	for _, c := range s.returners {
		ids = append(ids, c.id)
	}
	q := client.Query{Fields: []string{"email", "phone"}, Purpose: "support", Level: cloakroom.Linearizable}
	served := must[*client.Resolved](s.t)(s.as(allToken).Resolve(s.t.Context(), ids, q)).Subjects
	owners := map[string]*returner{}
	for _, c := range s.returners {
		fields, shown := served[c.id]
		if shown != c.visible() {
			c.fail("served: %v, marked: %v", shown, c.marked())
		}
		if !shown {
			continue
		}
		email := fields["email"].Text()
		if other := owners[email]; other != nil && email != "" {
			c.fail("%s has the same address", other.name)
		}
		owners[email] = c
		if (email == c.address) == c.stored.lostAddress {
			c.fail("the address is %q", email)
		}
		if phone := fields["phone"].Text(); slices.Contains(c.erasedPhones, phone) {
			c.fail("the phone %s is back after its receipt", phone)
		}
	}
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
