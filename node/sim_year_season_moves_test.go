package node_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"cloakroom"
	"cloakroom/client"
	"cloakroom/internal/sysapi"
)

// returner is the model of one record in a [season]. Each move predicts the cluster's answer.
type returner struct {
	season  *season
	name    string // also the subject of the login
	id      cloakroom.Pseudonym
	address string
	story   []string // what has happened, for the message of a failure

	stored shardFacts
	saved  *shardFacts // as in the backup for the restore; nil if that lacks the record

	askers       map[string]bool // who has asked for the erasure that is scheduled; nil if there is none
	taken        bool            // the address was taken during that erasure
	erased       bool
	damaged      bool     // by the script
	phones       []string // all that were written
	erasedPhones []string // those that are older than a receipt
}

// shardFacts is what a restore sets back.
type shardFacts struct{ lostAddress bool }

func (c *returner) visible() bool { return c.askers == nil && !c.erased }

func (c *returner) marked() bool { return c.taken || c.stored.lostAddress }

func (c *returner) note(what string) { c.story = append(c.story, what) }

func (c *returner) count(what string) {
	c.note(what)
	c.season.happened[what]++
}

func (c *returner) fail(format string, args ...any) {
	c.season.t.Helper()
	c.season.t.Fatalf("%s: %s\n\tafter: %s", c.name, fmt.Sprintf(format, args...), strings.Join(c.story, "; "))
}

// expect fails unless err matches want, which may be nil.
func (c *returner) expect(err, want error) {
	c.season.t.Helper()
	if !errors.Is(err, want) {
		c.fail("got %v, want %v", err, want)
	}
}

// moves returns what can happen next. Some are listed twice, so that they are drawn more often.
func (c *returner) moves() []func(*returner) {
	switch {
	case c.erased:
		return []func(*returner){(*returner).cancelAtSite}
	case c.visible():
		return []func(*returner){(*returner).askSite, (*returner).askSite, (*returner).askSite, (*returner).sufferScript,
			(*returner).logIn, (*returner).signUpAgain, (*returner).writePhone, (*returner).erasePhone}
	}
	return []func(*returner){(*returner).logIn, (*returner).cancelAtSite, (*returner).cancelAtSite, (*returner).cancelAtSite,
		(*returner).signUpAgain, (*returner).signUpAgain, (*returner).askSite, (*returner).askStaff,
		(*returner).cancelAtDesk, (*returner).cancelAtDesk, (*returner).erase}
}

func (s *season) newCustomer() *returner {
	c, err := s.register(fmt.Sprint("back-", s.random.Uint64(), "@example.org"))
	s.must(err)
	return c
}

// register stores a person with a new login.
func (s *season) register(address string) (*returner, error) {
	c := &returner{season: s, name: fmt.Sprint("back-", s.random.Uint64()), address: address}
	subject := client.Subject{Fields: textFields(map[string]string{"email": address, "phone": c.newPhone()})}
	done, err := s.as(s.site).FindOrCreate(s.t.Context(), client.Source{Issuer: issuer, Subject: c.name}, subject)
	c.id = done.ID
	return c, err
}

func (c *returner) newPhone() string {
	phone := fmt.Sprint("+44207946", 1000+len(c.phones))
	c.phones = append(c.phones, phone)
	return phone
}

func (c *returner) status() client.ErasureStatus {
	s := c.season
	return must[client.ErasureStatus](s.t)(s.as(allToken).ErasureStatus(s.t.Context(), c.id, ""))
}

func (c *returner) ask(principal, token string) {
	s := c.season
	c.note(principal + " schedules")
	_, err := s.as(token).ScheduleErasure(s.t.Context(), c.id, "")
	c.expect(err, nil)
	if c.askers == nil {
		c.askers = map[string]bool{}
	}
	c.askers[principal] = true
}

func (c *returner) askSite() { c.ask("site", c.season.site) }

func (c *returner) askStaff() { c.ask("staff", allToken) }

// sufferScript lets the script clear the phone, and hide the customer.
func (c *returner) sufferScript() {
	s := c.season
	_, err := s.as("script").Change(s.t.Context(), c.id, client.Change{Fields: client.Fields{"phone": client.Null()}})
	c.expect(err, nil)
	c.ask("script", "script")
	c.damaged = true
}

