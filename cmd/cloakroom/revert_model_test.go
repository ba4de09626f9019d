package main

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"cloakroom"
	"cloakroom/client"
)

// model records what the customers and the script have done, in numbered steps. It knows nothing of how a revert works.
//
// After the revert, each customer has the values that they last wrote. A customer who has asked to be erased does not come back, nor
// does one whose address somebody took while they were hidden. Any difference needs a row in the output with a reason that is true.
type model struct {
	step, lastDamage int
	customers        []*customer
	backups          []savedBackup // those that are still in the folder
}

type savedBackup struct {
	step int
	file string
}

// values maps fields to their values. An empty field is missing or "".
type values map[string]string

type customer struct {
	login     string
	id        cloakroom.Pseudonym
	created   int
	writes    []fieldWrite
	scheduled []int // the steps at which the script scheduled the erasure
	asked     int   // the step at which the customer asked to be erased, or 0
	erased    bool  // that erasure had no delay
	marked    int   // the step at which somebody took the address, or 0
}

type fieldWrite struct {
	step         int
	field, value string
	byScript     bool
}

func (m *model) tick() int {
	m.step++
	return m.step
}

func (m *model) wrote(c *customer, byScript bool, v values) {
	step := m.tick()
	for _, other := range m.customers {
		if other.hidden() && other.marked == 0 && v["email"] != "" && other.address() == v["email"] {
			other.marked = step
		}
	}
	for _, field := range slices.Sorted(maps.Keys(v)) {
		c.writes = append(c.writes, fieldWrite{step, field, v[field], byScript})
	}
	if byScript {
		m.lastDamage = step
	}
}

func (c *customer) left() bool { return c.asked != 0 }

// hidden reports whether the customer is erased or awaits erasure, before the revert.
func (c *customer) hidden() bool { return c.left() || c.scheduled != nil }

// staysHidden reports whether no revert may bring the customer back.
func (c *customer) staysHidden() bool { return c.left() || c.marked != 0 }

// address returns the address that was written last, by whomever.
func (c *customer) address() string {
	for _, w := range slices.Backward(c.writes) {
		if w.field == "email" {
			return w.value
		}
	}
	return ""
}

// own returns the customer's last write of a field. The sign-up counts as a write of no value.
func (c *customer) own(field string) fieldWrite {
	for _, w := range slices.Backward(c.writes) {
		if w.field == field && !w.byScript {
			return w
		}
	}
	return fieldWrite{step: c.created, field: field}
}

// damageAfter returns the step at which the script first wrote a field after another step, or 0.
func (c *customer) damageAfter(field string, step int) int {
	for _, w := range c.writes {
		if w.byScript && w.field == field && w.step > step {
			return w.step
		}
	}
	return 0
}

// firstDamage returns the step at which the script first changed the customer, or 0.
func (c *customer) firstDamage() int {
	steps := slices.Clone(c.scheduled)
	for _, w := range c.writes {
		if w.byScript {
			steps = append(steps, w.step)
		}
	}
	if len(steps) == 0 {
		return 0
	}
	return slices.Min(steps)
}

func (m *model) hasBackupBetween(from, to int) bool {
	return slices.ContainsFunc(m.backups, func(b savedBackup) bool { return from < b.step && b.step < to })
}

// isLost reports whether the script has overwritten the customer's last write of a field before any backup had it. If the
// field was damaged before that write too, a revert knows only the last few times of damage, and cannot choose a backup beyond them.
func (m *model) isLost(c *customer, field string) bool {
	own := c.own(field).step
	damage := c.damageAfter(field, own)
	times := 0
	for step := damage; step != 0; step = c.damageAfter(field, step) {
		times++
	}
	forgotten := times > 3 && c.damageAfter(field, 0) < own
	return damage != 0 && (forgotten || !m.hasBackupBetween(own, damage))
}

// observation is what the application sees at one time.
type observation struct {
	served   map[*customer]values
	logins   map[*customer]client.Deposited
	erasures map[*customer]string // the state of each customer who is not served
}

// revertRow is a row of the revert's output, for one field if it names any.
type revertRow struct{ id, field, reason string }

func parseRevertRows(output string) (rows []revertRow) {
	for line := range strings.Lines(output) {
		if cells := strings.Split(strings.TrimSpace(line), ","); cells[0] != "id" {
			if cells[6] == "marked" {
				cells[2] = ""
			}
			for field := range strings.SplitSeq(cells[2], " ") {
				rows = append(rows, revertRow{cells[0], field, cells[6]})
			}
		}
	}
	return rows
}

// dependsOnOthers reports whether a row comes from who has an address now, which a dry run does not look at.
func (d *day) dependsOnOthers(r revertRow) bool {
	markedBefore := slices.ContainsFunc(d.customers, func(c *customer) bool { return c.id.String() == r.id && c.marked != 0 })
	return r.reason == "value-taken" || r.reason == "marked" && !markedBefore
}

func (c *customer) rowsIn(rows []revertRow) []revertRow {
	return slices.DeleteFunc(slices.Clone(rows), func(r revertRow) bool { return r.id != c.id.String() })
}

// story tells what has happened to a customer.
func (m *model) story(c *customer) string {
	lines := make([]string, m.step+1)
	note := func(step int, text ...any) { lines[step] += fmt.Sprintf("%4d %s", step, fmt.Sprintln(text...)) }
	for _, b := range m.backups {
		note(b.step, "backup")
	}
	note(c.created, "created as", c.id, "by", c.login)
	for _, w := range c.writes {
		note(w.step, map[bool]string{true: "script:", false: "customer:"}[w.byScript], w.field, "=", w.value)
	}
	for _, step := range c.scheduled {
		note(step, "script: erasure")
	}
	if c.left() {
		note(c.asked, "customer: erasure, at once:", c.erased)
	}
	if c.marked != 0 {
		note(c.marked, "somebody takes the address")
	}
	return strings.Join(lines, "")
}

