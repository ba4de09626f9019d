//go:build linux

package hosts

import (
	"net"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"cloakroom"
	"cloakroom/client"
	"cloakroom/internal/test/ports"
)

// These patterns match the answers of all four shops.
const (
	shopLoggedIn  = `200 .*action="/edit"`
	shopLoggedOut = `200 .*action="/log-in"`
	shopDeleted   = `200 .*You have deleted your account`
	shopTaken     = `40[09] .*This address has an account`
)

// exampleShop is a copy of a folder of examples, outside the checkout.
type exampleShop struct {
	guideReader
	t               *testing.T
	django          bool
	addr, api, data string
	process         *Process
}

func TestClientsExampleShopsWorkEndToEndAndStoreNoPersonalData(t *testing.T) {
	needsClients(t)
	t.Parallel()
	checkout, err := filepath.Abs("../../..")
	must(t, err)
	for name, ownTests := range map[string][]string{
		"node":   {"node", "--test", "--test-reporter=tap", "shop.test.js"},
		"python": {"python3", "-m", "unittest", "test_shop"},
		"go":     {checkout + "/.ci/gotest", "-count=1", "-vet=off", "."},
		"django": {"./start", "test", "shop"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := copyExample(t, name)
			if _, stderr, code := run(s.command("./start")); code != 1 || !strings.Contains(stderr, "CLOAKROOM_CHECKOUT=") {
				t.Fatalf("without a client: got exit code %d and %q", code, stderr)
			}
			s.start("CLOAKROOM_CHECKOUT=" + checkout)
			s.checkRights()
			s.checkMistakes()
			s.checkAnAccount()
			s.checkTwoTabs()
			s.checkNarrowGrants("display_name", "Nora Berg", "email")
			s.interrupt()
			s.shell(`grep -rlaE 'example\.org|Nora|Quell' "$DATA"/shop.db*; test $? = 1`)
			s.shell(`test -z "$(find . -name app.token -o -name backups -o -name shop.db)"`)

			s.addField()
			runSuite(t, s.command(ownTests[0], ownTests[1:]...))
			s.start()
			nora := s.visitor()
			nora.submit("/log-in", "", "nora@example.org", shopLoggedIn+`.*name="city"`)
			form := nora.form("Nora Berg", "nora@example.org")
			form.Set("city", "Bergen")
			nora.visit("/edit", form, `200 .*name="city" value="Bergen"`)
			s.checkNarrowGrants("city", "Bergen", "display_name,email")
			form = nora.form("Nora Berg", "nora@example.org")
			form.Set("city", "")
			nora.visit("/edit", form, `200 .*name="city" (value=""|[^v])`)
			s.interrupt()
			s.checkACopy()
		})
	}
}

func TestClientsExampleShopsInABrowser(t *testing.T) {
	app := needsClients(t)
	t.Parallel()
	checkout, err := filepath.Abs("../../..")
	must(t, err)
	for _, name := range []string{"node", "python", "go", "django"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			file := filepath.Join(app, "test/browser/example-shop.js")
			cmd := copyExample(t, name).command("node", "--test", "--test-reporter=tap", "--test-timeout=900000", file)
			cmd.Env = append(cmd.Env, "SHOP="+name, "CLOAKROOM_CHECKOUT="+checkout)
			t.Log(runSuite(t, cmd))
		})
	}
}

// copyExample takes the shop from the folder in which .ci/clients/run has installed its dependencies.
func copyExample(t *testing.T, name string) *exampleShop {
	addrs, err := ports.Free(4) // the node takes three
	must(t, err)
	_, nodePort, _ := net.SplitHostPort(addrs[0])
	_, port, _ := net.SplitHostPort(addrs[3])
	work, state, path := filepath.Dir(needsClients(t)), t.TempDir(), os.Getenv("PATH")
	s := &exampleShop{t: t, django: name == "django", api: addrs[0], addr: addrs[3]}
	if s.django {
		admin, err := exec.LookPath("django-admin")
		must(t, err)
		path = filepath.Dir(admin) + ":" + path
		s.env = []string{"PYTHONPATH=" + work + "/django-lts/lib/python3.12/site-packages"} // the version in requirements.txt
	}
	s.folder = t.TempDir()
	s.env = append(s.env, "PATH="+filepath.Dir(program(t, ""))+":"+path, "PORT="+port, "NODE_PORT="+nodePort,
		"XDG_STATE_HOME="+state, "RUNTIME_DIRECTORY="+state, "SHOP_DATA=", "CLOAKROOM_CHECKOUT=", "npm_config_offline=true", "GOWORK=off",
		"CLOAKROOM_ADDR=http://"+s.api, "CLOAKROOM_OPERATOR_ADDR="+addrs[1])
	s.shell("cp -a '" + work + "/examples/" + name + "/.' .")
	return s
}

