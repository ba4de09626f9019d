//go:build linux

package hosts

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"cloakroom/cluster/directory"
	"cloakroom/internal/backup"
	"cloakroom/internal/sysapi"
	"cloakroom/internal/test/ports"
)

// A cluster of the last release is upgraded as docs/operate/upgrade.md says: node by node under load, with no failed request. Old and
// new nodes serve together, and all can go back until the level is raised. No subject is lost, even by a power cut afterwards.
func TestIntegrationUpgradeFromTheLastRelease(t *testing.T) {
	integration(t)
	t.Parallel()
	f := newFleet(t, nil)
	browsers := listenForBrowsers(t, f, threeNames...)
	u := beginUpgrade(t, f)
	check, restore := storeGrantsAndBackup(t, f, u.worker, browsers)
	check = storeProvisionalAndList(t, f, u.worker, check)
	check, revert := storeBudgetsAndChanges(t, f, u.worker, check)
	check, revert = storeTakeovers(t, f, check, revert)
	check = bindWorker(t, f, check)
	u.startLoad()

	u.roll(u.today, "n2")
	n1, n2 := f.Node("n1"), f.Node("n2")
	if _, stderr, code := n2.As("operator", raiseLevel...); code == 0 || !strings.Contains(stderr, "update it first") {
		t.Errorf("the level was raised beside old nodes: %d %s", code, stderr)
	}
	wantReportsOfOlderNodes(t, n2)
	check()
	u.roll(u.today, "n1", "n3")
	u.roll(u.old, threeNames...)
	check()

	u.roll(u.today, threeNames...)
	n1.Do("operator", raiseLevel...)
	tally := u.load.Stop()
	f.powerCut(t)
	check()
	report(t, "wrong", append(tally.Wrong, u.load.Verify()...))
	revert()
	refuseOlderProgram(t, f, u.old)
	restore()
}

// With no log on disk, each restarted node gets its people from the others, whichever program they run.
func TestIntegrationUpgradeOfAMemoryOnlyClusterAndTheWayBack(t *testing.T) {
	integration(t)
	t.Parallel()
	f := newFleet(t, nil)
	f.Mode = "none"
	u := beginUpgrade(t, f)
	u.startLoad()
	u.roll(u.today, threeNames...)
	u.roll(u.old, threeNames...)
	tally := u.load.Stop()
	report(t, "wrong", append(tally.Wrong, u.load.Verify()...))
}

func TestIntegrationANodeExitsBesideTooOldNodesAndLeavesItsFolderUsable(t *testing.T) {
	integration(t)
	t.Parallel()
	const ada = "/v1/subjects/00000000-0000-4000-8000-000000000001"
	f := newFleet(t, nil)
	today := f.Program
	f.Program = buildRelease(t, tooOldRelease)
	n1 := f.BootstrapThree()
	worker := f.Principal(n1, "worker", workerGrant...)
	n1.awaitStatus(worker, "PUT", ada, 200, 201)

	n2 := f.Node("n2")
	must(t, n2.Process().Stop(30*time.Second))
	f.withProgram(today, func() { n2.Start("") })
	if log := n2.wantExit("0.12.0"); !regexp.MustCompile(`\bn[13]\b.*0\.12\.0`).MatchString(log) {
		t.Errorf("n2 names no old member:\n%s", log)
	}

	n2.Run("")
	f.AwaitSettled(3, time.Minute)
	n2.awaitStatus(worker, "GET", ada, 200)
	n2.awaitStatus(worker, "PUT", ada, 200)
}

// raiseLevel is the command that ends an upgrade at once.
var raiseLevel = []string{"settings", "set", "level", fmt.Sprint(directory.Level)}

// An upgrade is a cluster of three nodes that the last release has founded.
type upgrade struct {
	t          *testing.T
	fleet      *Fleet
	old, today string // the programs
	worker     string // a token
	load       *Load
	stalls     *stallWatcher
	checked    LoadStats // the outcomes at the end of the last restart
}

