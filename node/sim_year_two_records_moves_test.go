package node_test

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"cloakroom"
	"cloakroom/client"
	"cloakroom/internal/sysapi"
)

// move is something that a customer with two records, or the staff, does. It concerns the first record, unless second is set.
type move struct {
	name    string
	do      func(*returner, *account) error // tells the model only what has succeeded
	either  bool                            // it makes sense for the second record too
	second  bool
	mayFail bool
}

var (
	writePhone        = move{name: "write the phone", either: true, do: func(c *returner, a *account) error { return c.write(a, "phone") }}
	writeEmail        = move{name: "write the address", either: true, do: func(c *returner, a *account) error { return c.write(a, "email") }}
	erasePhone        = move{name: "erase the phone", either: true, do: func(c *returner, a *account) error { return c.eraseField(a, "phone") }}
	eraseEmail        = move{name: "erase the address", either: true, do: func(c *returner, a *account) error { return c.eraseField(a, "email") }}
	objectToMail      = move{name: "object", either: true, do: (*returner).object}
	restrictMail      = move{name: "restrict", either: true, do: (*returner).restrict}
	placeHold         = move{name: "hold", either: true, do: (*returner).hold}
	liftHold          = move{name: "lift the hold", either: true, do: (*returner).lift}
	eraseRecord       = move{name: "erase", either: true, do: (*returner).erase}
	scheduleErase     = move{name: "schedule", either: true, do: (*returner).schedule}
	cancelPlainly     = move{name: "cancel", either: true, do: (*returner).cancel}
	takeBack          = move{name: "take back", do: (*returner).takeBack}
	takeFrom          = move{name: "take from", do: (*returner).takeFrom}
	revertValues      = move{name: "revert", do: func(c *returner, _ *account) error { return c.revert(false) }}
	revertAndTakeBack = move{name: "revert and take back", do: func(c *returner, _ *account) error { return c.revert(true) }}
)

// allMoves has the moves that join two records more than once, so that they are drawn more often.
var allMoves = []move{writePhone, writeEmail, erasePhone, eraseEmail, objectToMail, restrictMail, placeHold, liftHold, eraseRecord,
	scheduleErase, cancelPlainly, cancelPlainly, takeBack, takeBack, takeFrom, takeFrom, revertValues, revertAndTakeBack}

// errNoEffect is the refusal of a move that has found nothing to do.
var errNoEffect = errors.New("no effect")

func (m move) onSecond() move {
	m.second = true
	return m
}

// try returns a move that the cluster may refuse.
func (m move) try() move {
	m.mayFail = true
	return m
}

// play makes a move, and checks both records.
func (c *returner) play(m move) {
	a := c.first
	if m.second {
		a = c.second
	}
	c.story = append(c.story, fmt.Sprintf("%s (%s)", m.name, a.name))
	err := m.do(c, a)
	refusals := []error{errNoEffect, cloakroom.ErrHeld, cloakroom.ErrErased, cloakroom.ErrConflict, cloakroom.ErrNotFound}
	switch {
	case err == nil:
		c.season.happened[m.name]++
	case m.mayFail && slices.ContainsFunc(refusals, func(refusal error) bool { return errors.Is(err, refusal) }):
		c.story[len(c.story)-1] += " in vain"
	default:
		c.fail("the move has failed: %v", err)
	}
	c.check()
}

func (c *returner) staff() *client.Client { return c.season.as(allToken) }

// invent returns a value that nobody has had.
func (c *returner) invent(field string) string {
	text := fmt.Sprint(c.name, "-", len(c.written[field]), "@example.org")
	if field == "phone" {
		text = fmt.Sprint("+44207946", 1000+len(c.written[field]))
	}
	c.written[field] = append(c.written[field], text)
	return text
}

// store creates a record, with the customer's login if they have one.
func (c *returner) store(a *account, email string) {
	t := c.season.t
	a.values = map[string]string{"email": email, "phone": c.invent("phone")}
	subject := client.Subject{Fields: textFields(a.values)}
	if c.way == newSignUp {
		a.id = must[client.Deposited](t)(c.staff().Deposit(t.Context(), subject)).ID
		return
	}
	a.id = must[client.Deposited](t)(c.staff().FindOrCreate(t.Context(), c.login, subject)).ID
}

func (c *returner) signUp() { c.store(c.first, c.invent("email")) }

// sufferDamage lets the script hide the customer. Of some, it clears the phone first, so that a revert has a value to write.
func (c *returner) sufferDamage() {
	s := c.season
	if s.random.IntN(3) == 0 {
		must[client.Deposited](s.t)(s.as("script").Change(s.t.Context(), c.first.id, client.Change{Fields: client.Fields{"phone": client.Null()}}))
		delete(c.first.values, "phone")
		c.story = append(c.story, "the script clears the phone")
	}
	must[client.ErasureStatus](s.t)(s.as("script").ScheduleErasure(s.t.Context(), c.first.id, ""))
	c.hiddenByScript = true
	c.story = append(c.story, "the script schedules")
}