func (s *exampleShop) shell(script string) {
	s.t.Helper()
	cmd := s.command("bash", "-c", script)
	cmd.Env = append(cmd.Env, "DATA="+s.data, "XDG_CONFIG_HOME="+s.data)
	mustRun(s.t, cmd)
}

func (s *exampleShop) start(env ...string) {
	cmd := s.command("./start")
	cmd.Env, cmd.SysProcAttr, cmd.WaitDelay = append(cmd.Env, env...), &syscall.SysProcAttr{Setpgid: true}, defaultTimeout
	p := start(s.t, cmd)
	s.t.Cleanup(func() {
		p.Stop(defaultTimeout) // SIGKILL would leave the shop and the node running
		if s.t.Failed() {
			s.t.Log(p.Log())
		}
	})
	p.AwaitLine(s.t, "The shop is at http://"+s.addr, 10*time.Minute) // without a cache, Go compiles SQLite
	s.process, s.data = p, regexp.MustCompile(`the database are in (.*)`).FindStringSubmatch(p.Log())[1]
}

// interrupt signals the whole process group, as Ctrl-C does.
func (s *exampleShop) interrupt() {
	must(s.t, syscall.Kill(-s.process.PID(), syscall.SIGINT))
	if code := s.process.AwaitEnd(s.t, defaultTimeout); code != 0 {
		s.t.Errorf("got exit code %d after Ctrl-C", code)
	}
	for _, addr := range []string{s.addr, s.api} {
		if conn, err := net.Dial("tcp", addr); err == nil {
			conn.Close()
			s.t.Errorf("%s still listens after Ctrl-C", addr)
		}
	}
	if found := regexp.MustCompile(`(?i)example\.org|\bberg\b|Traceback|not claimed|--max-age`).FindString(s.process.Log()); found != "" {
		s.t.Errorf("the log has %q", found)
	}
}

func (s *exampleShop) pseudonym(email string) string {
	c, err := client.New(client.Config{Addr: s.api, TokenFile: s.data + "/cloakroom-data/app.token", Purpose: "newsletter"})
	must(s.t, err)
	defer c.Close()
	id, found, err := c.FindOne(s.t.Context(), client.Search{Field: "email", Equals: email, Level: cloakroom.Linearizable})
	if !found {
		s.t.Fatalf("find %s: %v", email, err)
	}
	return id.String()
}

// as runs a command of cloakroom with a token in the node's folder.
func (s *exampleShop) as(principal, args string) {
	s.t.Helper()
	s.shell(`cd "$DATA/cloakroom-data" && cloakroom ` + args + " --token-file " + principal + ".token")
}