func beginUpgrade(t *testing.T, f *Fleet) *upgrade {
	u := &upgrade{t: t, fleet: f, old: buildRelease(t, lastRelease), today: f.Program}
	f.Program = u.old
	u.worker = f.Principal(f.BootstrapThree(), "worker", workerGrant...)
	return u
}

func (u *upgrade) startLoad() {
	u.stalls = watchStalls(u.t)
	u.load = u.fleet.StartLoad(u.worker, 4, 40*time.Millisecond, u.fleet.Serving)
	u.load.awaitRequests(u.t, 30)
}

// roll restarts the nodes in turn with the program by. No request of the load may fail, unless the machine stalls.
func (u *upgrade) roll(by string, names ...string) {
	u.t.Helper()
	for _, name := range names {
		replaceProgram(u.t, u.fleet.Node(name), by, u.today)
		u.checked = u.stalls.checkFailures(u.t, u.load, "the restart of "+name, u.checked)
	}
}

// replaceProgram restarts a node with the program by, as soon as that is safe. Afterwards, commands use the program today.
func replaceProgram(t *testing.T, n *Node, by, today string) {
	t.Helper()
	f, n1 := n.fleet, n.fleet.Node("n1")
	f.Program = by
	Await(t, time.Minute, func() error {
		if _, stderr, code := n1.As("operator", "nodes", "safe-to-stop", n.Name); code != 0 {
			return fmt.Errorf("exit code %d: %s", code, stderr)
		}
		return nil
	})
	if err := n.Process().Stop(30 * time.Second); err != nil {
		t.Fatalf("stop %s: %v\n%s", n.Name, err, n.Process().Log())
	}
	f.Program = today // the current command line queries both old and new nodes
	n1.wantProblem(t, map[bool]string{true: "unreachable", false: "node-down"}[n == n1])
	f.Program = by
	n.Run("")
	f.Program = today
	n1.Do("operator", "health", "--wait")
	f.AwaitSettled(3, time.Minute)
}

// wantReportsOfOlderNodes checks that an upgraded node has the version, the level and the memory of each older one.
func wantReportsOfOlderNodes(t *testing.T, upgraded *Node) {
	var status struct{ Nodes []sysapi.NodeStatus }
	if err := json.Unmarshal([]byte(upgraded.Do("operator", "status", "--json")), &status); err != nil || len(status.Nodes) != 3 {
		t.Fatalf("the nodes: %+v, %v", status.Nodes, err)
	}
	for _, n := range status.Nodes {
		if n.Name != upgraded.Name && (n.Version == "" || n.Level != lastLevel || n.MemoryUsed == 0) {
			t.Errorf("the report of %s: %+v", n.Name, n.Condition)
		}
	}
}

// refuseOlderProgram checks that a node's folder no longer opens with the program old.
func refuseOlderProgram(t *testing.T, f *Fleet, old string) {
	n3 := f.Node("n3")
	n3.Process().Kill()
	f.withProgram(old, func() { n3.Start("") })
	n3.wantExit(fmt.Sprintf("format %d is not known to this version", directory.Level+1))
	n3.Run("")
	f.AwaitSettled(3, time.Minute)
}

// listenForBrowsers gives each node a browser listener, and returns the addresses.
func listenForBrowsers(t *testing.T, f *Fleet, names ...string) []string {
	addrs, err := ports.Free(len(names))
	must(t, err)
	for i, name := range names {
		f.Node(name).Configure(fmt.Sprintf("browser: { listen: %q }", addrs[i]))
	}
	return addrs
}

