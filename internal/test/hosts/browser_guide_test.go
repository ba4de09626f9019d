//go:build linux

package hosts

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"cloakroom/internal/test/ports"
)

const browserShopRows = `
INSERT INTO users (name, email) VALUES
  ('Ada Lovelace', 'ada@people.example'), ('<b>Zoë</b> Müllerbach', NULL), ('Grace Hopper', 'grace@people.example');
INSERT INTO orders (user_id, total) SELECT id, 9.99 FROM users ORDER BY id;`

// quickStartEntries is the number of commands in the first section of browser.md.
const quickStartEntries = 2

func TestClientsBrowserGuideQuickStartWorksAsWritten(t *testing.T) {
	needsClients(t)
	t.Parallel()
	addrs, err := ports.Free(5)
	must(t, err)
	api, listener, server := addrs[0], addrs[3], addrs[4] // up also takes the two ports after the API's
	r := &guideReader{
		folder: filepath.Join(os.Getenv("CLIENTS"), "test/running-hello"),
		env:    []string{"PATH=" + filepath.Dir(program(t, "")) + ":" + os.Getenv("PATH"), "SHOP_ADDR=" + server},
		local: strings.NewReplacer("up ../hello-data", "up hello-data --listen "+api, "../hello-", "hello-",
			"127.0.0.1:8200", api, "127.0.0.1:8443", listener, "127.0.0.1:3000", server),
	}
	t.Cleanup(func() { os.RemoveAll(r.folder) })
	must(t, os.CopyFS(r.folder, os.DirFS("../../../client/js/test/shop")))
	_, commands := r.saveFiles(t, "use/browser.md")
	for _, entry := range commands[:quickStartEntries] {
		command, output, _ := strings.Cut(strings.TrimSpace(entry), "\n")
		start(t, r.command("sh", "-c", "exec "+command)).AwaitLine(t, output, defaultTimeout)
	}
	mustRun(t, r.command("node", "visit-hello.js"))
}

// The test moves a shop as move-in.md says, and then enters browser.md as written. Only addresses and the
// certificate's paths differ. client/js/test/shop has the rest of the shop, and its visitors.
func TestClientsKeepNamesFromAShopsServer(t *testing.T) {
	needsClients(t)
	t.Parallel()
	addrs, err := ports.Free(6)
	must(t, err)
	listeners, proxy, shop, postgres := addrs[:3], addrs[3], addrs[4], addrs[5]
	f := newFleet(t, nil)
	api := f.Node("n1").Place.Address(API)
	r := &guideReader{folder: filepath.Join(os.Getenv("CLIENTS"), "test/running-shop"), env: append(startPostgres(t, postgres),
		"PATH="+filepath.Dir(f.Program)+":"+os.Getenv("PATH"), "CLOAKROOM_ADDR="+api, "SHOP_ADDR="+shop, "PROXY_ADDR="+proxy, "npm_config_offline=true")}
	t.Cleanup(func() { os.RemoveAll(r.folder) })
	must(t, os.CopyFS(r.folder, os.DirFS("../../../client/js/test/shop")))
	r.local = strings.NewReplacer("127.0.0.1:8200", api, "../cloakroom-data/", f.Dir+"/", "listen 443", "listen "+proxy,
		"n1.example.org:8443", listeners[0], "n2.example.org:8443", listeners[1], "n3.example.org:8443", listeners[2],
		"/etc/ssl/names", r.folder, "/etc/ssl/certs/ca-certificates.crt", r.folder+"/fullchain.pem")
	_, move := r.saveFiles(t, "start/move-in.md")
	files, commands := r.saveFiles(t, "use/browser.md")
	r.save(t, "state", "")
	r.save(t, "rows.sql", browserShopRows)
	r.enter(t, "openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=shop -addext subjectAltName=DNS:shop.example,DNS:names.shop.example -keyout privkey.pem -out fullchain.pem")

	for i, name := range []string{"n1", "n2", "n3"} {
		f.Node(name).Configure(strings.Replace(files["node.yaml"], "0.0.0.0:8443", listeners[i], 1))
	}
	n1 := f.Bootstrap("n1", "--schema", filepath.Join(r.folder, "schema.yaml"))
	f.Join(n1, "n2", "n3")
	f.Principal(n1, "app", "--role", "app")
	r.enter(t, "psql -q -v ON_ERROR_STOP=1 -f before.sql -f rows.sql")
	for _, entry := range move[1:] { // the first one starts a single node
		if strings.HasPrefix(entry, "export") || strings.HasPrefix(entry, "psql") || strings.HasPrefix(entry, "cloakroom import") {
			r.enter(t, entry)
		}
	}
	for _, entry := range commands[quickStartEntries:] {
		r.enter(t, entry)
	}
	nginx := r.startNginx(t, files["proxy.conf"])
	start(t, r.command("node", "server.js")).AwaitLine(t, "listening", defaultTimeout)

	// A large form must stay in the proxy's memory. Without a grant, the node then refuses it.
	r.enter(t, "head -c 250000 /dev/zero | curl -s --noproxy '*' --cacert fullchain.pem --connect-to ::"+proxy+
		" -o /dev/null -w '%{http_code}' --data-binary @- https://names.shop.example/v1/resolve\n401")
	f.AwaitSettled(3, defaultTimeout)
	r.env = append(r.env, fmt.Sprint("NODE_PID=", f.Node("n3").Process().PID()))
	mustRun(t, r.command("node", "visit.js"))
	if strings.Contains(nginx.Log(), "temporary file") {
		t.Error("the proxy has written a body to disk")
	}
	r.enter(t, "! pg_dump | grep -e people.example -e Lovelace -e Hedy")
}
