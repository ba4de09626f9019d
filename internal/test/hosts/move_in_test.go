//go:build linux

package hosts

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"cloakroom/internal/test/ports"
	"cloakroom/internal/test/server"
)

// shopRows fills the tables of the guide with 20,000 customers, as databases really have them.
const shopRows = `
INSERT INTO users (name, email, password_hash, newsletter, created)
  SELECT 'Kundin Nr' || n, 'kundin' || n || '@shop.example', 'hash', n <= 20, now() - n * interval '30 minutes' FROM generate_series(1, 19996) n;
INSERT INTO users (name, email) VALUES ('Zoë "Z" Müllerbach, Jr.', 'Zoe@shop.example'), ('émile Mullerbach', NULL), (NULL, 'x@shop.example'), ('=1+1', '');
INSERT INTO orders (user_id, total) SELECT id, 9.99 FROM users ORDER BY id;`

// shopUse calls the functions of the guide as the shop's routes would.
const shopUse = `
import assert from "node:assert/strict";
import { execSync } from "node:child_process";
import { cloakroom } from "./connect.js";
import { sendNewsletter } from "./newsletter.js";
import * as shop from "./people.js";

const zoe = await shop.userByEmail(cloakroom, "zoe@shop.example"), staff = cloakroom.as("staff-7");
const names = (orders) => orders.map((order) => order.name);
assert.equal(zoe.id, "19997");
assert.equal(await shop.userByEmail(cloakroom, "nobody@shop.example"), undefined);
const signUp = (email, passwordHash = "h", key = crypto.randomUUID()) => shop.signUp(cloakroom, { name: null, email, passwordHash, key });
const provisional = async (email) => (await cloakroom.deposit({ email }, { provisional: true })).id;
const claimAgain = () => execSync("node claim.js", { encoding: "utf8" });
await assert.rejects(signUp("ZOE@shop.example"), { code: "value-taken" });
await assert.rejects(signUp("new@shop.example", "\0"), { code: "22021" }); // PostgreSQL refuses the row
assert.equal((await signUp("new@shop.example")).id, (await shop.userByEmail(cloakroom, "new@shop.example")).id);
await assert.rejects(provisional("new@shop.example"), { code: "value-taken" });
const clicks = await Promise.all([1, 2].map(() => signUp("twice@shop.example", "h", "the key of one form")));
assert.equal(clicks[0].id, clicks[1].id);

// Two sign-ups die between their commit and their claim. Another loses its address before its commit.
const [second, third, fourth] = await Promise.all([2, 3, 4].map((n) => provisional(n + "@shop.example")));
await shop.db.query("INSERT INTO users (pseudonym, password_hash) SELECT unnest($1::uuid[]), 'h'", [[second, third]]);
await Promise.all([provisional("3@shop.example"), signUp("4@shop.example")]);
await assert.rejects(shop.addUser(cloakroom, fourth, "h"), { code: "value-taken" });
assert.equal((await shop.db.query("SELECT FROM users WHERE pseudonym = $1", [fourth])).rowCount, 0);
assert.deepEqual(claimAgain().match(/valueTaken|missing|[\w-]{36}/g), ["valueTaken", third, "missing"]);
await assert.rejects(provisional("2@shop.example"), { code: "value-taken" });

await assert.rejects(cloakroom.update(zoe.pseudonym, { email: "x@shop.example" }), { code: "value-taken" });
await assert.rejects(cloakroom.update(zoe.pseudonym, { email: "no address" }), { code: "schema" });
assert.deepEqual(names((await shop.ordersByName(staff, "mullerb")).orders), ["émile Mullerbach", 'Zoë "Z" Müllerbach, Jr.']);
assert.deepEqual(await shop.ordersByName(staff, "nobody"), { orders: [], more: false });
assert.ok((await shop.ordersByName(staff, "kundin")).more);
await shop.deleteAccount(staff, zoe);
await shop.deleteAccount(cloakroom, await shop.userByEmail(cloakroom, "kundin2@shop.example"));
assert.match(names(await shop.newestOrders(staff)).slice(0, 5).join("|"), /^=1\+1\|Customer ....\|émile Mullerbach\|Customer ....\|Kundin Nr19996$/);
await shop.db.query("UPDATE users SET newsletter = true WHERE id = $1", [zoe.id]); // the relay refuses her
assert.deepEqual(await sendNewsletter("News", "We have moved."), []);
const { messages } = await (await fetch(process.env.MAILPIT + "/api/v1/messages")).json();
const subscribers = Array.from({ length: 20 }, (_, i) => i + 1).filter((n) => n !== 2);
assert.deepEqual(messages.map((mail) => mail.To[0].Address + " " + mail.Snippet).sort(),
  subscribers.map((n) => "kundin" + n + "@shop.example Dear Kundin Nr" + n + ", We have moved.").sort());
assert.ok(await shop.userByEmail(cloakroom, "kundin3@shop.example"));
console.log(zoe.pseudonym);`

// newsletterAgain prints how many subscribers are left for later.
const newsletterAgain = `node --input-type=module -e 'import { sendNewsletter } from "./newsletter.js";
  console.log((await sendNewsletter("News", "Again.")).length)'`

// The logins of the shop before and after its switch.
const (
	oldLogin = `psql -Atc "SELECT id FROM users WHERE email = 'kundin7@shop.example'"` + "\n7"
	newLogin = `node --input-type=module -e 'import { cloakroom } from "./connect.js"; import { userByEmail } from "./people.js";
  console.log((await userByEmail(cloakroom, "kundin7@shop.example")).id)'` + "\n7"
)