// storeGrantsAndBackup stores protected and unique values, mints a browser grant and takes a backup. check uses the values,
// that grant and new ones at every node, and the relay. restore reads the values from the backup.
func storeGrantsAndBackup(t *testing.T, f *Fleet, token string, browsers []string) (check, restore func()) {
	const origin, people = "https://shop.example", `"ids":["` + protectedID + `"],"fields":["badge"]`
	checkValues := storeProtectedValues(t, f, token)
	minter := f.Principal(f.Node("n1"), "shop", "--action", "resolve,delegate", "--all-fields")
	mint := func(name string) string {
		var minted struct{ Grant string }
		a := f.Node(name).sendWithRetry(f.Client(), minter, "POST", "/v1/browser-grants", `{"origin":"`+origin+`","ttl":"10m",`+people+`}`)
		must(t, json.Unmarshal(a.body, &minted))
		return minted.Grant
	}
	first := mint("n1")
	const recipient = "00000000-0000-4000-8000-000000000003"
	f.Node("n1").sendWithRetry(f.Client(), token, "PUT", "/v1/subjects/"+recipient, `{"fields":{"email":"ada@example.org"}}`)
	rcpt := startRelay(t, f, "n1", "n2", "n3", "restored")
	checkRelay := func() { Await(t, defaultTimeout, func() error { return rcpt(recipient) }) }
	cluster := regexp.MustCompile(`cluster +(\S+)`).FindStringSubmatch(f.Node("n1").Do("operator", "backup", "save", "old.tar"))[1]
	check = func() {
		checkValues()
		checkRelay()
		for _, grant := range []string{first, mint("n1"), mint("n2")} {
			for _, addr := range browsers {
				Await(t, defaultTimeout, func() error {
					a := send(f.Client(), grant, addr, "POST", "http://"+addr+"/v1/resolve", "{"+people+"}", "Origin", origin)
					if !strings.Contains(string(a.body), "Größe-7") {
						return fmt.Errorf("the browser grant at %s: %d %s", addr, a.code, a.body)
					}
					return nil
				})
			}
		}
	}
	return check, func() {
		f.restore("old.tar", cluster)
		checkValues()
		for _, name := range []string{"n1", "n2", "n3"} {
			f.Node(name).Process().Kill()
		}
		checkRelay()
	}
}

// storeProvisionalAndList stores a provisional person, and begins a sorted list. The returned function calls the argument also, and then
// continues that list and claims the person at every node.
func storeProvisionalAndList(t *testing.T, f *Fleet, token string, also func()) func() {
	const list = `{"field":"handle","order":"ascending","locale":"sv","limit":1,"fields":["handle"]`
	n1 := f.Node("n1")
	searcher := f.Principal(n1, "searcher", "--action", "search,resolve", "--all-fields")
	officer := f.Principal(n1, "second-officer", "--action", "schema-read,schema-write")
	var got struct{ ID, Cursor string }
	call := func(n *Node, token, method, path, body, want string) (answer []byte) {
		t.Helper()
		Await(t, defaultTimeout, func() error {
			a := n.send(f.Client(), token, method, path, body)
			answer = a.body
			if !strings.Contains(string(answer), want) {
				return fmt.Errorf("%s lacks %s: %v", path, want, a)
			}
			return nil
		})
		return answer
	}
	call(n1, officer, "PUT", "/v1/schema", strings.Replace(string(call(n1, officer, "GET", "/v1/schema", "", "fields")), `"fields":[`,
		`"fields":[{"name":"handle","type":"text","unique":true,"compare":"canonical","search":"partial","purposes":["display"],"max_retention":"1y"},`, 1), "canonical")
	for _, handle := range []string{"Zoe", "Åsa\ua7cb"} { // that letter has a lower case only since Unicode 16
		call(n1, token, "POST", "/v1/subjects", `{"fields":{"handle":"`+handle+`"}}`, "version")
	}
	must(t, json.Unmarshal(call(n1, token, "POST", "/v1/subjects", `{"provisional":true,"fields":{"display_name":"Bo"}}`, "version"), &got))
	must(t, json.Unmarshal(call(n1, searcher, "POST", "/v1/search", list+"}", "Zoe"), &got))
	return func() {
		also()
		for _, name := range []string{"n2", "n1", "n3"} { // n2 is upgraded first
			n := f.Node(name)
			call(n, searcher, "POST", "/v1/search", list+`,"cursor":"`+got.Cursor+`"}`, "Åsa")
			call(n, token, "POST", "/v1/subjects/claim", `{"ids":["`+got.ID+`"]}`, `"claimed":["`+got.ID)
			if a := n.sendWithRetry(f.Client(), token, "POST", "/v1/subjects", `{"fields":{"handle":"åｓａ\ua7cb"}}`); a.code != 409 {
				t.Errorf("a value that looks like a taken one: %v", a)
			}
		}
	}
}

