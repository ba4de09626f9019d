package node_test

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"cloakroom"
	"cloakroom/client"
)

// returner is the model of a customer with two records. It does not predict which moves the cluster refuses. It learns what has
// succeeded, and checks three promises after each move:
//   - No value that was written before a receipt is served to the customer again, except after a cancellation that warned.
//   - No held value is destroyed.
//   - No objection or restriction is lost.
//
// So that erasing everything does not pass, it also checks that no value disappears without a receipt.
type returner struct {
	season  *season
	name    string
	way     comeback
	login   client.Source
	planned []move
	story   []string // what has happened, for the message of a failure
	failed  bool

	first, second *account
	written       map[string][]string // all values of each field, on either record
	beforeReceipt []string            // those that are older than a receipt for their field, on either record

	hiddenByScript bool // the first record still awaits the erasure during which the second was created
	left           bool // the second record was erased meanwhile, and no cancellation has warned of that
	loginMoved     bool // from the second record to the first
	replaced       bool // the second record awaits the erasure that a take-back has scheduled
}

// account is one of a customer's records.
type account struct {
	name     string
	id       cloakroom.Pseudonym
	state    string            // of its erasure, at the last check
	values   map[string]string // what it must serve whenever it is visible
	banned   []string          // what it must never serve again
	evidence map[string]string // what the report showed when its hold was placed

	objected, restricted, held bool
}

// What a season must see, besides its moves.
const (
	warnedCancellation = "a cancellation warns"
	passedOver         = "a revert passes somebody over"
	keptBySharedHold   = "a replaced account outlasts its delay"
	erasedOnTime       = "a replaced account is erased after its delay"
)

var returnerFields = []string{"email", "phone"}

func newReturner(s *season, name string, way comeback, moves []move) *returner {
	return &returner{season: s, name: name, way: way, planned: moves, written: map[string][]string{},
		login: client.Source{Issuer: "https://login.example.org", Subject: name},
		first: &account{name: "first"}, second: &account{name: "second"}}
}

func (a *account) erased() bool { return a.state == "erased" }

// fail reports the customer's first fault, with the moves that have led to it.
func (c *returner) fail(format string, args ...any) {
	if !c.failed {
		c.season.t.Errorf("%s: %s\n\tafter: %s", c.name, fmt.Sprintf(format, args...), strings.Join(c.story, "; "))
	}
	c.failed = true
}

// underHold includes the hold that a replaced account shares.
func (c *returner) underHold(a *account) bool {
	return a.held || a == c.second && c.replaced && c.first.held
}

func (a *account) ban(values []string) {
	a.banned = append(a.banned, values...)
	maps.DeleteFunc(a.values, func(_, text string) bool { return slices.Contains(values, text) })
}

func (c *returner) noteOverwrite(a *account, field string) {
	if c.underHold(a) && a.values[field] != "" {
		c.fail("the held %s of the %s record is destroyed", field, a.name)
	}
	delete(a.values, field)
}

// noteFieldReceipt bans values only from that record. The other may belong to somebody else, until a take-back joins the two.
func (c *returner) noteFieldReceipt(a *account, field string) {
	c.noteOverwrite(a, field)
	a.ban(c.written[field])
	c.beforeReceipt = append(c.beforeReceipt, c.written[field]...)
}

func (c *returner) noteErasure(a *account) {
	if c.underHold(a) {
		c.fail("the held %s record is erased", a.name)
	}
	everything := slices.Concat(c.written["email"], c.written["phone"])
	a.ban(everything)
	switch {
	case a == c.second:
		c.left = c.hiddenByScript
		c.replaced = false
	case c.replaced:
		c.second.ban(everything)
	}
}

func (c *returner) noteCancellation(a *account, warned bool) {
	if a == c.second {
		c.replaced = false
	} else if warned {
		c.left = false
		c.season.happened[warnedCancellation]++
	}
}

// noteAddressReverted lets a second record that awaits erasure lose the address that it has taken.
func (c *returner) noteAddressReverted() {
	if c.second.state == "scheduled" && c.second.values["email"] == c.written["email"][0] {
		c.noteOverwrite(c.second, "email")
	}
}

func (c *returner) noteTakeBack() error {
	if c.loginMoved {
		return errNoEffect
	}
	c.noteLoginMoved()
	c.replaced = true
	c.first.ban(c.beforeReceipt)
	delete(c.second.values, "email") // it may have moved too
	return nil
}

