//go:build linux

package prometheus_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"cloakroom/internal/test/hosts"
)

const patience = 2 * time.Minute

// watched is three nodes, with Prometheus and HAProxy set up as the project recommends.
type watched struct {
	t                   *testing.T
	fleet               *hosts.Fleet
	token               string
	prometheus, haproxy string // addresses
}

// byName returns an address of a node under a DNS name.
func byName(n *hosts.Node, role hosts.Role) string {
	return strings.Replace(n.Place.Address(role), "127.0.0.1", "localhost", 1)
}

// packaged unpacks the program that make dist built.
func packaged(t *testing.T) (program string) {
	debs, err := filepath.Glob(filepath.Join(os.Getenv("DIST"), "cloakroom_*_"+runtime.GOARCH+".deb"))
	if len(debs) == 0 {
		t.Fatalf("DIST holds no package (%v)", err)
	}
	dir := t.TempDir()
	must(t, exec.Command("dpkg-deb", "--extract", debs[0], dir).Run())
	return filepath.Join(dir, "usr/bin/cloakroom")
}

func watch(t *testing.T) *watched {
	f := hosts.NewFleet(t, packaged(t), nil)
	f.Shards, f.Memory = 2, "limit: 64MiB, lock: off"
	here := []string{"/etc/prometheus", f.Dir, "/etc/haproxy", f.Dir, "15s", "1s"}
	for _, name := range []string{"n1", "n2", "n3"} {
		n, host := f.Node(name), name+".example.org"
		named := strings.NewReplacer("api: {", "api: { tls: internal,", "cluster: {", fmt.Sprintf("cluster: { advertise: %q,", byName(n, hosts.Cluster)))
		write(t, f.Dir, name+".yaml", named.Replace(read(t, n.Config())))
		here = append(here, host+":8201", byName(n, hosts.Operator), host+":8200", n.Place.Address(hosts.API), host, "localhost")
	}
	n1 := f.Bootstrap("n1")
	token := n1.Do("access", "principals", "create", "prometheus", "--action", "metrics")
	write(t, f.Dir, "cloakroom.token", token)
	write(t, f.Dir, "cloakroom-ca.pem", n1.Do("operator", "nodes", "ca"))
	write(t, f.Dir, rulesFile, read(t, rulesFile))

	w := &watched{t, f, strings.TrimSpace(token), hosts.Loopback(t).Address(hosts.API), hosts.Loopback(t).Address(hosts.API)}
	adapt := strings.NewReplacer(here...).Replace
	w.start("prometheus", "--web.listen-address", w.prometheus, "--storage.tsdb.path", filepath.Join(f.Dir, "tsdb"),
		"--config.file", write(t, f.Dir, "prometheus.yml", adapt(read(t, "prometheus.yml"))))
	backend := regexp.MustCompile("backend cloakroom\n[^`]*").FindString(read(t, "../../docs/operate/monitoring.md"))
	w.start("haproxy", "-db", "-n", "64", "-f",
		write(t, f.Dir, "haproxy.cfg", adapt(backend)+"frontend stats\n mode http\n stats uri /\n bind "+w.haproxy+"\n"))
	f.Join(n1, "n2", "n3")
	f.AwaitSettled(3, patience)
	return w
}

// start runs a server until the test ends.
func (w *watched) start(program string, args ...string) {
	var log bytes.Buffer
	cmd := exec.CommandContext(w.t.Context(), program, args...)
	cmd.Stderr = &log
	must(w.t, cmd.Start())
	w.t.Cleanup(func() {
		if err := cmd.Wait(); w.t.Failed() {
			w.t.Logf("%s: %v\n%s", program, err, &log)
		}
	})
}

func (w *watched) get(address string) ([]byte, error) {
	req, err := http.NewRequest("GET", address, nil)
	must(w.t, err)
	req.Header.Set("Authorization", "Bearer "+w.token)
	req.Close = true
	resp, err := w.fleet.Client().Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if resp.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("%s: %s: %s", address, resp.Status, body)
	}
	return body, err
}

// awaitData waits until an expression returns a series.
func (w *watched) awaitData(expr string) {
	w.t.Helper()
	hosts.Await(w.t, patience, func() error {
		var answer struct{ Data struct{ Result []any } }
		body, err := w.get("http://" + w.prometheus + "/api/v1/query?query=" + url.QueryEscape(expr))
		if err == nil && (json.Unmarshal(body, &answer) != nil || len(answer.Data.Result) == 0) {
			return fmt.Errorf("no data for %s", expr)
		}
		return err
	})
}

// await waits until HAProxy uses that many nodes, and these are the only alerts about the
// cluster's state. Pending alerts count.
func (w *watched) await(serving int, alerts ...string) {
	w.t.Helper()
	for _, name := range []string{"NodeDown", "NoNodeReady", "NoMajority", "ToleratesNoLoss", "Sealed", "WaitsForAdmission", "DataLost"} {
		expr := `ALERTS{alertname="Cloakroom` + name + `"}`
		if !slices.Contains(alerts, name) {
			expr = "absent(" + expr + ")"
		}
		w.awaitData(expr)
	}
	up := regexp.MustCompile(`(?m)^cloakroom,n\d,.*,UP,.*L7OK`)
	hosts.Await(w.t, patience, func() error {
		stats, err := w.get("http://" + w.haproxy + "/;csv")
		if err == nil && len(up.FindAll(stats, -1)) != serving {
			return fmt.Errorf("want %d nodes up in HAProxy:\n%s", serving, stats)
		}
		return err
	})
}

// lint has promtool check the pages at both ports.
func (w *watched) lint(n *hosts.Node) {
	w.t.Helper()
	for _, port := range []hosts.Role{hosts.API, hosts.Operator} {
		page, err := w.get("https://" + n.Place.Address(port) + "/metrics")
		must(w.t, err)
		if said := promtool(w.t, string(page), "check", "metrics"); said != "" {
			w.t.Error(said)
		}
	}
}

func TestAlertsFireAndHAProxyDropsNodesDuringAnOutage(t *testing.T) {
	needsPrograms(t)
	w := watch(t)
	n1 := w.fleet.Node("n1")
	_, err := w.get("https://" + n1.Place.Address(hosts.API) + "/v1/keys") // for the panels of requests
	must(t, err)
	n1.Do("access", "principals", "create", "app", "--action", "resolve,update", "--field", "display_name") // and of budgets
	w.awaitData("sum(cloakroom_ready) == 3")
	w.await(3)
	w.lint(n1)
	for _, r := range rules(t) { // increase() needs a series before the first event
		for _, name := range regexp.MustCompile(`cloakroom_\w+(\{\w+="[^"]*"\})?`).FindAllString(r.Expr, -1) {
			if !strings.HasPrefix(name, "cloakroom_gateway_") { // TestPackaged has a gateway, and waits for these
				w.awaitData(name)
			}
		}
	}

	w.fleet.Node("n3").Process().Kill()
	w.await(2, "NodeDown", "ToleratesNoLoss")
	for _, q := range dashboardQueries(t) {
		w.awaitData(q.expr)
	}

	w.fleet.Node("n2").Process().Kill()
	w.await(0, "NodeDown", "NoMajority", "NoNodeReady")
	w.lint(n1)

	n1.Process().Kill()
	for _, name := range []string{"n1", "n2", "n3"} {
		w.fleet.Node(name).Start("")
	}
	w.awaitData("sum(cloakroom_sealed) == 3")
	w.await(0, "Sealed", "NoNodeReady")
	w.lint(n1)
}