// The guide is entered as written. Only the ports differ, and the mail server is a Mailpit without TLS.
func TestClientsGuideToMigratingAnExistingShopWorksAsWritten(t *testing.T) {
	needsClients(t)
	t.Parallel()
	addrs, err := ports.Free(8)
	must(t, err)
	gateway, relay, upstream, mailbox := addrs[4], addrs[5], addrs[6], addrs[7]
	cloakroom := program(t, "")
	outside := filepath.Join(os.Getenv("CLIENTS"), "../move-in") // the node's folders are beside the shop
	r := &guideReader{folder: filepath.Join(outside, "shop"), env: append(startPostgres(t, addrs[3]),
		"PATH="+filepath.Dir(cloakroom)+":"+os.Getenv("PATH"), "CLOAKROOM_ADDR="+addrs[0], "CLOAKROOM_OPERATOR_ADDR="+addrs[1], "npm_config_offline=true",
		"MAILPIT=http://"+mailbox)}
	must(t, os.MkdirAll(r.folder, 0o700))
	t.Cleanup(func() { os.RemoveAll(outside) })
	_, relayPort, _ := net.SplitHostPort(relay)
	r.local = strings.NewReplacer("127.0.0.1:8200", addrs[0], "127.0.0.1:8300", gateway, "2525", relayPort, "smtp.example.org:587", upstream+", tls: off")
	mailpit := start(t, r.command("mailpit", "--smtp", upstream, "--listen", mailbox, "--database", "mailpit.db", "--disable-version-check",
		"--smtp-auth-accept-any", "--smtp-auth-allow-insecure"))
	mailpit.AwaitLine(t, "accessible via", defaultTimeout)
	_, entries := r.saveFiles(t, "start/move-in.md")
	for name, text := range map[string]string{"state": "", "package.json": `{"type":"module"}`, "rows.sql": shopRows, "use.js": shopUse, "smtp.password": "password"} {
		r.save(t, name, text)
	}
	r.enter(t, "psql -q -v ON_ERROR_STOP=1 -f before.sql -f rows.sql")
	login := oldLogin
	for _, entry := range entries {
		command, output := splitEntry(entry)
		switch {
		case strings.HasPrefix(command, "cloakroom up"):
			start(t, r.command("bash", "-c", "exec "+command+" --listen "+addrs[0])).AwaitLine(t, "ready http", defaultTimeout)
		case strings.HasPrefix(command, "cloakroom gateway run"):
			start(t, r.command("bash", "-c", "exec "+command)).AwaitLine(t, "ready smtp", defaultTimeout)
		default:
			r.await(t, command, regexp.MustCompile("^"+output+"$"))
		}
		if strings.HasPrefix(command, "npm install") { // both versions run during the deployment
			r.enter(t, oldLogin)
			login = newLogin
		}
		r.enter(t, login)
	}
	zoe := mustRun(t, r.command("node", "use.js"))
	must(t, mailpit.Stop(defaultTimeout))
	r.enter(t, newsletterAgain+"\n19")
	r.enter(t, "cloakroom audit query --token-file ../cloakroom-data/auditor.token --actor staff-7 --subject "+strings.TrimSpace(zoe)+" | grep -c staff-7\n3")
	r.enter(t, `psql -qc CHECKPOINT && ! grep -rl shop.example $(psql -Atc "SELECT current_setting('data_directory') || '/' || pg_relation_filepath('users')") ../cloakroom-data`)
	r.enter(t, "! pg_dump | grep -i -e shop.example -e llerbach")
}

// startPostgres starts an empty PostgreSQL, and returns the environment that reaches it.
func startPostgres(t *testing.T, addr string) []string {
	found, _ := filepath.Glob("/usr/lib/postgresql/*/bin/initdb") // Debian keeps it off the PATH
	if initdb, err := exec.LookPath("initdb"); err == nil {
		found = append(found, initdb)
	}
	if found == nil {
		t.Fatal("this test needs PostgreSQL's initdb")
	}
	dir, err := os.MkdirTemp("", "postgres")
	must(t, err)
	t.Cleanup(func() { os.RemoveAll(dir) })
	command := func(name string, args ...string) *exec.Cmd {
		cmd := exec.Command(filepath.Join(filepath.Dir(found[len(found)-1]), name), append(args, "-D", dir)...)
		if cmd.Dir = dir; os.Getuid() == 0 { // PostgreSQL refuses to run as root
			const nobody = 65534
			must(t, os.Chown(dir, nobody, nobody))
			cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: nobody, Gid: nobody}}
		}
		return cmd
	}
	initdb := command("initdb", "-U", "shop", "--auth=trust", "--no-sync", "--encoding=UTF8", "--locale=C")
	env, err := server.UserNameEnv(t.TempDir())
	must(t, err)
	initdb.Env = append(os.Environ(), env...)
	mustRun(t, initdb)
	host, port, _ := net.SplitHostPort(addr)
	postgres := start(t, command("postgres", "-h", host, "-p", port, "-k", "", "--fsync=off"))
	t.Cleanup(func() { _ = postgres.Stop(defaultTimeout) }) // a kill would leave its shared memory behind
	postgres.AwaitLine(t, "ready to accept connections", defaultTimeout)
	return strings.Fields(fmt.Sprintf("PGHOST=%s PGPORT=%s PGUSER=shop PGDATABASE=postgres PGCLIENTENCODING=UTF8", host, port))
}
