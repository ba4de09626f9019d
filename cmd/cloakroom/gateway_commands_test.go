package main

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"cloakroom/cmd/cloakroom/internal/exit"
)

func (g *gatewayRig) edit(old, new string) {
	g.Helper()
	text := g.readFile("gateway.yaml") + "\n"
	g.contains("the file", text, old)
	writeText(g.T, g.home, "gateway.yaml", strings.Replace(text, old, new, 1))
}

func TestGatewayInit(t *testing.T) {
	t.Parallel()
	g := newGatewayRig(t)
	const command, ready = "gateway init --config gateway.yaml", "The cluster is ready for the gateway."
	refused := func(code int, want string) {
		t.Helper()
		g.refused(g.background("sh", "-c", g.exports+"cloakroom "+command+" --token-file 'my shop/access.token'"), code, want)
	}
	ada, sam := g.visitor("Ada").signIn(), g.visitor("Sam", "support").signIn()
	g.equal("a second run changes nothing", strings.HasPrefix(g.as("access", command), ready), true)
	g.equal("the right to change the schema", regexp.MustCompile(`(?m)^(setup|gateway)\S* +live.*schema-write`).MatchString(g.as("access", "principals list")), false)
	schema := g.shell("cloakroom schema show --json")
	for _, kept := range []string{`"unique":true`, `"name":"sign_in","type":"text","purposes":["sign-in"],"max_retention":"26280h`} {
		g.contains("the schema", strings.Join(strings.Fields(schema), ""), kept)
	}

	g.edit("budget: 5/24h", "budget: none")
	g.as("access", command)
	g.equal("a new budget, without a restart", ada.resolve("display_name", invented(9)...).json["over_budget"], nil)
	const rule = "  - { who: { provider: staff, group: support }, fields: [display_name, email], purpose: support, budget: 8/24h }\n"
	token := g.readFile("gateway-data/staff.support.token")
	g.edit(rule, "")
	g.contains("a removed rule", g.as("access", command), "gateway-staff.support: revoked")
	g.equal("its readers", sam.sees(ada.id, "display_name email"), "Ada Quillfeather, unavailable")
	g.edit("readers:\n", "readers:\n"+rule)
	g.contains("the rule again", g.as("access", command), "gateway-staff.support.2: created")
	g.equal("the old token", g.readFile("gateway-data/staff.support.token") == token, false)

	token = g.readFile("gateway-data/session.token")
	g.as("access", "principals suspend gateway-session")
	refused(exit.NotNow, "principals resume gateway-session")
	g.as("access", "principals revoke gateway-session")
	g.as("access", command)
	g.equal("the stolen token", g.readFile("gateway-data/session.token") == token, false)
	until(t, "the gateway has the new tokens", func() bool { return strings.Contains(sam.sees(ada.id, "email"), "@") })

	must(t, os.Remove(filepath.Join(g.home, "gateway-data/codes.token")))
	refused(exit.Failed, "does not hold its token")
	g.edit("fields: [display_name], budget", "fields: [nickname], budget")
	refused(exit.Usage, "the schema has no field nickname")
}

func TestGatewayRun(t *testing.T) {
	t.Parallel()
	g := newGatewayRig(t)
	cert, listen, metrics := testCertificate(t), freePort(t), freePort(t)
	key, err := x509.MarshalPKCS8PrivateKey(cert.PrivateKey)
	must(t, err)
	writeText(t, g.home, "c.pem", string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert.Certificate[0]})))
	writeText(t, g.home, "k.pem", string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key})))
	g.edit("self_erasure", fmt.Sprintf("listen: %s\nmetrics_listen: %s\ntls: { cert: c.pem, key: k.pem }\nself_erasure", listen, metrics))
	start := func() *upProcess { return g.background("cloakroom", "gateway", "run", "--config", "gateway.yaml") }
	p := start()
	g.await(p, "ready "+gatewayURL)
	must(t, p.Process.Signal(syscall.SIGHUP))

	roots := x509.NewCertPool()
	roots.AddCert(cert.Leaf)
	caller := http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}}}
	for address, want := range map[string]int{"https://" + listen + "/readyz": 200, "https://" + listen + "/cloakroom.js": 200, "https://" + listen + "/metrics": 404, "http://" + metrics + "/metrics": 200} {
		answer, err := caller.Get(address)
		must(t, err)
		answer.Body.Close()
		g.equal(address, answer.StatusCode, want)
	}
	limits, err := os.ReadFile(fmt.Sprintf("/proc/%d/limits", p.Process.Pid))
	must(t, err)
	g.equal("no core dumps", regexp.MustCompile(`core file size +0 +0 `).Match(limits), true)
	memory, err := os.Stat(fmt.Sprintf("/proc/%d/mem", p.Process.Pid))
	must(t, err)
	g.equal("who owns its memory", memory.Sys().(*syscall.Stat_t).Uid, 0)

	g.refused(start(), exit.Failed, "address already in use")
	p.end(syscall.SIGTERM)
	g.equal("the exit code", p.ProcessState.ExitCode(), 0)
	g.edit("readers:\n", "readers:\n  - { who: { provider: staff }, fields: [email] }\n")
	g.refused(start(), exit.Usage, "`cloakroom gateway init` makes the keys and the tokens")
	g.edit("admit: { claim: groups, values: [employees] }", "")
	g.refused(start(), exit.Usage, "line 8: providers[0].admit: say who may sign in")
}