// storeBudgetsAndChanges saves a backup into a reported folder, and lets a principal spend its budgets on one scheduled erasure and one change.
// check calls also, and then looks for that state at every node. revert undoes the change, with that backup and the old program's list.
func storeBudgetsAndChanges(t *testing.T, f *Fleet, token string, also func()) (check, revert func()) {
	const ada = `{"fields":{"display_name":"Ada","email":"ada@example.org"}}`
	n1, folder := f.Node("n1"), filepath.Join(f.Dir, "series")
	shop := f.Principal(n1, "careful-shop", "--action", "update,schedule-erase", "--all-fields",
		"--erase-delay", "3d", "--erase-budget", "1/24h", "--change-budget", "1/24h")
	call := func(n *Node, token, method, path, body string, code int, want string) string {
		t.Helper()
		a := n.sendWithRetry(f.Client(), token, method, "/v1/subjects"+path, body)
		if a.code != code || !strings.Contains(string(a.body), want) {
			t.Fatalf("%s %s at %s: got %v, want %d and %s", method, path, n.Name, a, code, want)
		}
		return string(a.body)
	}
	create := func() (path string) {
		var made struct{ ID string }
		must(t, json.Unmarshal([]byte(call(n1, token, "POST", "", ada, 201, "")), &made))
		return "/" + made.ID
	}
	leaving, changed, cleared, other := create(), create(), create(), create()
	must(t, os.Mkdir(folder, 0o700))
	n1.Do("operator", "backup", "save", folder, "--max-age", "30d")
	call(n1, token, "PATCH", cleared, `{"fields":{"display_name":null,"email":null}}`, 200, "") // one shared row of the ledger
	call(n1, shop, "PATCH", changed, `{"fields":{"display_name":"Oops"}}`, 200, "")
	list := filepath.Join(f.Dir, "changes.csv")
	must(t, os.WriteFile(list, []byte(n1.Do("auditor", "audit", "query", "--principal", "careful-shop", "--changes", "--from", "1h")), 0o600))
	scheduled := call(n1, shop, "POST", leaving+"/erasure", "", 200, `"state":"scheduled"`)
	check = func() {
		also()
		later := create() + "/erasure"
		scheduledLater := call(f.Node("n2"), token, "POST", later, "", 200, `"state":"scheduled"`) // n2 is upgraded first
		for _, name := range []string{"n1", "n2", "n3"} {
			n := f.Node(name)
			call(n, shop, "GET", leaving+"/erasure", "", 200, scheduled)
			call(n, shop, "GET", later, "", 200, scheduledLater)
			call(n, token, "PATCH", leaving, ada, 409, "erased")
			call(n, shop, "DELETE", other, "", 403, "only with a delay")
			call(n, shop, "POST", other+"/erasure", "", 429, "1/24h")
			call(n, shop, "PATCH", other, ada, 429, "1/24h")
			call(n, token, "GET", cleared, "", 200, `"fields":{}`)
			if _, stderr, _ := n.As("operator", "backup", "forget", "/unknown"); !strings.Contains(stderr, folder) {
				t.Errorf("%s does not list the reported folder: %s", name, stderr)
			}
		}
	}
	return check, func() {
		n1.Do("operator", "backup", "revert", folder, "--list", list, "--accept-gaps") // the power cut has left gaps in the audit logs
		call(n1, token, "GET", changed, "", 200, `"display_name":"Ada"`)
	}
}

