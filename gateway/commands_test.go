package gateway_test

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

	"cloakroom/internal/test/upuser"
	"cloakroom/internal/ui/cli"
)

func (g *gatewayRig) edit(old, new string) {
	g.Helper()
	text := g.readFile("gateway.yaml") + "\n"
	g.contains("the file", text, old)
	upuser.WriteText(g.T, g.Home, "gateway.yaml", strings.Replace(text, old, new, 1))
}

func TestGatewayInitLimitsNewPrincipalsAndAddsNoBudgetToStoredOnes(t *testing.T) {
	t.Parallel()
	g := newGatewayRig(t)
	g.equal("a warning of unsafe tokens", strings.Contains(g.as("operator", "health --json"), "unsafe-tokens"), false)
	for _, name := range []string{"gateway-sign-in", "gateway-session"} {
		g.contains(name, regexp.MustCompile("(?m)^"+name+" .*").FindString(g.as("access", "principals list")), "change 100000/1h")
	}
	g.as("access", "principals budget gateway-sign-in --change-budget none")
	g.as("access", "gateway init --config gateway.yaml")
	g.contains("the advice", g.as("access", "principals list 2>&1"), "principals update gateway-sign-in --change-budget 100000/1h`")
}

func TestGatewayInitIsIdempotentAndSyncsPrincipalsWithTheConfig(t *testing.T) {
	t.Parallel()
	g := newGatewayRig(t)
	const command, ready = "gateway init --config gateway.yaml", "The cluster is ready for the gateway."
	refused := func(code int, want string) {
		t.Helper()
		g.Refused(g.Background("sh", "-c", g.Exports+"cloakroom "+command+" --token-file 'my shop/access.token'"), code, want)
	}
	ada, sam := g.visitor("Ada").signIn(), g.visitor("Sam", "support").signIn()
	g.equal("a second run changes nothing", strings.HasPrefix(g.as("access", command), ready), true)
	g.equal("the right to change the schema", regexp.MustCompile(`(?m)^(setup|gateway)\S* +live.*schema-write`).MatchString(g.as("access", "principals list")), false)
	schema := g.Shell("cloakroom schema show --json")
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
	again := g.as("access", command+" 2>&1")
	g.contains("the rule again", again, "gateway-staff.support.2: created")
	g.contains("its default budget", again, "total_budget [500000/1h]")
	g.equal("the old token", g.readFile("gateway-data/staff.support.token") == token, false)

	token = g.readFile("gateway-data/session.token")
	g.as("access", "principals suspend gateway-session")
	refused(cli.ExitNotNow, "principals resume gateway-session")
	g.as("access", "principals revoke gateway-session")
	g.as("access", command)
	g.equal("the stolen token", g.readFile("gateway-data/session.token") == token, false)
	upuser.Until(t, "the gateway has the new tokens", func() bool { return strings.Contains(sam.sees(ada.id, "email"), "@") })

	g.edit(g.provider.URL, g.provider.URL+"/")
	g.contains("another issuer", g.as("access", command+" 2>&1"), "everybody from there becomes a new person")

	must(t, os.Remove(filepath.Join(g.Home, "gateway-data/codes.token")))
	refused(cli.ExitFailed, "does not hold its token")
	g.edit("fields: [display_name], budget", "fields: [nickname], budget")
	refused(cli.ExitUsage, "line 12: readers[1].fields: the schema has no field nickname")
}

func TestGatewayRunServesTLSAndMetricsAndRefusesABadSetup(t *testing.T) {
	t.Parallel()
	g := newGatewayRig(t)
	cert, listen, metrics := testCertificate(), freePort(t), freePort(t)
	key, err := x509.MarshalPKCS8PrivateKey(cert.PrivateKey)
	must(t, err)
	upuser.WriteText(t, g.Home, "c.pem", string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert.Certificate[0]})))
	upuser.WriteText(t, g.Home, "k.pem", string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key})))
	g.edit("self_erasure", fmt.Sprintf("listen: %s\nmetrics_listen: %s\ntls: { cert: c.pem, key: k.pem }\nself_erasure", listen, metrics))
	start := func() *upuser.Program { return g.Background("cloakroom", "gateway", "run", "--config", "gateway.yaml") }
	p := start()
	g.Await(p, "ready "+gatewayURL)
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

	g.Refused(start(), cli.ExitFailed, "address already in use")
	p.End(syscall.SIGTERM)
	g.equal("the exit code", p.ProcessState.ExitCode(), 0)
	g.edit("readers:\n", "readers:\n  - { who: { provider: staff }, fields: [email] }\n")
	g.Refused(start(), cli.ExitUsage, "`cloakroom gateway init` makes the keys and the tokens")
	g.edit("admit: { claim: groups, values: [employees] }", "")
	g.Refused(start(), cli.ExitUsage, "line 8: providers[0].admit: say who may sign in")
}

func TestGatewayInitAsksForApprovals(t *testing.T) {
	t.Parallel()
	g := &gatewayRig{User: newUser(t)}
	upuser.WriteText(t, g.Home, "n1.yaml", fmt.Sprintf("node: { name: n1, data: data }\napi: { listen: %s }\noperator: { listen: %s }\ncluster: { listen: %s, shards: 1 }\nmemory: { lock: off }\n",
		g.Addrs[0], g.Addrs[1], g.Addrs[2]))
	upuser.WriteText(t, g.Home, "staff.secret", providerSecret)
	upuser.WriteText(t, g.Home, "gateway.yaml", fmt.Sprintf(gatewayFile, g.Addrs[0], "https://login.example.org"))
	g.Shell("cloakroom node init --config n1.yaml --print-secrets --out 'my shop'")
	g.Await(g.Background("cloakroom", "node", "run", "--config", "n1.yaml"), "ready ")
	g.Exports = fmt.Sprintf("export CLOAKROOM_ADDR=%s CLOAKROOM_OPERATOR_ADDR=%s\n", g.Addrs[0], g.Addrs[1])
	// asks runs init, and runs the commands that it prints in a shell, as the principal other.
	asks := func(other string) {
		t.Helper()
		g.equal("the exit code", g.Shell("cloakroom gateway init --config gateway.yaml --token-file 'my shop/access-1.token' > out || echo $?"), cli.ExitNotNow)
		g.Shell(`sed -n '/^\(#\|cloakroom \)/,$p' out > commands; CLOAKROOM_TOKEN_FILE='my shop/` + other + `.token' sh commands > answer 2>&1 || grep -q approve answer`)
		g.equal("text that is no command", strings.Contains(g.readFile("answer"), "not found"), false)
		for _, command := range regexp.MustCompile(`approvals approve sha256:\w+`).FindAllString(g.readFile("answer")+g.readFile("out"), -1) {
			g.as("access-2", command)
		}
	}
	asks("auditor") // the schema, which needs an approval itself
	asks("auditor")
	asks("access-2") // the principals
	g.as("access-1", "gateway init --config gateway.yaml")
	g.edit("5/24h", "6/24h")
	asks("access-2")
	g.contains("a wider rule", g.as("access-1", "gateway init --config gateway.yaml"), "6/24h (was 5/24h)")
}