// checkRights signs up the three customers of safeShop. Nora objects, Ivo is restricted, and Mia's erasure is scheduled.
func (s *exampleShop) checkRights() {
	signUp := func(name, email string) (*shopVisitor, string) {
		v := s.visitor()
		v.submit("/sign-up", name, email, shopLoggedIn)
		return v, s.pseudonym(email)
	}
	nora, objected := signUp("Nora Berg", "nora@example.org")
	ivo, restricted := signUp("Ivo Quell", "ivo@example.org")
	mia, leaving := signUp("Mia Roth", "mia@example.org")
	oldForms := map[*shopVisitor]url.Values{ivo: ivo.form("", ""), mia: mia.form("Mia", "mia@example.org")}
	s.as("access", "principals create privacy --role privacy --out privacy.token")
	s.as("privacy", "object --purpose newsletter "+objected)
	s.as("privacy", "restrict --all "+restricted)
	s.as("app", "erase --schedule --yes "+leaving)
	s.as("app", `deposit <<<'{"display_name":"Grace Hopper"}'`) // she has no row

	nora.submit("/log-out", "", "", shopLoggedOut)
	nora.submit("/log-in", "", "Nora@example.org", `200 .*value="Nora Berg".*value="nora@example.org"`)
	nora.sees("", "Customer "+leaving[:4], "Customer "+restricted[:4], "Nora Berg")
	nora.sees("berg", "Nora Berg")
	for _, text := range []string{"quell", "roth", "hopper"} {
		nora.sees(text)
	}
	for _, text := range []string{"b", "--", strings.Repeat("a", 1100)} {
		nora.search(text, `400 .*<form method="post" action="/search">(<input[^>]*>)?<p role="alert">Please (type more letters|check the form)\.<`)
	}
	for _, email := range []string{"ivo@example.org", "mia@example.org"} {
		s.visitor().submit("/log-in", "", email, "401")
	}
	for _, email := range []string{"nora@example.org", "ivo@example.org"} {
		s.visitor().submit("/sign-up", "Somebody", email, shopTaken)
	}
	nora.submit("/edit", "Nora Berg", "ivo@example.org", shopTaken)
	mia.visit("/edit", oldForms[mia], "409 .*cannot be changed")
	for v, form := range oldForms { // their sessions are older than the restriction and the erasure
		v.visit("/", nil, shopLoggedOut)
		v.visit("/delete", form, shopDeleted)
	}
	s.as("privacy", "erase --yes "+leaving) // the next start must not report her as lost
}

func (s *exampleShop) checkMistakes() {
	guest := s.visitor()
	for _, email := range []string{"nobody@example.org", "no address", ""} {
		guest.submit("/log-in", "", email, "401")
	}
	form := guest.form("Bo", "nora@example.org")
	form.Set("password", "wrong")
	guest.visit("/log-in", form, `401 .*action="/log-in".*Wrong address or password.*value="nora@example.org"`)
	guest.fetchSite = "cross-site"
	guest.visit("/log-in", url.Values{"email": {"nora@example.org"}, "password": {"correct horse"}}, "403")
	guest.fetchSite = ""
	guest.visit("/nothing", nil, "404 .*style.css.*no such page")
	guest.visit("/edit", form, "401")
	guest.visit("/delete", form, "401")
	for _, input := range []string{"display_name", "email", "password"} {
		form := guest.form("Bo", "bo@example.org")
		form.Del(input)
		guest.visit("/sign-up", form, "400")
	}
}

// checkAnAccount follows a customer from a sign-up with a typo and a double click to a cancelled erasure.
func (s *exampleShop) checkAnAccount() {
	const name, email = `"><b>Zoë`, "zoe@example.org"
	zoe := s.visitor()
	form := zoe.form(name, "zoe")
	zoe.visit("/sign-up", form, `400 .*action="/sign-up".*(Please check “E-mail address”|Enter a valid).*`+form.Get("key")+`.*value="zoe".*action="/log-in"`)
	form.Set("email", email)
	want := shopLoggedIn
	if s.django {
		want += "|403|" + shopTaken // its form has no key, so it refuses the second click
	}
	var clicks sync.WaitGroup
	for range 2 {
		clicks.Go(func() { zoe.visit("/sign-up", form, want) })
	}
	clicks.Wait()
	zoe.sees("zo", name)
	if page := zoe.visit("/", nil, shopLoggedIn); strings.Contains(page, "<b>") || strings.Contains(page, `value="">`) {
		s.t.Errorf("the name is not escaped:\n%s", page)
	}
	other := s.visitor()
	wrong := other.form(name, email)
	wrong.Set("key", form.Get("key"))
	wrong.Set("password", "another")
	other.visit("/sign-up", wrong, "401|"+shopTaken)
	zoe.submit("/edit", "Zoë King", email, "200 .*<li>Zoë King")

	id := s.pseudonym(email)
	zoe.submit("/delete", "", "", shopDeleted)
	zoe.submit("/log-in", "", email, "401")
	if !s.django {
		zoe.visit("/sign-up", form, "409") // the old form does not bring the account back
	}
	s.as("privacy", "erase --cancel "+id)
	zoe.visit("/", nil, shopLoggedOut)
	other.visit("/log-in", wrong, "401")
	zoe.submit("/log-in", "", email, shopLoggedIn)
	zoe.sees("king", "Zoë King")
}