// storeTakeovers lets the old program make two pairs of people, one with a shared hold. It blocks a login with a scheduled erasure, and
// saves a backup into a folder without a maximum age. check calls alsoCheck, and looks for that state at every node. undo calls
// alsoUndo, checks that the pairs have become ordinary people, and lifts the block.
func storeTakeovers(t *testing.T, f *Fleet, alsoCheck, alsoUndo func()) (check, undo func()) {
	n1, n2, n3 := f.Node("n1"), f.Node("n2"), f.Node("n3")
	token := f.Principal(n1, "support", "--action", "deposit,update,erase,rights", "--all-fields", "--all-issuers")
	call := func(n *Node, method, path, body, want string) (id string) {
		t.Helper()
		var got struct{ ID string }
		a := n.sendWithRetry(f.Client(), token, method, "/v1/subjects/"+path, body)
		if json.Unmarshal(a.body, &got) != nil || !strings.Contains(string(a.body), want) {
			t.Fatalf("%s %s at %s: got %v, want %s", method, path, n.Name, a, want)
		}
		return got.ID
	}
	login := func(n *Node, subject, want string) (id string) {
		t.Helper()
		return call(n, "POST", "by-source", `{"issuer":"https://id.example.org","subject":"`+subject+`","fields":{"display_name":"Ada"}}`, want)
	}
	takeOver := func(subject string) (first, second string) {
		first = login(n1, subject, "version")
		call(n1, "POST", first+"/erasure", "", `"state":"scheduled"`)
		return first, login(n1, subject, "version")
	}
	loser, taker := takeOver("taken")
	returned, replaced := takeOver("returned")
	call(n1, "POST", returned+"/erasure/cancel?take_back=true", "", `"taken_from":["`+replaced+`"]`)
	call(n1, "PATCH", returned+"/flags", `{"hold":true}`, `"hold":true`)
	blocked, answer := login(n1, "unwelcome", "version"), "blocked"
	call(n1, "POST", blocked+"/erasure?block_source=true", "", `"blocked_sources":1`)
	checkBackups := saveWithoutMaxAge(t, f)
	check = func() {
		alsoCheck()
		checkBackups()
		for _, n := range []*Node{n1, n2, n3} {
			login(n, "unwelcome", answer)
			login(n, "taken", taker)
			login(n, "returned", returned)
			call(n, "GET", loser+"/erasure", "", `"state":"scheduled"`)
			call(n, "GET", replaced+"/erasure", "", `"held":true`)
		}
	}
	return check, func() {
		alsoUndo()
		// A cancellation gets 503 until the erasure is converted.
		n1.awaitStatus(token, "POST", "/v1/subjects/"+replaced+"/erasure/cancel", 200)
		call(n1, "PATCH", returned+"/flags", `{"hold":false}`, `"hold":false`)
		call(n1, "GET", replaced+"/flags", "", `"hold":true`)
		call(n1, "POST", loser+"/erasure/cancel", "", `"sources_taken":true`)
		call(n1, "POST", blocked+"/erasure/cancel", "", `"state":"cancelled"`)
		answer = blocked
		login(n1, "unwelcome", blocked)
	}
}

