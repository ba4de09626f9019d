package main

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"cloakroom"
	"cloakroom/client"
	"cloakroom/internal/test/upuser"
)

const daySchema = `fields:
  - {name: name, type: text, purposes: [display], max_retention: 10y}
  - {name: email, type: email, purposes: [contact, login, display], max_retention: 10y, retention_from: last_write, unique: true}
  - {name: city, type: text, purposes: [display], max_retention: 10y}
`

var dayFields = []string{"name", "email", "city"}

// TestRevertOfAFaultyScriptMatchesTheModelInRandomHistories lets a faulty script and customers write at random, undoes the script's
// work with three commands, and compares the result with the model in revert_model_test.go. DAYS sets the number of days. Each subtest
// is named after its seed.
func TestRevertOfAFaultyScriptMatchesTheModelInRandomHistories(t *testing.T) {
	t.Parallel()
	days := 4
	if testing.Short() {
		days = 1
	}
	if n, err := strconv.Atoi(os.Getenv("DAYS")); err == nil {
		days = n
	}
	var mu sync.Mutex
	var running sync.WaitGroup
	total, slots := map[string]int{}, make(chan struct{}, 4) // more than t.Parallel may allow, because a starting node mostly waits
	for seed := range days {
		slots <- struct{}{}
		running.Go(func() {
			defer func() { <-slots }()
			t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
				d := newDay(t, seed)
				d.live(seed)
				d.undo()
				mu.Lock()
				defer mu.Unlock()
				for what, n := range d.counts {
					total[what] += n
				}
			})
		})
	}
	running.Wait()
	for _, what := range slices.Sorted(maps.Keys(total)) {
		t.Logf("%6d %s", total[what], what)
	}
}

// day is a node of `up --safe`, its customers, and a script with its own token.
type day struct {
	*upuser.User
	model
	random               *rand.Rand
	node                 *upuser.Program
	app, script, privacy *client.Client
	began                time.Time
	restored             bool
	recent               *customer // whom the last step concerned
	counts               map[string]int
}

func newDay(t *testing.T, seed int) *day {
	d := &day{User: newUpUser(t).withTwoShards().User, random: rand.New(rand.NewPCG(uint64(seed), 0)), counts: map[string]int{"days": 1}}
	must(t, os.Mkdir(d.folder(), 0o700))
	d.start("--schema", upuser.WriteText(t, d.Home, "schema.yaml", daySchema))
	d.Shell("cloakroom nodes ca > ca.pem")
	d.command("access", "", "principals", "create", "script", "--like", "app", "--out", d.token("script"))
	d.command("access", "", "principals", "create", "privacy", "--role", "privacy", "--out", d.token("privacy"))
	d.connect()
	return d
}

func (d *day) folder() string          { return filepath.Join(d.Home, "backups") }
func (d *day) token(who string) string { return filepath.Join(d.Dir, who+".token") }

func (d *day) start(args ...string) {
	d.node = d.Up(append(args, "--safe", "--backup-to", "none")...)
}

func (d *day) connect() {
	connect := func(who string) *client.Client {
		c, err := client.New(client.Config{Addr: d.Addrs[0], TokenFile: d.token(who)})
		must(d.T, err)
		d.Cleanup(c.Close)
		return c
	}
	d.app, d.script, d.privacy = connect("app"), connect("script"), connect("privacy")
}

func (d *day) try(who, stdin string, args ...string) (code int, stdout, stderr string) {
	return runInProcess(stdin, append(args, "--addr", d.Addrs[1], "--cacert", filepath.Join(d.Home, "ca.pem"), "--token-file", d.token(who))...)
}

func (d *day) command(who, stdin string, args ...string) (stdout, stderr string) {
	d.Helper()
	code, stdout, stderr := d.try(who, stdin, args...)
	if code != 0 {
		d.Fatalf("%v: exit code %d\n%s%s", args, code, stdout, stderr)
	}
	return stdout, stderr
}

func (d *day) oneIn(n int) bool { return d.random.IntN(n) == 0 }

func pick[T any](d *day, list []T) T { return list[d.random.IntN(len(list))] }

// live plays the day. A fast script does its damage in one burst, and a slow one throughout the day.
func (d *day) live(seed int) {
	const steps = 120
	for range 16 {
		d.signUp()
	}
	d.save()
	d.began = time.Now()
	fast, burst, outage := d.oneIn(2), d.random.IntN(steps*2/3), d.random.IntN(steps)
	for i := range steps {
		switch {
		case i == outage:
			d.interrupt(seed)
		case d.oneIn(16):
			d.save()
		case d.oneIn(50):
			d.thin()
		case fast && i >= burst && i < burst+steps/3 && !d.oneIn(8), !fast && d.oneIn(3):
			d.damage(d.somebody())
		case d.oneIn(12):
			d.signUp()
		default:
			d.visit(d.somebody())
		}
	}
}