func (c *returner) comeBack() {
	if c.way == newLogin {
		c.login.Subject += "-new"
	}
	c.store(c.second, c.first.values["email"])
	delete(c.first.values, "email")
	c.story = append(c.story, string(c.way))
	c.season.happened[string(c.way)]++
	if c.second.id == c.first.id {
		c.fail("there is no second record")
	}
	c.check()
}

func (c *returner) write(a *account, field string) error {
	fields := textFields(map[string]string{field: c.invent(field)})
	if _, err := c.staff().Change(c.season.t.Context(), a.id, client.Change{Fields: fields}); err != nil {
		return err
	}
	c.noteOverwrite(a, field)
	return nil
}

func (c *returner) eraseField(a *account, field string) error {
	receipt, err := c.staff().EraseWith(c.season.t.Context(), a.id, client.Erasure{Fields: []string{field}})
	if err != nil {
		return err
	}
	if len(receipt) == 0 {
		c.fail("there is no receipt")
	}
	c.noteFieldReceipt(a, field)
	return nil
}

func (c *returner) setFlags(a *account, change client.FlagChange) error {
	_, err := c.staff().SetFlags(c.season.t.Context(), a.id, change)
	return err
}

func (c *returner) object(a *account) error {
	err := c.setFlags(a, client.FlagChange{Objections: map[string]bool{"newsletter": true}})
	a.objected = a.objected || err == nil
	return err
}

func (c *returner) restrict(a *account) error {
	err := c.setFlags(a, client.FlagChange{Restrictions: map[string]bool{"newsletter": true}})
	a.restricted = a.restricted || err == nil
	return err
}

func (c *returner) hold(a *account) error {
	if a.held {
		return errNoEffect
	}
	if err := c.setFlags(a, client.FlagChange{Hold: new(true)}); err != nil {
		c.checkRefusal(a, err)
		return err
	}
	a.held = true
	a.evidence = c.report(a)
	return nil
}

func (c *returner) lift(a *account) error {
	if !a.held {
		return errNoEffect
	}
	c.checkEvidence(a)
	a.held = false
	return c.setFlags(a, client.FlagChange{Hold: new(false)})
}

func (c *returner) erase(a *account) error {
	if a.erased() {
		return errNoEffect
	}
	_, err := c.staff().Erase(c.season.t.Context(), a.id)
	if err != nil {
		c.checkRefusal(a, err)
	}
	return err
}

func (c *returner) schedule(a *account) error {
	_, err := c.staff().ScheduleErasure(c.season.t.Context(), a.id, "")
	return err
}

func (c *returner) cancel(a *account) error {
	if a.state != "scheduled" {
		return errNoEffect
	}
	status, err := c.staff().CancelErasure(c.season.t.Context(), a.id)
	if err == nil {
		c.noteCancellation(a, status.SecondErased)
	}
	return err
}

func (c *returner) takeBack(*account) error {
	if _, err := c.staff().TakeBack(c.season.t.Context(), c.first.id); err != nil {
		return err
	}
	return c.noteTakeBack()
}

func (c *returner) takeFrom(*account) error {
	if c.way != newLogin || c.loginMoved {
		return errNoEffect
	}
	if _, err := c.staff().ReplaceSource(c.season.t.Context(), c.first.id, c.second.id, c.login, ""); err != nil {
		return err
	}
	c.noteLoginMoved()
	return nil
}

// revert undoes all that the script has done to the customer.
func (c *returner) revert(takeBack bool) error {
	s := c.season
	damage := sysapi.Damage{ID: c.first.id.String(), Principal: "script", First: s.from, Last: s.to}
	order := sysapi.RevertOrder{TakeBack: takeBack, People: []sysapi.Damage{damage}}
	done, err := s.node.Revert(s.t.Context(), "operator", io.MultiReader(strings.NewReader(quoted(order)+"\n"), bytes.NewReader(s.backup.data)))
	s.must(err)
	result := done.People[0]
	if _, failed := result.Skipped[sysapi.SkipFailed]; failed {
		c.fail("the revert has failed: %+v", result)
	}
	if _, skipped := result.Skipped[sysapi.SkipSecondErased]; skipped {
		s.happened[passedOver]++
	}
	if slices.Contains(result.Fields, "email") {
		c.noteAddressReverted()
	}
	switch {
	case result.TakenBack:
		return c.noteTakeBack()
	case result.Cancelled || len(result.Fields) > 0:
		return nil
	}
	return errNoEffect
}
