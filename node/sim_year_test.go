package node_test

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"cloakroom/client"
	"cloakroom/internal/dates"
	"cloakroom/internal/sysapi"
	"cloakroom/node"
)

// TestAYearOfAShop runs three nodes through 400 days, and compares them with a model each month. SEED chooses another year.
// A [season] of customers who come back follows. It comes last, because its calls would push a month out of the audit logs.
//
// Each night, the wall clock and the uptime jump by a day, and Go's timers run for five seconds. So whatever compares those
// clocks ages: expiry, erasures, certificates, tokens, budgets and audit keys. Timers see only an hour in all:
//   - The sweep runs every second day, and a timer of a minute, such as that of the audit log's counts, every twelfth.
//   - recovery.forget and cluster.handover_window count ticks, so the test shortens them.
//   - Timers of an hour or more never fire, such as that of the count of expiring values, which health starts instead.
func TestAYearOfAShop(t *testing.T) {
	if testing.Short() {
		t.Skip("takes over a minute")
	}
	seed := yearSeed(t)
	sequentialBubble(t, func(t *testing.T) { // other tests would count in the heap and the goroutines
		y := newYear(t, seed, 3)
		defer func() { t.Logf("SEED=%d ended on day %d", seed, y.day) }()
		sizes := map[int]yearSizes{}
		for y.day < 400 && !t.Failed() {
			y.day++
			y.night()
			y.renewTokens()
			y.trade()
			if event := y.events[y.day]; event != nil {
				event()
			}
			y.checkHealth()
			if y.day%30 == 0 {
				y.checkMonth()
				sizes[y.day/30] = y.measure()
			}
		}
		if !t.Failed() {
			y.checkGrowth(sizes[6], sizes[12])
			y.same("some month had an audit index to check", y.indexed, true)
			y.same("the shop has cancelled erasures", y.changedMinds > 0, true)
			y.runSeason()
		}
	})
}

func yearSeed(t *testing.T) uint64 {
	return must[uint64](t)(strconv.ParseUint(cmp.Or(os.Getenv("SEED"), "1"), 10, 64))
}

const yearAuditKeep = 6 // about two months

// year is a cluster, its operator, and the shop that uses it.
type year struct {
	*testCluster
	shopModel
	random    *rand.Rand
	wall      clock
	day       int
	events    map[int]func()
	operators map[*testNode]*client.Client
	callers   map[yearCaller]*client.Client
	appToken  string
	staff     string    // the name and the token of the employees' principal
	off       string    // the node that is switched off
	restored  time.Time // of the last restore
	starts    []int     // the days on which nodes have started, in order
	indexed   bool      // a monthly check has found an audit index

	largeAuditLogs bool
}

type yearCaller struct {
	node  *testNode
	token string
}

func newYear(t *testing.T, seed uint64, nodes int) *year {
	y := &year{random: rand.New(rand.NewPCG(seed, 0)), appToken: "app-0",
		operators: map[*testNode]*client.Client{}, callers: map[yearCaller]*client.Client{}}
	y.testCluster = newCluster(t, options{nodes: nodes, shards: 2, disk: "continuous", config: y.configure})
	y.must(y.node.SetForgetSeconds(t.Context(), 60))
	y.must(y.operator().ChangeSetting(t.Context(), "cluster.handover_window", "1m"))
	y.setFields("display_name", "email", "phone", "note", "fax")
	y.create(y.appToken, client.Grant{Name: "app", Actions: []string{"deposit", "update", "read", "resolve", "search", "schedule-erase"},
		AllIssuers: true, Budgets: []string{"2000/24h"}, ChangeBudgets: []string{"100/24h"}, EraseBudgets: []string{"30/24h"}})
	y.events = y.calendar()
	return y
}

func (y *year) configure(cfg *node.Config) {
	cfg.Now = y.wall.now
	cfg.Uptime = func() time.Duration { return time.Hour + y.wall.now().Sub(bubbleStart) }
	cfg.AuditFile, cfg.AuditMaxSize, cfg.AuditKeep = filepath.Join(cfg.Folder, "audit.log"), 64<<10, yearAuditKeep
	if cfg.Name == "n4" {
		cfg.AuditMaxSize, cfg.AuditKeep = 260<<10, 1 // smaller files get no index
	}
	if y.largeAuditLogs {
		cfg.AuditMaxSize = 64 << 20
	}
}