// somebody often returns the customer of the last step, so that events of one person follow within milliseconds.
func (d *day) somebody() *customer {
	if !d.oneIn(3) {
		d.recent = pick(d, d.customers)
	}
	return d.recent
}

func (d *day) interrupt(seed int) {
	switch seed % 8 {
	case 1, 5:
		d.counts["restarts after a kill"]++
		d.node.End(syscall.SIGKILL)
		d.start()
	case 6:
		d.counts["restarts after a stop"]++
		d.node.End(syscall.SIGTERM)
		d.start()
	case 3, 7: // the backup is fresh, because the model does not cover what a restore loses
		d.counts["restores"]++
		d.save("--audit")
		d.node.End(syscall.SIGKILL)
		lost := filepath.Join(d.Home, "lost")
		must(d.T, os.Rename(d.Dir, lost))
		d.start("--restore", d.folder(), "--share-file", upuser.Share, "--accept-unknown-erasures")
		for _, own := range []string{"script", "privacy"} {
			must(d.T, os.Rename(filepath.Join(lost, own+".token"), d.token(own)))
		}
		d.restored = true
	}
	d.connect()
}

func (d *day) save(flags ...string) {
	d.command("operator", "", append([]string{"backup", "save", d.folder()}, flags...)...)
	files, err := filepath.Glob(d.folder() + "/*.tar")
	must(d.T, err)
	d.backups = append(d.backups, savedBackup{d.tick(), slices.Max(files)})
}

// thin deletes a backup. The command's own thinning would take hours to begin.
func (d *day) thin() {
	i := d.random.IntN(len(d.backups))
	if i > 0 || len(d.backups) > 1 && d.backups[1].step < d.lastDamage {
		must(d.T, os.Remove(d.backups[i].file))
		d.backups = slices.Delete(d.backups, i, i+1)
		d.counts["backups deleted"]++
	}
}

func (d *day) fresh(field, author string) string {
	if field == "email" {
		return fmt.Sprint(author, d.tick(), "@example.org")
	}
	return fmt.Sprint(author, d.tick())
}

func toFields(v values) client.Fields {
	fields := client.Fields{}
	for name, value := range v {
		fields[name] = client.Text(value)
		if value == "" {
			fields[name] = client.Null()
		}
	}
	return fields
}

// read returns the values of those customers whom the node serves.
func (d *day) read(customers ...*customer) map[*customer]values {
	var ids []cloakroom.Pseudonym
	for _, c := range customers {
		ids = append(ids, c.id)
	}
	found, err := d.app.Resolve(d.Context(), ids, client.Query{Fields: dayFields, Level: cloakroom.Linearizable})
	must(d.T, err)
	served := map[*customer]values{}
	for _, c := range customers {
		if fields, ok := found.Subjects[c.id]; ok {
			served[c] = values{}
			for name, value := range fields {
				served[c][name] = value.Text()
			}
		}
	}
	return served
}

// write patches a customer, unless somebody else has the address.
func (d *day) write(c *customer, byScript bool, v values) {
	caller := d.app
	if byScript {
		caller = d.script
	}
	_, err := caller.Patch(d.Context(), c.id, "", toFields(v))
	if errors.Is(err, cloakroom.ErrValueTaken) {
		return
	}
	must(d.T, err)
	d.wrote(c, byScript, v)
}

func (d *day) signUp() {
	v := values{"name": d.fresh("name", "own"), "email": d.fresh("email", "own"), "city": d.fresh("city", "own")}
	if len(d.backups) > 0 && d.oneIn(4) { // this address is free if its owner has lost it
		v["email"] = pick(d, d.customers).own("email").value
	}
	d.join(v)
}

// join adds a customer with a new login, and without the address if somebody else keeps it.
func (d *day) join(v values) {
	maps.DeleteFunc(v, func(_, value string) bool { return value == "" })
	c := &customer{login: fmt.Sprint("login", d.tick())}
	done, err := d.app.FindOrCreate(d.Context(), daySource(c), client.Subject{Fields: toFields(v)})
	if errors.Is(err, cloakroom.ErrValueTaken) {
		delete(v, "email")
		done, err = d.app.FindOrCreate(d.Context(), daySource(c), client.Subject{Fields: toFields(v)})
	}
	must(d.T, err)
	c.id = done.ID
	c.created = d.tick()
	d.recent = c
	d.customers = append(d.customers, c)
	d.wrote(c, false, v)
}

func daySource(c *customer) client.Source {
	return client.Source{Issuer: "https://login.example.org", Subject: c.login}
}

// logIn checks that a login leads to the customer, or is refused while they await erasure.
func (d *day) logIn(c *customer) {
	done, err := d.app.FindOrCreate(d.Context(), daySource(c), client.Subject{Fields: toFields(values{"name": c.own("name").value})})
	if c.hidden() && errors.Is(err, cloakroom.ErrErased) {
		return
	}
	must(d.T, err)
	if c.hidden() || done.ID != c.id {
		d.Fatalf("the login leads to %s:\n%s", done.ID, d.story(c))
	}
}