// saveWithoutMaxAge saves a backup into a folder without a maximum age. The returned function checks that every node knows that folder,
// and that the nodes' backups all list the same starts: those of the last call, and later ones.
func saveWithoutMaxAge(t *testing.T, f *Fleet) func() {
	folder := t.TempDir()
	f.Node("n1").Do("operator", "backup", "save", folder)
	startsAt := func(n *Node) directory.Starts {
		path := filepath.Join(t.TempDir(), "directory.tar")
		n.Do("operator", "backup", "save", "--directory-only", path)
		data, err := os.ReadFile(path)
		must(t, err)
		saved, err := backup.Read(bytes.NewReader(data), nil)
		must(t, err)
		return saved.Starts
	}
	starts := startsAt(f.Node("n1"))
	return func() {
		earlier := starts
		starts = startsAt(f.Node("n1"))
		if len(earlier) == 0 || len(starts) <= len(earlier) || !slices.Equal(starts[:len(earlier)], earlier) {
			t.Errorf("the starts %v do not continue %v", starts, earlier)
		}
		for _, name := range []string{"n2", "n3"} {
			if got := startsAt(f.Node(name)); !slices.Equal(got, starts) {
				t.Errorf("the starts at %s: got %v, want %v", name, got, starts)
			}
		}
		for _, name := range []string{"n1", "n2", "n3"} {
			if _, stderr, _ := f.Node(name).As("operator", "backup", "forget", "/unknown"); !strings.Contains(stderr, folder) {
				t.Errorf("%s does not list the folder without a maximum age: %s", name, stderr)
			}
		}
	}
}

const (
	protectedID = "00000000-0000-4000-8000-000000000002"
	// sealedValue has the structure of a value that is sealed for one reader.
	sealedValue = "AQFyZWFkZXItMQBwc2VhbGVkIGJ5IGEgY2xpZW50IGZvciBvbmUgcmVhZGVyLCBhbmQgb3BhcXVlIHRvIGV2ZXJ5IG5vZGUgb2YgdGhlIGNsdXN0ZXIuLi4uLi4uLi4uLi4uLi4uLi4uLi4uLi4uLi4uLi4uLi4uLi4uLg=="
)

// storeProtectedValues declares a slow, a sealed and a unique field, and stores a person with all three. The
// function that it returns checks the values at every node.
func storeProtectedValues(t *testing.T, f *Fleet, token string) func() {
	const path, rules = "/v1/subjects/" + protectedID, `"purposes":["display"],"max_retention":"1y"`
	values := `"passport":"C01X00T47","diagnosis":"` + sealedValue + `","badge":"Größe-7"`
	n1 := f.Node("n1")
	officer := f.Principal(n1, "schema-officer", "--action", "schema-read,schema-write")
	call := func(n *Node, token, method, path, body, want string) {
		t.Helper()
		Await(t, defaultTimeout, func() error {
			if a := n.send(f.Client(), token, method, path, body); a.code/100 != 2 || !strings.Contains(string(a.body), want) {
				return fmt.Errorf("%s %s at %s: %d %s", method, path, n.Name, a.code, a.body)
			}
			return nil
		})
	}
	Await(t, defaultTimeout, func() error {
		schema := string(n1.send(f.Client(), officer, "GET", "/v1/schema", "").body)
		if !strings.Contains(schema, "passport") {
			schema = strings.Replace(schema, `"fields":[`, `"fields":[{"name":"passport","type":"text","protection":"slow",`+rules+
				`},{"name":"diagnosis","type":"sealed",`+rules+`},{"name":"badge","type":"text","unique":true,`+rules+`},`, 1)
		}
		if a := n1.send(f.Client(), officer, "PUT", "/v1/schema", schema); a.code != 200 {
			return fmt.Errorf("declare the fields: %d %s", a.code, a.body)
		}
		return nil
	})
	call(n1, token, "PUT", path, `{"fields":{`+values+`}}`, "version")
	return func() {
		for _, name := range f.Names() {
			call(f.Node(name), token, "GET", path, "", values)
			if a := f.Node(name).sendWithRetry(f.Client(), token, "POST", "/v1/subjects", `{"fields":{"badge":"GRÖSSE-7"}}`); a.code != 409 {
				t.Errorf("a taken value at %s: %d %s", name, a.code, a.body)
			}
		}
	}
}