func (c *returner) noteLoginMoved() {
	c.loginMoved = true
	c.first.objected = c.first.objected || c.second.objected
	c.first.restricted = c.first.restricted || c.second.restricted
	found, err := c.staff().LookUp(c.season.t.Context(), c.login, "")
	if err != nil || found.ID != c.first.id {
		c.fail("the login does not lead to the first record: %v", err)
	}
}

// check compares both records with the model.
func (c *returner) check() {
	t := c.season.t
	accounts := []*account{c.first, c.second}
	for _, a := range accounts {
		if a.erased() {
			continue
		}
		a.state = must[client.ErasureStatus](t)(c.staff().ErasureStatus(t.Context(), a.id, "")).State
		c.hiddenByScript = c.hiddenByScript && c.first.state == "scheduled"
		if a.erased() {
			c.noteErasure(a)
		}
	}
	if c.replaced && c.second.state != "scheduled" {
		c.fail("the replaced account is no longer scheduled")
	}
	served := c.read("support")
	for _, a := range accounts {
		if fields, visible := served[a.id]; visible {
			c.checkServed(a, fields)
			c.checkFlags(a)
		} else if a.state != "scheduled" && !a.erased() {
			c.fail("the %s record is not served", a.name)
		}
	}
}

func (c *returner) read(purpose string) map[cloakroom.Pseudonym]client.Fields {
	t := c.season.t
	q := client.Query{Fields: returnerFields, Purpose: purpose, Level: cloakroom.Linearizable}
	return must[*client.Resolved](t)(c.staff().Resolve(t.Context(), []cloakroom.Pseudonym{c.first.id, c.second.id}, q)).Subjects
}

func (c *returner) checkServed(a *account, fields client.Fields) {
	if a == c.first && c.left {
		c.fail("the customer was erased through the second record, and is back without a warning")
	}
	for _, field := range returnerFields {
		text := fields[field].Text()
		if slices.Contains(a.banned, text) {
			c.fail("the %s record serves the %s %s, which is older than a receipt", a.name, field, text)
		}
		if want := a.values[field]; want != "" && text != want {
			c.fail("the %s record has lost the %s %s without a receipt", a.name, field, want)
		}
		a.values[field] = text
	}
}

func (c *returner) checkFlags(a *account) {
	if !a.objected && !a.restricted {
		return
	}
	t := c.season.t
	flags := must[client.Flags](t)(c.staff().Flags(t.Context(), a.id))
	if a.objected && len(flags.Objections) == 0 || a.restricted && len(flags.Restrictions) == 0 {
		c.fail("the %s record lacks an objection or a restriction: %+v", a.name, flags)
	}
	if _, served := c.read("newsletter")[a.id]; served {
		c.fail("the %s record is served for the newsletter", a.name)
	}
}

// checkRefusal fails if the second record has kept the first from being held or erased.
func (c *returner) checkRefusal(a *account, err error) {
	if a == c.first && !a.held && !a.erased() {
		c.fail("the first record has no hold, but the call gets: %v", err)
	}
}

// report returns the values of a held record, even if it is hidden.
func (c *returner) report(a *account) map[string]string {
	t := c.season.t
	report := must[client.Report](t)(c.staff().Report(t.Context(), a.id, ""))
	values := map[string]string{}
	for name, value := range report.Fields {
		values[name] = value.Text()
	}
	return values
}

func (c *returner) checkEvidence(a *account) {
	now := c.report(a)
	for field, text := range a.evidence {
		if text != "" && now[field] != text {
			c.fail("the held %s of the %s record is destroyed", field, a.name)
		}
	}
}

// checkAfterDelay runs when every scheduled erasure is overdue. Only a hold may have postponed one.
func (c *returner) checkAfterDelay() {
	wasReplaced := c.replaced
	c.story = append(c.story, "the delay ends")
	c.check()
	for _, a := range []*account{c.first, c.second} {
		if a.state == "scheduled" && !c.underHold(a) {
			c.fail("the %s record has no hold, and still awaits erasure", a.name)
		}
	}
	if wasReplaced && c.second.erased() {
		c.season.happened[erasedOnTime]++
	} else if wasReplaced && !c.second.held {
		c.season.happened[keptBySharedHold]++
	}
}
