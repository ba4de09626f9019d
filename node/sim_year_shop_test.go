package node_test

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"cloakroom"
	"cloakroom/client"
	"cloakroom/internal/dates"
)

// shopModel is what the cluster of [TestAYearOfAShop] should hold. Its times are numbers of days, and 0 means never.
type shopModel struct {
	customers     []*customer
	fields        []string
	rotations     int
	claimsStopped int
	changedMinds  int // customers whose erasure the shop has cancelled at their login
}

type customer struct {
	id       cloakroom.Pseudonym
	values   map[string]string
	login    client.Source
	reads    []string // by employees in this month, as "date actor"
	objected bool
	held     bool

	phoneEnds, expires, eraseAt int
}

var surnames = []string{"Abara", "Brandt", "Castillo", "Dufresne", "Eriksen"}

func (y *year) passed(day int) bool { return day != 0 && day <= y.day }

func (y *year) visible(c *customer) bool { return c.eraseAt == 0 && !y.passed(c.expires) }

func (y *year) those(keep func(*customer) bool) []*customer {
	return slices.DeleteFunc(slices.Clone(y.customers), func(c *customer) bool { return !keep(c) })
}

func (y *year) regulars() []*customer {
	return y.those(func(c *customer) bool { return c.eraseAt == 0 && c.expires == 0 && !c.held })
}

func (y *year) pick() *customer {
	all := y.regulars()
	return all[y.random.IntN(len(all))]
}

func textFields(values map[string]string) client.Fields {
	fields := client.Fields{}
	for name, text := range values {
		fields[name] = client.Text(text)
	}
	return fields
}

// trade is one day's business. From about the third month on, the shop has 250 customers.
func (y *year) trade() {
	for range 4 {
		y.signUp()
	}
	if y.day == 1 {
		return
	}
	for range 3 {
		y.edit(y.pick())
		y.serveAtDesk(y.pick())
	}
	y.changeFlags(y.pick())
	for len(y.regulars()) > 250 || y.day > 10 && y.random.IntN(3) == 0 {
		c := y.pick()
		must[client.ErasureStatus](y.t)(y.as(y.appToken).ScheduleErasure(y.t.Context(), c.id, ""))
		c.eraseAt = y.day + 7
	}
	for _, c := range y.those(func(c *customer) bool { return c.eraseAt > y.day && y.random.IntN(40) == 0 }) {
		y.changeMind(c)
	}
	if y.claimsStopped > 0 && y.day > y.claimsStopped+3 {
		y.t.Error("health has not said that the claims have stopped")
	}
}

// changeMind cancels a customer's erasure. The shop does that for those who try to log in, and staff for the others.
func (y *year) changeMind(c *customer) {
	ctx := y.t.Context()
	c.eraseAt = 0
	if c.login.Issuer == "" {
		must[client.ErasureStatus](y.t)(y.as(allToken).CancelErasure(ctx, c.id))
		return
	}
	shop := y.as(y.appToken)
	_, err := shop.FindOrCreate(ctx, c.login, client.Subject{Fields: client.Fields{"display_name": client.Text("Kim")}})
	y.same("a login during the delay is refused", errors.Is(err, cloakroom.ErrErased), true)
	must[client.ErasureStatus](y.t)(shop.CancelErasure(ctx, c.id))
	y.changedMinds++
}

func (y *year) note() string { return strings.Repeat("n", 20+y.day+y.random.IntN(y.day)) }