// calendar returns what happens once. The seed moves each event by some days.
func (y *year) calendar() map[int]func() {
	near := func(day int) int { return day + y.random.IntN(4) }
	return map[int]func(){
		near(5):   func() { y.replace("n2", "n4") },
		near(10):  y.holdPrizeDraw,
		near(15):  func() { y.off = "n3"; y.kill("n3"); <-time.After(10 * time.Second) },
		near(111): y.switchOn, // after more than the 90 days of its certificate
		near(116): func() { y.replace("n3", "n5") },
		near(122): func() { y.replace("n1", "n2") },
		near(128): y.rotateKey,
		near(140): y.restoreAll,
		near(152): y.restoreAll,
		near(160): y.rotateKey, // its large batches enlarge some buffers for good, so one comes before the sixth month
		near(190): func() { y.setFields("display_name", "email", "phone", "note", "fax", "city") },
		near(215): func() { y.setFields("display_name", "email", "phone", "note", "city") },
		near(245): y.forgetClaims,
		near(275): y.rotateKey,
		near(370): y.cutPower, // after the twelfth month, whose heap must be old
	}
}

// switchOn starts the node that is switched off.
func (y *year) switchOn() {
	y.start(y.off).waitStage(node.Pending)
	y.off = ""
	y.starts = append(y.starts, y.day)
	<-time.After(20 * time.Second)
}

func (y *year) cutPower() {
	y.powerCut(y.first)
	y.starts = append(y.starts, y.day)
	y.waitSettled()
}

// night lets a day pass.
func (y *year) night() {
	for _, h := range y.nodes {
		h.logs.reset()
	}
	y.wall.advance(dates.Day)
	<-time.After(5 * time.Second)
}

func (y *year) anyNode() *testNode { return y.list()[y.random.IntN(len(y.nodes))] }

// as returns a client for the data port of some node.
func (y *year) as(token string) *client.Client {
	key := yearCaller{y.anyNode(), token}
	if y.callers[key] == nil {
		y.callers[key] = key.node.clientWith(token, nil)
	}
	return y.callers[key]
}

// operator returns a client for the operator port of the first node. It verifies the certificate by the cluster's clock.
func (y *year) operator() *client.Client {
	h := y.testNode
	if y.operators[h] == nil {
		roots := x509.NewCertPool()
		roots.AppendCertsFromPEM(must[[]byte](y.t)(h.node.Membership().Authority()))
		y.operators[h] = h.clientWith(allToken, func(cfg *client.Config) {
			cfg.Addr = "https://" + serve(y.t, h.node.ServeOperators)
			cfg.Transport = httpClient(y.t, &tls.Config{RootCAs: roots, Time: y.wall.now}).Transport
		})
	}
	return y.operators[h]
}

func (y *year) create(token string, g client.Grant) {
	g.AllFields = true
	must[client.Asked](y.t)(y.operator().CreatePrincipal(y.t.Context(), withTokenHash(g, token)))
	<-time.After(time.Second) // until every node knows it
}

// renewTokens gives the application a new token each month, and the employees a new principal.
func (y *year) renewTokens() {
	switch month := y.day / 30; {
	case y.day%30 == 1:
		y.appToken, y.staff = fmt.Sprint("app-", month+1), fmt.Sprint("staff-", month+1)
		must[client.Tokens](y.t)(y.operator().RotateToken(y.t.Context(), "app", client.Rotation{TokenHash: withTokenHash(client.Grant{}, y.appToken).TokenHash}))
		y.create(y.staff, client.Grant{Name: y.staff, Actions: []string{"resolve"}, Expires: "744h", ActorBudgets: []string{"20/24h"}})
	case y.day%30 == 3:
		for _, old := range []string{"app-", "staff-"} {
			y.anyNode().call("GET", "/v1/schema", "", "Authorization", fmt.Sprint("Bearer ", old, month)).want(y.t, 401, "")
		}
	}
}

// setFields declares these fields, and retires the others.
func (y *year) setFields(names ...string) {
	var fields []map[string]any
	schema := y.node.DirectoryView().Schema
	for _, name := range names {
		f := map[string]any{"name": name, "type": "text", "purposes": []string{"support", "newsletter"}, "max_retention": "10y"}
		if known := schema.Field([]byte(name)); known != nil {
			f["number"] = known.Number
		}
		switch name {
		case "display_name":
			f["search"] = "partial"
		case "email":
			f["type"], f["unique"] = "email", true
		case "phone":
			f["type"] = "phone"
		case "note":
			f["max_bytes"] = 2000
		}
		fields = append(fields, f)
	}
	_, err := y.as(allToken).SetSchema(y.t.Context(), []byte(quoted(map[string]any{"epoch": schema.Epoch, "fields": fields})))
	y.must(err)
	y.fields = names
}