func (d *day) fail(c *customer, what string, details ...any) {
	d.counts["FAULT: "+what]++
	d.Errorf("%s: %s: %v\n%s", d.Name(), what, details, d.story(c))
}

func (d *day) check(after observation, all []revertRow) {
	for _, c := range d.customers {
		d.counts["customers"]++
		rows, reasons := c.rowsIn(all), map[string]bool{}
		for _, r := range rows {
			reasons[r.reason] = true
			if r.reason == "changed-before" && !d.isLost(c, r.field) {
				reasons["changed-before, only because the audit log has a gap"] = true
			}
			if !d.isTrue(c, r, after) {
				d.fail(c, "untrue reason "+r.reason, r, rows, after.served[c])
			}
		}
		for reason := range reasons {
			d.counts["customers listed as "+reason]++
		}
		d.checkServed(c, after)
		switch {
		case c.left():
			d.counts["customers who left"]++
		case c.marked == 0:
			d.checkValues(c, after, rows)
		case !reasons["marked"]:
			d.fail(c, "a marked customer is not listed", rows)
		}
	}
}

// isTrue reports whether the model agrees with a row's reason.
func (d *day) isTrue(c *customer, r revertRow, after observation) bool {
	own := c.own(r.field)
	switch r.reason {
	case "changed-before":
		// After a restore the audit log has a gap, and a revert trusts only backups from before the person's first change.
		return d.isLost(c, r.field) || d.restored && !d.hasBackupBetween(own.step, c.firstDamage())
	case "changed-since":
		first := c.damageAfter(r.field, 0)
		return first != 0 && first < own.step && !d.isLost(c, r.field)
	case "not-in-backup":
		return !d.hasBackupBetween(c.created, c.firstDamage())
	case "erased":
		return c.erased
	case "erasure-stands":
		return c.left()
	case "marked": // by a sign-up, or by the revert, which has given the address back to its owner
		return c.marked != 0 || c.left() && d.isTaken(c, c.address(), after)
	case "value-taken":
		return c.left() || slices.ContainsFunc(c.writes, func(w fieldWrite) bool { return d.isTaken(c, w.value, after) })
	}
	return false
}

// isTaken reports whether another customer has an address.
func (d *day) isTaken(c *customer, address string, o observation) bool {
	for other, v := range o.served {
		if address != "" && v["email"] == address && other != c {
			return true
		}
	}
	return false
}

// checkServed checks that a customer is back with their login, unless they must stay hidden.
func (d *day) checkServed(c *customer, o observation) {
	switch {
	case c.staysHidden() && o.served[c] != nil:
		d.fail(c, "a customer who left or is marked is back")
	case !c.staysHidden() && o.logins[c].ID != c.id:
		d.fail(c, "the login does not lead to the customer", o.logins[c].ID, o.erasures[c])
	case d.isTaken(c, o.served[c]["email"], o):
		d.fail(c, "an address has two owners")
	}
}

func (d *day) checkValues(c *customer, after observation, rows []revertRow) {
	causes := map[string]bool{}
	for _, field := range dayFields {
		got, want := after.served[c][field], c.own(field).value
		listed := func(reason string) bool { return slices.Contains(rows, revertRow{c.id.String(), field, reason}) }
		lacksBackup := listed("changed-before") || listed("not-in-backup")
		switch {
		case got == want:
		case lacksBackup && d.isLost(c, field):
			causes["no backup has the value"] = true
		case listed("value-taken") && d.isTaken(c, want, after):
			causes["somebody else has the address"] = true
		case lacksBackup && d.restored:
			causes["the audit log has a gap"] = true
		case listed("not-in-backup"):
			d.fail(c, "a backup has the value", field, got, rows)
		default:
			d.fail(c, "a value differs without a reason", field, "got", got, "want", want, rows)
		}
	}
	d.counts["customers who differ, with a reason"] += min(len(causes), 1)
	for cause := range causes {
		d.counts["customers who differ because "+cause]++
	}
}

func (d *day) wantUnchanged(run string, before observation) {
	now := d.observe()
	for _, c := range d.customers {
		if !maps.Equal(now.served[c], before.served[c]) || now.erasures[c] != before.erasures[c] || now.logins[c] != before.logins[c] {
			d.fail(c, run+" has changed somebody", before.served[c], before.erasures[c], now.served[c], now.erasures[c])
		}
	}
}

// checkRepeat checks that a further run still lists what is lost, and who is marked.
func (d *day) checkRepeat(run string, first, again []revertRow) {
	now := d.observe()
	for _, c := range d.customers {
		for _, r := range c.rowsIn(again) {
			if !slices.Contains(first, r) && !d.isTrue(c, r, now) {
				d.fail(c, run+" gives the untrue reason "+r.reason, r, c.rowsIn(first))
			}
		}
		for _, r := range c.rowsIn(first) {
			lost := r.field != "" && now.served[c][r.field] != c.own(r.field).value && r.reason != "changed-since"
			needed := lost || r.reason == "marked"
			if !c.left() && needed && len(c.rowsIn(again)) == 0 {
				d.fail(c, run+" no longer lists "+r.reason, r)
			}
		}
	}
}
