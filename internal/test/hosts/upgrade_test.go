//go:build linux

package hosts

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"cloakroom/cluster/directory"
	"cloakroom/internal/backup"
	"cloakroom/internal/sysapi"
	"cloakroom/internal/test/ports"
)

// A cluster of each release is upgraded as docs/operate/upgrade.md says: node by node under load, then
// its level is raised, and its logs move to disk. Old and new nodes serve together, and the upgrade
// can be rolled back until the level is raised. No subject is lost, even by a power cut afterwards.
func TestIntegrationUpgradeFromTheFirstRelease(t *testing.T) {
	integration(t)
	t.Parallel()
	needsLock(t) // the first release locks at init, whatever its file says
	upgrade(t, buildRelease(t, firstRelease), 0)
}

func TestIntegrationUpgradeFromTheSecondRelease(t *testing.T) {
	integration(t)
	t.Parallel()
	upgrade(t, buildRelease(t, secondRelease), 1)
}

func TestIntegrationUpgradeFromTheThirdRelease(t *testing.T) {
	integration(t)
	t.Parallel()
	upgrade(t, buildRelease(t, thirdRelease), 2)
}

func TestIntegrationUpgradeFromTheFourthRelease(t *testing.T) {
	integration(t)
	t.Parallel()
	upgrade(t, buildRelease(t, fourthRelease), 3)
}

func TestIntegrationUpgradeFromTheFifthRelease(t *testing.T) {
	integration(t)
	t.Parallel()
	upgrade(t, buildRelease(t, fifthRelease), 4)
}

func TestIntegrationUpgradeFromTheSixthRelease(t *testing.T) {
	integration(t)
	t.Parallel()
	upgrade(t, buildRelease(t, sixthRelease), 5)
}

func TestIntegrationUpgradeFromTheSeventhRelease(t *testing.T) {
	integration(t)
	t.Parallel()
	upgrade(t, buildRelease(t, seventhRelease), 6)
}

func TestIntegrationUpgradeFromTheEighthRelease(t *testing.T) {
	integration(t)
	t.Parallel()
	upgrade(t, buildRelease(t, eighthRelease), 6)
}

func TestIntegrationUpgradeFromTheNinthRelease(t *testing.T) {
	integration(t)
	t.Parallel()
	upgrade(t, buildRelease(t, ninthRelease), 7)
}

func TestIntegrationUpgradeFromTheTenthRelease(t *testing.T) {
	integration(t)
	t.Parallel()
	upgrade(t, buildRelease(t, tenthRelease), 8)
}

func TestIntegrationUpgradeFromTheEleventhRelease(t *testing.T) {
	integration(t)
	t.Parallel()
	upgrade(t, buildRelease(t, eleventhRelease), 9)
}

// upgrade begins with the program old, whose highest level is from.
func upgrade(t *testing.T, old string, from int) {
	today, level := program(t, ""), fmt.Sprint(directory.Level)
	f := newFleet(t, nil)
	f.Program = old
	if from == 0 {
		f.Mode = "none"
	}
	var browsers []string
	if from >= 2 {
		browsers = listenForBrowsers(t, f, "n1", "n2", "n3")
	}
	withoutSecretPages(t)
	n1 := f.BootstrapThree()
	worker := f.Principal(n1, "worker", workerGrant...)
	check, revert, restore := storeAtLevel(t, f, worker, browsers, from)
	load := f.StartLoad(worker, 4, 40*time.Millisecond, f.Serving)
	load.awaitRequests(t, 30)
	replace := func(name, by string) { replaceProgram(t, f.Node(name), by, today) }
	replace("n2", today)
	n2 := f.Node("n2")
	if from == 0 { // only the first release cannot report on its health
		n1.followStanding("ask an upgraded node for a full answer", func(string) { n2.wantNoFinding("older-node") })
	}
	if from < directory.Level {
		if _, stderr, code := n2.As("operator", "settings", "set", "level", level); code == 0 || !strings.Contains(stderr, "update it first") {
			t.Errorf("the level was raised beside old nodes: %d %s", code, stderr)
		}
	}
	reportsOfOlderNodes(t, n2, from)
	if from == 8 {
		refuseWorkloads(t, n1, n2)
	}
	if from < 2 {
		consoleWithOlderNodes(t, f)
	}
	if from == 1 {
		auditWithOlderNodes(t, f, worker)
	}
	if from == 4 {
		f.Program = today
		revertWithOlderNodes(t, f, worker)
		f.Program = old
	}
	check()
	replace("n2", old) // roll back
	for _, name := range []string{"n1", "n2", "n3"} {
		replace(name, today)
	}
	f.Program = today
	n1.Do("operator", "settings", "set", "level", level)
	n1.Do("operator", "settings", "set", "recovery.mode", "continuous")
	Await(t, time.Minute, func() error {
		if shown := n1.Do("operator", "settings", "show"); !strings.Contains(shown, "there is no way back from logs on disk") {
			return fmt.Errorf("not all logs are on the disks:\n%s", shown)
		}
		return nil
	})
	f.AwaitSettled(3, time.Minute)
	tally := load.Stop()
	if from < 2 {
		check = storeProtectedValues(t, f, worker)
	}
	if from == 8 {
		check = bindWorker(t, f, check)
	}
	f.powerCut(t)
	check()
	report(t, "wrong", append(tally.Wrong, load.Verify()...))
	revert()
	if from < directory.Level {
		refuseOlderProgram(t, f, old)
	} else { // no level was raised, so the old program must read all that the current one has written
		replace("n3", old)
		check()
	}
	restore()
}