// replace takes the steps of docs/operate/replace.md.
func (y *year) replace(old, name string) {
	ctx := y.t.Context()
	y.join(name, y.configure).waitReady()
	y.starts = append(y.starts, y.day)
	y.first, y.testNode = name, y.nodes[name]
	y.must(y.operator().DrainNode(ctx, old, false, false))
	awaitSlowly(y.t, old+" is drained", func() bool {
		n, err := y.operator().Node(ctx, old)
		return err == nil && n.Drain != nil && n.Drain.Done
	})
	y.must(y.operator().RemoveNode(ctx, old, false))
	<-time.After(10 * time.Second) // it hands over the end of its audit log, and deletes its files
	y.nodes[old].close()
	delete(y.nodes, old)
	delete(y.configs, old)
	y.waitSettled()
}

func (y *year) rotateKey() {
	must[client.KeysStatus](y.t)(y.operator().RotateKeys(y.t.Context()))
	y.rotations++
}

// restoreAll loses every machine. Somebody is erased between the full backup and that of the directory.
func (y *year) restoreAll() {
	full := takeBackup(y.t, y.node, sysapi.BackupOrder{Audit: true})
	y.eraseNow(y.pick())
	y.restoreFrom(full)
	for _, s := range must[[]client.ErasureStatus](y.t)(y.as(allToken).PendingErasures(y.t.Context())) {
		y.those(func(c *customer) bool { return c.id == s.ID })[0].eraseAt = y.day + 7 // a restore starts the delay again
	}
	y.checkHealth()
}

// restoreFrom backs up the directory, and replaces the cluster with one from that and a full backup.
func (y *year) restoreFrom(full saved) {
	later := takeBackup(y.t, y.node, sysapi.BackupOrder{DirectoryOnly: true})
	for _, h := range y.list() {
		y.kill(h.cfg.Name)
	}
	y.testCluster = y.prepareRestore(full, later)
	y.reconfigure(y.first, y.configure)
	y.giveShares(y.startSealed()).waitReady()
	y.accept()
	y.restored = y.wall.now()
}

// checkHealth follows the advice for each finding that the test has caused, and fails for any other.
func (y *year) checkHealth() {
	ctx, restoring := y.t.Context(), y.wall.now().Sub(y.restored) < time.Hour
	var claimedAfter time.Time // the count of sign-ups whose advice was followed
	for round := 0; ; round++ {
		c := y.clusterHealth()
		c.List = must[[]client.Node](y.t)(y.operator().Nodes(ctx))
		report, followed := c.Judge(), false
		for _, f := range slices.Concat(report.Problems, report.Warnings) {
			switch {
			case f.Code == "memory-protection", f.Code == "unsafe-tokens": // from the set-up of newCluster
				continue
			case f.Code == "node-down" && f.Node == y.off:
				continue
			case f.Code == "audit-limit" && strings.Contains(f.Text, "will then delete the oldest"): // the shop lets it
				continue
			case round == 3:
				y.t.Fatalf("the advice has not helped: %+v", f)
			case f.Code == "node-waits" && f.Node == "n3":
				y.admit(y.nodes["n3"])
				y.waitSettled()
			case endsByItself(f.Code) && y.events[y.day] != nil:
			case f.Code == "backup-old":
				takeBackup(y.t, y.node, sysapi.BackupOrder{})
			case f.Code == "unclaimed" && y.claimsStopped > 0:
				y.claimAgain()
				claimedAfter = c.Expiring.Counted
			case f.Code == "unclaimed" && c.Expiring.Counted.Equal(claimedAfter): // the node pauses between two counts
			case f.Code == "rotation-stuck": // it takes some seconds, which are days here
				y.awaitEpoch(1 + y.rotations)
			case f.Code == "loss" && restoring:
				must[[]client.Loss](y.t)(y.operator().AcceptLoss(ctx))
			case f.Code == "unwiped" && restoring:
				for _, name := range c.Unwiped {
					y.must(y.operator().NoteWiped(ctx, name))
				}
				c.Unwiped = nil // each has a finding of its own
			case f.Code == "no-redundancy" && restoring && round > 0:
				y.join("n2", y.configure).waitReady() // names that earlier machines had
				y.join("n4", y.configure).waitReady()
				y.waitSettled()
			case f.Code != "no-redundancy" || !restoring:
				y.t.Fatalf("health: %s: %v", f.Code, f)
			}
			followed = true
		}
		if !followed {
			return
		}
		<-time.After(time.Duration(1+round*5) * time.Second) // some warnings take a moment to end
	}
}

// endsByItself reports whether the advice of a finding is to wait. A node has these findings for a moment after its start.
func endsByItself(code string) bool {
	return code == "catching-up" || code == "search-index"
}