func (c *returner) logIn() {
	s := c.season
	a := s.anyNode().callWithRetry("POST", bySource, upsertBody(c.name, "", "Kim"), "Authorization", "Bearer "+s.site)
	if c.visible() {
		c.note("logs in")
		a.want(s.t, 200, "")
	} else {
		c.count(loginRefused)
		a.want(s.t, 409, "erased").wantText(s.t, `"erase_at"`)
	}
	a.wantText(s.t, c.id.String())
}

// signUpAgain stores an unrelated person with the customer's address, unless a visible person has that.
func (c *returner) signUpAgain() {
	s := c.season
	owner := s.ownerOf(c.address)
	second, err := s.register(c.address)
	if owner != nil && owner.visible() {
		c.count(addressKept)
		c.expect(err, cloakroom.ErrValueTaken)
		return
	}
	c.expect(err, nil)
	if owner != nil {
		owner.count(addressTaken)
		owner.loseAddress()
	}
	s.returners = append(s.returners, second)
}

// ownerOf returns who has an address, even if they are hidden, or nil.
func (s *season) ownerOf(address string) *returner {
	for _, c := range s.returners {
		if c.address == address && !c.stored.lostAddress && !c.erased {
			return c
		}
	}
	return nil
}

func (c *returner) loseAddress() {
	c.taken = true
	c.stored.lostAddress = true
}

func (c *returner) cancelAtSite() {
	s := c.season
	_, err := s.as(s.site).CancelErasure(s.t.Context(), c.id)
	switch {
	case c.erased:
		c.expect(err, cloakroom.ErrErased)
	case len(c.askers) > 1 || !c.askers["site"]:
		c.count(siteDenied)
		c.expect(err, cloakroom.ErrDenied)
	case c.marked():
		c.count(siteMetMark)
		c.expect(err, cloakroom.ErrConflict)
	default:
		c.count(siteCancelled)
		c.expect(err, nil)
		c.noteCancellation()
	}
}

func (c *returner) cancelAtDesk() {
	s := c.season
	c.note("staff cancel")
	status, err := s.as(allToken).CancelErasure(s.t.Context(), c.id)
	c.expect(err, nil)
	if status.ValueTaken != c.marked() {
		c.fail("staff are warned: %v", status.ValueTaken)
	}
	if c.marked() {
		c.count(staffWarned)
	}
	c.noteCancellation()
}

func (c *returner) noteCancellation() {
	c.askers = nil
	c.taken = false
}

func (c *returner) writePhone() {
	s := c.season
	c.note("writes a phone")
	_, err := s.as(s.site).Change(s.t.Context(), c.id, client.Change{Fields: client.Fields{"phone": client.Text(c.newPhone())}})
	c.expect(err, nil)
}

func (c *returner) erasePhone() {
	s := c.season
	c.count(phoneErased)
	_, err := s.as(allToken).EraseWith(s.t.Context(), c.id, client.Erasure{Fields: []string{"phone"}})
	c.expect(err, nil)
	c.erasedPhones = slices.Clone(c.phones)
}

func (c *returner) erase() {
	s := c.season
	c.count(recordErased)
	_, err := s.as(allToken).Erase(s.t.Context(), c.id)
	c.expect(err, nil)
	c.noteErasure()
}

func (c *returner) noteErasure() {
	c.erased = true
	c.askers = nil
}

// noteRevert learns what a revert has done, which depends on the gaps in the audit logs.
func (c *returner) noteRevert(result sysapi.RevertedPerson) {
	c.note(fmt.Sprintf("revert: %+v", result))
	if _, failed := result.Skipped[sysapi.SkipFailed]; failed {
		c.fail("the revert has failed")
	}
	if _, listed := result.Skipped[sysapi.SkipMarked]; listed {
		c.count(revertMetMark)
	}
	if len(result.Fields) > 0 {
		c.count(revertWrote)
	}
	if slices.Contains(result.Fields, "email") { // of somebody whom staff have brought back
		owner := c.season.ownerOf(c.address)
		if !c.visible() || (owner != nil && owner.visible()) {
			c.fail("a revert has given the address to a hidden person, or to a second owner")
		}
		if owner != nil {
			owner.loseAddress()
		}
		c.stored.lostAddress = false
	}
	if !result.Cancelled {
		return
	}
	if c.marked() || c.erased {
		c.fail("a revert has brought back a marked or erased person")
	}
	c.count(revertCancelled)
	c.noteCancellation()
}

func (c *returner) noteRestore() {
	c.note("restore")
	if c.taken && !c.erased && !c.saved.lostAddress {
		c.count(markOutlivedValue)
	}
	c.stored = *c.saved
}