// storeAtLevel uses the features of each level up to from. It returns the steps that show later that they still work.
func storeAtLevel(t *testing.T, f *Fleet, worker string, browsers []string, from int) (check, revert, restore func()) {
	check, revert, restore = func() {}, func() {}, func() {}
	if from >= 2 {
		check, restore = storeAtLevel2(t, f, worker, browsers)
	}
	if from >= 3 {
		check = storeAtLevel3(t, f, worker, check)
	}
	if from >= 4 {
		check, revert = storeAtLevel4(t, f, worker, check)
	}
	if from >= 5 {
		check, revert = storeAtLevel5(t, f, check, revert)
	}
	if from >= 9 {
		check = bindWorker(t, f, check)
	}
	return check, revert, restore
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

// reportsOfOlderNodes checks that an upgraded node builds an older node's report from the calls that the older node supports.
func reportsOfOlderNodes(t *testing.T, upgraded *Node, from int) {
	var status struct{ Nodes []sysapi.NodeStatus }
	if err := json.Unmarshal([]byte(upgraded.Do("operator", "status", "--json")), &status); err != nil || len(status.Nodes) != 3 {
		t.Fatalf("the nodes: %+v, %v", status.Nodes, err)
	}
	for _, n := range status.Nodes {
		if n.Name != upgraded.Name && (n.Version == "" || int(n.Level) != from || from >= 2 && n.MemoryUsed == 0) {
			t.Errorf("the report of %s: %+v", n.Name, n.Condition)
		}
	}
}

// refuseOlderProgram checks that a node's folder no longer opens with the program old.
func refuseOlderProgram(t *testing.T, f *Fleet, old string) {
	n3, today := f.Node("n3"), f.Program
	n3.Process().Kill()
	f.Program = old
	p := n3.Start("")
	if code := p.AwaitEnd(t, defaultTimeout); code == 0 || !strings.Contains(p.Log(), fmt.Sprintf("format %d is not known to this version", directory.Level+1)) {
		t.Errorf("the old program opened the folder: %d %s", code, p.Log())
	}
	f.Program = today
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

// storeAtLevel2 stores protected and unique values, mints a browser grant and takes a backup. check uses the values,
// that grant and new ones at every node, and the relay. restore reads the values from the backup.
func storeAtLevel2(t *testing.T, f *Fleet, token string, browsers []string) (check, restore func()) {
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
		n := f.Node("restored")
		restored := f.Do("backup", "restore", "old.tar", "--config", n.Config(), "--cluster", cluster)
		own := regexp.MustCompile(`Its fingerprint is (\S+)\.`).FindStringSubmatch(restored)[1]
		n.Start("").AwaitLine(t, "stage=sealed", defaultTimeout)
		f.Do("recover", "--accept-unknown-erasures", "--share-file", f.token("share"), "--addr", n.Place.Address(Operator), "--fingerprint", own)
		n.Process().AwaitLine(t, readyLine, defaultTimeout)
		checkValues()
		for _, name := range []string{"n1", "n2", "n3"} {
			f.Node(name).Process().Kill()
		}
		checkRelay()
	}
}

// storeAtLevel3 stores a provisional person, and begins a sorted list. The returned function calls the argument also, and then
// continues that list and claims the person at every node.
func storeAtLevel3(t *testing.T, f *Fleet, token string, also func()) func() {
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

// storeAtLevel4 saves a backup into a reported folder, and lets a principal spend its budgets on one scheduled erasure and one change.
// check calls also, and then looks for that state at every node. revert undoes the change, with that backup and the old program's list.
func storeAtLevel4(t *testing.T, f *Fleet, token string, also func()) (check, revert func()) {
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

// storeAtLevel5 lets second people take over logins, blocks a login with a scheduled erasure, and saves a backup into a folder without
// a maximum age. check calls alsoCheck, and looks for that state at every node. Each time, n2 takes back a login that the old program
// has recorded as taken, and n3 one that n2 has recorded. undo calls alsoUndo, and lifts the block.
func storeAtLevel5(t *testing.T, f *Fleet, alsoCheck, alsoUndo func()) (check, undo func()) {
	n1, n2, n3 := f.Node("n1"), f.Node("n2"), f.Node("n3") // n2 is upgraded first, and n3 is the last to run the old program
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
	type takeover struct{ subject, first, second string }
	takeOver := func(n *Node, subject string) takeover {
		first := login(n, subject, "version")
		call(n, "POST", first+"/erasure", "", `"state":"scheduled"`)
		return takeover{subject, first, login(n, subject, "version")}
	}
	waiting := []takeover{takeOver(n1, "a"), takeOver(n1, "b"), takeOver(n1, "c")} // one for each check
	var returned []takeover
	takeBack := func(n *Node, taken takeover) {
		call(n, "POST", taken.first+"/erasure/cancel?take_back=true", "", `"taken_from":["`+taken.second+`"]`)
		returned = append(returned, taken)
	}
	blocked, answer := login(n1, "unwelcome", "version"), "blocked"
	call(n1, "POST", blocked+"/erasure?block_source=true", "", `"blocked_sources":1`)
	checkBackups := saveAtLevel5(t, f)
	check = func() {
		alsoCheck()
		checkBackups()
		takeBack(n2, waiting[0])
		later := takeOver(n2, waiting[0].subject+"-later")
		// Up to 0.7.0, a node takes back only what its view already has. A change of flags returns once the view is current.
		call(n3, "PATCH", later.first+"/flags", `{"objections":{"display":true}}`, "display")
		call(n3, "PATCH", later.first+"/flags", `{"objections":{"display":false}}`, "{")
		takeBack(n3, later)
		waiting = waiting[1:]
		for _, n := range []*Node{n1, n2, n3} {
			login(n, "unwelcome", answer)
			for _, taken := range waiting {
				login(n, taken.subject, taken.second)
			}
			for _, taken := range returned {
				login(n, taken.subject, taken.first)
				call(n, "GET", taken.second+"/erasure", "", `"replaced":true`)
			}
		}
	}
	return check, func() {
		alsoUndo()
		call(n1, "POST", blocked+"/erasure/cancel", "", `"state":"cancelled"`)
		answer = blocked
		login(n1, "unwelcome", blocked)
	}
}

// saveAtLevel5 saves a backup into a folder without a maximum age. The returned function checks that every node knows that folder,
// and that the nodes' backups all list the same starts: those of the last call, and later ones.
func saveAtLevel5(t *testing.T, f *Fleet) func() {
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

// revertWithOlderNodes tries a revert from two backups at n1, which takes only one, and at n2, which gets no times from the others.
func revertWithOlderNodes(t *testing.T, f *Fleet, token string) {
	n1, folder, list := f.Node("n1"), t.TempDir(), filepath.Join(f.Dir, "damage.csv")
	script := f.Principal(n1, "script", "--like", "worker")
	write := func(at, token string, person int, name string) {
		path := fmt.Sprintf("/v1/subjects/00000000-0000-4000-8000-5%011d", person)
		if a := f.Node(at).sendWithRetry(f.Client(), token, "PUT", path, `{"fields":{"display_name":"`+name+`"}}`); a.code/100 != 2 {
			t.Fatal(a)
		}
	}
	for person := range 3 {
		write("n2", token, person, "Ada")
		if person < 2 {
			n1.Do("operator", "backup", "save", folder)
		}
		write("n1", script, person, "undefined")
	}
	write("n1", token, 0, "edited")
	must(t, os.WriteFile(list, []byte(n1.Do("auditor", "audit", "query", "--principal", "script", "--changes", "--from", "1h")), 0o600))
	for name, want := range map[string]string{
		"n1": `(?s)takes only one backup.* 0 reverted.* 1 changed-since.* 2 not-in-backup`,
		"n2": `(?s)from 2 backups.* 1 reverted.* 1 changed-since.* 1 not-in-backup`,
	} {
		if _, stderr, code := f.Node(name).As("operator", "backup", "revert", folder, "--list", list, "--dry-run"); code != 0 || !regexp.MustCompile(want).MatchString(stderr) {
			t.Errorf("a revert at %s: exit code %d\n%s", name, code, stderr)
		}
		if _, stderr, code := f.Node(name).As("operator", "backup", "revert", folder, "--list", list, "--take-back"); code == 0 || !strings.Contains(stderr, "--take-back") {
			t.Errorf("--take-back at %s: exit code %d\n%s", name, code, stderr)
		}
	}
}

// auditWithOlderNodes changes and reads a person at n2, the only node that knows actors.
func auditWithOlderNodes(t *testing.T, f *Fleet, token string) {
	const id = "00000000-0000-4000-8000-000000000001"
	n1, n2 := f.Node("n1"), f.Node("n2")
	for _, call := range [][2]string{{"PUT", `{"fields":{"display_name":"Ada"}}`}, {"GET", ""}} {
		Await(t, defaultTimeout, func() error {
			if a := n2.send(f.Client(), token, call[0], "/v1/subjects/"+id, call[1], "Cloakroom-Actor", "staff-7"); a.code/100 != 2 {
				return fmt.Errorf("%s: %d %s", call[0], a.code, a.body)
			}
			return nil
		})
	}
	if out, _, _ := n1.As("auditor", "audit", "query", "--subject", id); !strings.Contains(out, " read ") || strings.Contains(out, "deposit") {
		t.Errorf("an older node misses the read, or lists the change as one:\n%s", out)
	}
	out, stderr, code := n2.As("auditor", "audit", "query", "--subject", id, "--actor", "staff-7")
	if !strings.Contains(out, "deposit") || code != 1 || !strings.Contains(stderr, "n1: the node runs an older program") {
		t.Errorf("by actor: %d\n%s%s", code, out, stderr)
	}
	if out, stderr, code := n1.As("auditor", "audit", "query", "--subject", id, "--actor", "other"); code == 0 {
		t.Errorf("an older node has ignored the actor:\n%s%s", out, stderr)
	}
	if _, stderr, code := n1.As("auditor", "audit", "query", "--principal", "worker", "--from", "1h", "--to", "now", "--address", "127.0.0.9"); code != 1 ||
		!strings.Contains(stderr, "cannot select an address") {
		t.Errorf("by address at an older node: %d\n%s", code, stderr)
	}
}

// consoleWithOlderNodes asks for the console's first view at an older node, and at n2, which is upgraded.
func consoleWithOlderNodes(t *testing.T, f *Fleet) {
	for name, want := range map[string]string{"n1": "the node is older than the console", "n2": `"name":"n3"`} {
		args := append([]string{"ui"}, f.Node(name).At("operator")...)
		ui := start(t, prepare(f.console.Command(t.Context(), f.Program, args...), f.Dir))
		ui.AwaitLine(t, "Open that address", defaultTimeout)
		origin, code, _ := strings.Cut(strings.Fields(ui.Log()[strings.Index(ui.Log(), "http://"):])[0], "/#code=")
		post := func(path, secret string) string {
			return string(send(f.Client(), "", name, "POST", origin+path, "{}", "Origin", origin, "Cloakroom-Console", secret).body)
		}
		secret := strings.Trim(post("/sign-in", code), "\"\n")
		Await(t, defaultTimeout, func() error {
			if shown := post("/calls/snapshot", secret); !strings.Contains(shown, want) {
				return fmt.Errorf("the console at %s lacks %s: %s", name, want, shown)
			}
			return nil
		})
		ui.Kill()
	}
}

// withoutSecretPages gives the processes that this test starts a kernel without
// memfd_secret. Newer kernels count such pages for all processes of a user together, and
// the first release dies of SIGBUS if other tests hold them.
func withoutSecretPages(t *testing.T) {
	t.Helper()
	runtime.LockOSThread() // never unlocked: the filter belongs to this thread, which ends with the test
	filter := []unix.SockFilter{
		{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS}, // the number of the call
		{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, K: unix.SYS_MEMFD_SECRET, Jf: 1},
		{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_ERRNO | uint32(unix.ENOSYS)},
		{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_ALLOW},
	}
	must(t, unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0))
	program := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	if _, _, errno := unix.Syscall(unix.SYS_PRCTL, unix.PR_SET_SECCOMP, unix.SECCOMP_MODE_FILTER, uintptr(unsafe.Pointer(&program))); errno != 0 {
		t.Log("no filter for system calls:", errno)
	}
}

const protectedID = "00000000-0000-4000-8000-000000000002"

// storeProtectedValues declares a slow, a sealed and a unique field, and stores a person with all three. The
// function that it returns checks the values at every node.
func storeProtectedValues(t *testing.T, f *Fleet, token string) func() {
	const path, rules = "/v1/subjects/" + protectedID, `"purposes":["display"],"max_retention":"1y"`
	values := `"passport":"C01X00T47","diagnosis":"` + strings.Repeat("AQID", 22) + `","badge":"Größe-7"`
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