// visit is something that a customer does.
func (d *day) visit(c *customer) {
	if !c.erased && (c.hidden() || d.oneIn(4)) {
		d.logIn(c)
	}
	switch field := pick(d, dayFields); {
	case !c.left() && d.oneIn(7): // in a session that may be older than the damage
		d.leave(c)
	case c.hidden():
		if d.oneIn(3) {
			d.join(values{"name": d.fresh("name", "own"), "email": c.own("email").value})
		}
	case field == "city" && d.oneIn(4):
		d.write(c, false, values{field: ""})
	case !d.oneIn(3):
		d.write(c, false, values{field: d.fresh(field, "own")})
	}
}

func (d *day) leave(c *customer) {
	var err error
	if c.erased = d.oneIn(2); c.erased {
		_, err = d.privacy.Erase(d.Context(), c.id)
	} else {
		_, err = d.app.ScheduleErasure(d.Context(), c.id, "")
	}
	must(d.T, err)
	c.asked = d.tick()
}

// damage is something that the script does.
func (d *day) damage(c *customer) {
	if c.erased {
		return
	}
	if c.hidden() || d.oneIn(4) {
		_, err := d.script.ScheduleErasure(d.Context(), c.id, "")
		must(d.T, err)
		c.scheduled = append(c.scheduled, d.tick())
		d.lastDamage = d.step
		return
	}
	field := pick(d, dayFields)
	switch other := pick(d, d.customers); d.random.IntN(6) {
	case 0:
		d.write(c, true, values{field: ""})
	case 1:
		d.write(c, true, values{"name": "undefined", "email": "", "city": "undefined"})
	case 2: // a stale value
		old := pick(d, c.writes)
		d.write(c, true, values{old.field: old.value})
	case 3:
		if !other.hidden() && other != c {
			had := d.read(c, other)
			d.write(c, true, values{"email": ""})
			d.write(other, true, values{"email": had[c]["email"]})
			d.write(c, true, values{"email": had[other]["email"]})
		}
	default:
		d.write(c, true, values{field: d.fresh(field, "bad")})
	}
}

// observe returns what the application can see.
func (d *day) observe() observation {
	o := observation{served: d.read(d.customers...), logins: map[*customer]client.Deposited{}, erasures: map[*customer]string{}}
	for _, c := range d.customers {
		if o.served[c] == nil {
			status, err := d.app.ErasureStatus(d.Context(), c.id, "")
			must(d.T, err)
			o.erasures[c] = fmt.Sprint(status.State)
			continue
		}
		found, err := d.app.LookUp(d.Context(), daySource(c), "")
		must(d.T, err)
		o.logins[c] = client.Deposited{ID: found.ID, Version: found.Version}
	}
	return o
}

func (d *day) revert(list string, flags ...string) (rows, totals string) {
	d.Helper()
	if d.restored {
		flags = append(flags, "--accept-gaps")
	}
	rows, stderr := d.command("operator", list, append([]string{"backup", "revert", d.folder()}, flags...)...)
	for line := range strings.Lines(stderr) {
		if strings.HasPrefix(line, " ") {
			totals += line
		}
	}
	return rows, totals
}

// undo runs the three commands and checks the result. Then it checks that further runs change nothing.
func (d *day) undo() {
	code, list, stderr := d.try("auditor", "", "audit", "query", "--principal", "script", "--changes", "--from", d.began.Format(time.RFC3339Nano))
	if code != 0 && (!d.restored || !strings.Contains(stderr, "incomplete")) {
		d.Fatalf("audit query: exit code %d: %s", code, stderr)
	}
	before := d.observe()
	predicted, predictedTotals := d.revert(list, "--dry-run")
	d.wantUnchanged("the dry run", before)
	output, totals := d.revert(list)
	after, rows := d.observe(), parseRevertRows(output)
	d.check(after, rows)
	foreseen := slices.DeleteFunc(slices.Clone(rows), d.dependsOnOthers)
	sameTotals := totals == predictedTotals || len(foreseen) < len(rows)
	if !sameTotals || !slices.Equal(parseRevertRows(predicted), foreseen) {
		d.Errorf("the dry run printed\n%s%s\nand the real run\n%s%s", predicted, predictedTotals, output, totals)
	}
	again, _ := d.revert(list)
	d.wantUnchanged("a second run", after)
	d.checkRepeat("a second run", rows, parseRevertRows(again))
	if output == "" {
		return
	}
	again, _ = d.revert(output)
	d.wantUnchanged("a run with the output as its list", after)
	d.checkRepeat("a run with the output as its list", rows, parseRevertRows(again))
	d.revert(output, "--overwrite")
	overwritten := d.observe()
	for _, c := range d.customers {
		d.checkServed(c, overwritten)
	}
}