// checkTwoTabs sends a form that was loaded before another edit.
func (s *exampleShop) checkTwoTabs() {
	zoe := s.visitor()
	zoe.submit("/log-in", "", "zoe@example.org", shopLoggedIn+`.*<details ?>.*Do you want.*action="/delete".*</details>`)
	first, second := zoe.form("Zoë Lund", "zoe@example.org"), zoe.form("Zoë King", "zoe")
	for range 2 { // a double click is no conflict
		zoe.visit("/edit", first, shopLoggedIn)
	}
	const conflict = `409 .*Nothing was saved.*value="Zoë Lund".*value="zoe@example.org"`
	zoe.visit("/edit", second, conflict+`|400 .*name="version" value="`+regexp.QuoteMeta(second.Get("version"))) // a typo must not renew the version
	second.Set("email", "king@example.org")
	zoe.visit("/edit", second, conflict)
}

// checkNarrowGrants lets Nora edit her account while one of her values is withheld, and then while all are masked.
func (s *exampleShop) checkNarrowGrants(field, value, others string) {
	nora := s.visitor()
	nora.submit("/log-in", "", "nora@example.org", shopLoggedIn)
	s.as("access", "principals update app --field "+others)
	form := nora.form("Nora Berg", "berg@example.org")
	form.Del(field)
	if page := nora.visit("/edit", form, `200 .*value="berg@example.org"`); strings.Contains(page, `name="`+field) {
		s.t.Errorf("the form shows %s, which is withheld:\n%s", field, page)
	}
	form = nora.form("Nora Berg", "nora@example.org")
	form.Set(field, "") // as from a form that a node of 0.7.0 has filled
	nora.visit("/edit", form, shopLoggedIn)

	form = nora.form("N***", "nora@example.org")
	s.as("access", "principals update app --all-fields --form masked")
	nora.visit("/", nil, `503 .*Please try again in a minute.*Your details cannot be shown`)
	nora.visit("/edit", form, `503 .*Nothing was saved`)
	s.as("access", "principals update app --form plain")
	nora.visit("/", nil, `200 .*name="`+field+`" value="`+value+`".*<li>Nora Berg`)
}

// checkACopy follows the README to a copy of the database, and logs in as an invented person.
func (s *exampleShop) checkACopy() {
	s.shell(`PEOPLE_FROM=/dev/null ./with-node true 2>&1 | grep 'has a real node'`)
	readme := readText(s.t, filepath.Join(s.folder, "README.md"))
	_, section, _ := strings.Cut(readme, "## Work on a copy")
	blocks, folder := fenced.FindAllStringSubmatch(section, 2), s.t.TempDir()
	s.shell("set -e\n" + strings.NewReplacer("$(mktemp -d)", folder, "./start\n", "").Replace(blocks[0][2]+"\n"))
	s.start("SHOP_DATA="+folder, "PEOPLE_FROM="+folder+"/people.txt")
	stdout, stderr, _ := run(s.command("bash", "-c", "cd "+folder+"\n"+blocks[1][2]))
	email := regexp.MustCompile(`[\w.+-]+@[\w.-]+`).FindString(stdout)
	if email == "" {
		s.t.Fatalf("got no address: %s%s", stdout, stderr)
	}
	developer := s.visitor()
	form := developer.form("", email)
	developer.visit("/log-in", form, "401") // the real password
	form.Set("password", "secret")
	developer.visit("/log-in", form, shopLoggedIn)
	developer.submit("/edit", "Tess Ting", email, "200 .*<li>Tess Ting")
	s.interrupt()
}

// addField applies the diffs of the shop's README. The first line of each names its file.
func (s *exampleShop) addField() {
	read := func(name string) string {
		return readText(s.t, filepath.Join(s.folder, name))
	}
	for _, block := range fenced.FindAllStringSubmatch(read("README.md"), -1) {
		if block[1] != "diff" {
			continue
		}
		head, diff, _ := strings.Cut(block[2], "\n")
		name := strings.TrimLeft(head, "#/ ")
		before := regexp.MustCompile(`(?m)^(\+.*\n|.)`).ReplaceAllString(diff, "")
		after := regexp.MustCompile(`(?m)^(-.*\n|.)`).ReplaceAllString(diff, "")
		s.save(s.t, name, strings.Replace(read(name), before, after, 1))
	}
	if s.django {
		s.shell("./start makemigrations")
	}
}