func (y *year) signUp() {
	ctx, n := y.t.Context(), len(y.customers)
	c := &customer{values: map[string]string{"note": y.note(), "email": fmt.Sprint("c", n, "@example.org"),
		"display_name": fmt.Sprint("Kim ", surnames[y.random.IntN(len(surnames))]), y.fields[len(y.fields)-1]: "something"}}
	y.customers = append(y.customers, c)
	if n%4 == 0 {
		c.login = client.Source{Issuer: "https://login.example.org", Subject: fmt.Sprint("user-", n)}
		c.id = must[client.Deposited](y.t)(y.as(y.appToken).FindOrCreate(ctx, c.login, client.Subject{Fields: textFields(c.values)})).ID
		return
	}
	c.id = must[client.Deposited](y.t)(y.as(y.appToken).Deposit(ctx, client.Subject{Fields: textFields(c.values), Provisional: client.DefaultProvisional})).ID
	if y.claimsStopped > 0 || n%4 == 1 && y.random.IntN(2) == 0 {
		c.expires = y.day + 7
	} else {
		y.must(y.as(y.appToken).Claim(ctx, c.id))
	}
}

func (y *year) forgetClaims() { y.claimsStopped = y.day }

func (y *year) claimAgain() {
	for _, c := range y.those(func(c *customer) bool { return c.expires > y.claimsStopped+7 }) {
		y.must(y.as(y.appToken).Claim(y.t.Context(), c.id))
		c.expires = 0
	}
	y.claimsStopped = 0
}

func (y *year) edit(c *customer) {
	values, change := map[string]string{"note": y.note()}, client.Change{}
	switch y.random.IntN(4) {
	case 0:
		days := 1 + y.random.IntN(40)
		values["phone"], c.phoneEnds = "+442079460000", y.day+days
		change.FieldTTL = map[string]time.Duration{"phone": time.Duration(days) * dates.Day}
	case 1:
		values["email"] = fmt.Sprint("new", y.random.Uint32(), "@example.org")
	case 2:
		values["display_name"] = "Sam " + surnames[y.random.IntN(len(surnames))]
	}
	change.Fields = textFields(values)
	maps.Copy(c.values, values)
	if y.random.IntN(8) == 0 {
		change.Fields["note"] = client.Null()
		delete(c.values, "note")
	}
	must[client.Deposited](y.t)(y.as(y.appToken).Change(y.t.Context(), c.id, change))
}

// serveAtDesk lets an employee read a customer. Employees come and go.
func (y *year) serveAtDesk(c *customer) {
	actor := fmt.Sprint("employee-", y.day/10+y.random.IntN(3))
	q := client.Query{Fields: []string{"display_name"}, Purpose: "support", Level: cloakroom.Linearizable}
	got := must[*client.Resolved](y.t)(y.as(y.staff).Resolve(client.WithActor(y.t.Context(), actor), []cloakroom.Pseudonym{c.id}, q))
	y.same("the name at the desk", got.Subjects[c.id]["display_name"].Text(), c.values["display_name"])
	c.reads = append(c.reads, y.wall.now().UTC().Format(time.DateOnly)+" "+actor)
}

func (y *year) changeFlags(c *customer) {
	var change client.FlagChange
	if y.day%10 == 0 {
		if held := y.those(func(c *customer) bool { return c.held }); len(held) > 2 {
			c = held[0]
		}
		c.held = !c.held
		change.Hold = &c.held
	} else {
		c.objected = !c.objected
		change.Objections = map[string]bool{"newsletter": c.objected}
	}
	must[client.Flags](y.t)(y.as(allToken).SetFlags(y.t.Context(), c.id, change))
}

func (y *year) eraseNow(c *customer) {
	_, err := y.as(allToken).Erase(y.t.Context(), c.id)
	y.must(err)
	c.eraseAt = y.day
}

// holdPrizeDraw stores many guests, of whom a few stay for two months. The others leave gaps in memory.
func (y *year) holdPrizeDraw() {
	var guests []client.Subject
	for i := range 200 {
		guests = append(guests, client.Subject{Fields: client.Fields{"note": client.Text(strings.Repeat("g", 900))}, TTL: 2 * dates.Day})
		if i%8 == 0 {
			guests[i].TTL = 60 * dates.Day
		}
	}
	for range 20 {
		must[[]client.Deposited](y.t)(y.as(y.appToken).DepositBatch(y.t.Context(), guests))
	}
}
