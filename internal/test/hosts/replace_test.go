//go:build linux

package hosts

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
)

const (
	clusterName = "cloakroom.pods.test"
	// Each caller has so many clients. That none of them prefers the fourth node has a chance of 1 in 100,000.
	clientsPerCaller = 40
)

// replacement is a cluster that its callers know only by clusterName.
type replacement struct {
	*Fleet
	t       *testing.T
	network *Network
	dns     *dnsServer
}

// The script of docs/operate/replace.md runs while the three clients and the gateway read and write.
// DNS is less exact than the page asks: a record comes before its node starts, and goes after it has ended.
func TestReplacingEveryMachineFailsNoClientCall(t *testing.T) {
	r := newReplacement(t)
	callers, consoleNode := r.startCallers(), r.startConsole()
	page, err := os.ReadFile("../../../docs/operate/replace.md")
	must(t, err)
	documented := string(regexp.MustCompile("(?s)```sh\n(.*?)```").FindSubmatch(page)[1])
	script := r.start(r.shell(`start_machine() { echo "start $1"; read -r _; }
		add_record() { echo "add $1"; read -r _; }
		delete_record() { :; }
		destroy_machine() { echo "destroy $1"; read -r _; }
		` + documented + `
		start_machine() { :; }; add_record() { :; }; destroy_machine() { :; } # a second run finds all done
		` + documented))
	step := func(line string, do func()) {
		script.AwaitLine(t, line, 2*defaultTimeout)
		do()
		fmt.Fprintln(script.input)
	}
	for i := 1; i <= 3; i++ {
		old, added := r.Node(fmt.Sprint("n", i)), r.Node(fmt.Sprint("n", i+3))
		step("start "+added.Name, func() {
			r.publish(i, i+3)
			added.Start(filepath.Join(r.Dir, added.Name+".token"))
		})
		step("add "+added.Name, func() {
			if i == 1 { // no node has left yet, so no failure has moved a client
				r.awaitCallers(added)
			}
		})
		step("destroy "+old.Name, func() {
			old.Process().AwaitEnd(t, defaultTimeout)
			r.publish(i+1, i+3)
		})
	}
	if script.AwaitEnd(t, defaultTimeout) != 0 {
		t.Fatal(script.Log())
	}
	for _, old := range []string{"n1", "n2", "n3"} { // the idle clients know only these addresses
		r.network.Cut("console", old)
	}
	for _, caller := range callers {
		caller.input.Close()
	}
	for name, caller := range callers {
		code, failed := caller.AwaitEnd(t, defaultTimeout), strings.Count(caller.Log(), "failed:")
		t.Logf("%s: %d of %s failed", name, failed, regexp.MustCompile(`\d+ calls`).FindString(caller.Log()))
		if code != 0 || failed > 0 {
			t.Errorf("%s ended with %d:\n%s", name, code, caller.Log())
		}
	}
	r.checkCommands()
	asked := r.Node(consoleNode("n1", "n2", "n3"))
	asked.Process().Kill()
	for _, other := range r.Names() { // so that it gets no keys
		r.network.Cut(asked.Name, other)
	}
	asked.Start("").AwaitLine(t, "stage=sealed", defaultTimeout)
	consoleNode(asked.Name)
}

func newReplacement(t *testing.T) *replacement {
	network := NewNetwork(t)
	for _, name := range []string{"node", "python3"} {
		if _, err := exec.LookPath(name); err != nil {
			t.Skip(err)
		}
	}
	f := newFleet(t, network)
	f.Shards = 2
	r := &replacement{f, t, network, newDNSServer(t, network, f)}
	for i := 1; i <= 6; i++ {
		f.Node(fmt.Sprint("n", i)).editConfig("tls: internal", "tls: internal, names: "+clusterName)
	}
	f.Join(f.Bootstrap("n1"), "n2", "n3")
	r.publish(1, 3)
	r.run("cloakroom status --fingerprint " + f.Fingerprint + "; cloakroom nodes ca > ca.pem; cloakroom health --wait --nodes 3")
	return r
}

// publish gives the name the addresses of the nodes with these numbers.
func (r *replacement) publish(first, last int) {
	var ips []string
	for i := first; i <= last; i++ {
		ips = append(ips, r.network.Host(fmt.Sprint("n", i)).IP)
	}
	r.dns.set("cloakroom", ips...)
}

// shell prepares a script of the operator, who has never called a node by its own address.
func (r *replacement) shell(script string, args ...string) *exec.Cmd {
	cmd := prepare(r.console.Command(r.t.Context(), "sh", append([]string{"-ec", script}, args...)...), r.Dir)
	cmd.Env = append(cmd.Env, "PATH="+filepath.Dir(r.Program)+":"+os.Getenv("PATH"), "XDG_CONFIG_HOME="+filepath.Join(r.Dir, "by-name"), "NO_PROXY=*",
		"CLOAKROOM_ADDR="+clusterName+":8200", "CLOAKROOM_OPERATOR_ADDR="+clusterName+":8201", "CLOAKROOM_TOKEN_FILE=operator.token")
	return cmd
}

func (r *replacement) run(script string) string {
	r.t.Helper()
	out, err := r.shell(script).CombinedOutput()
	if err != nil {
		r.t.Fatalf("%s: %v\n%s", script, err, out)
	}
	return string(out)
}

// piped is a process and its standard input.
type piped struct {
	*Process
	input io.WriteCloser
}

func (r *replacement) start(cmd *exec.Cmd) piped {
	input, err := cmd.StdinPipe()
	must(r.t, err)
	return piped{start(r.t, cmd), input}
}

// startCallers starts programs that call until their input ends, and waits until each of their clients has a node.
func (r *replacement) startCallers() map[string]piped {
	r.run("printf %s '" + followingGateway + "' > gateway.yaml; umask 077; echo provider-secret > staff.secret; cloakroom gateway init --config gateway.yaml --token-file access.token")
	r.start(r.shell("exec cloakroom gateway run --config gateway.yaml"))
	clients, _ := filepath.Abs("../../../client")
	self, _ := os.Executable()
	callers := map[string]piped{}
	for name, program := range map[string]string{
		"app-go":     `HOSTS_CALLER=go exec "$0"`,
		"app-node":   `exec node "$1/js/test/follow.mjs"`,
		"app-python": `PYTHONPATH="$1/python/src" exec python3 -uB "$1/python/tests/follow.py"`,
	} {
		r.Principal(r.Node("n1"), name, clientGrant...)
		callers[name] = r.start(r.shell(fmt.Sprintf("%s https://%s:8200 ca.pem %s.token %d", program, clusterName, name, clientsPerCaller), self, clients))
	}
	callers["gateway"] = r.start(r.shell(`HOSTS_CALLER=gateway exec "$0"`, self))
	for _, caller := range callers {
		caller.AwaitLine(r.t, "running", defaultTimeout)
	}
	return callers
}

// startConsole starts the console, and returns a function that waits until it asks a node other than those named.
func (r *replacement) startConsole() func(not ...string) string {
	p := r.start(r.shell("exec cloakroom ui"))
	p.AwaitLine(r.t, "#code=", defaultTimeout)
	link := regexp.MustCompile(`(http://\S+)/#code=(\w+)`).FindStringSubmatch(p.Log())
	post := func(path, secret string, into any) {
		req, _ := http.NewRequest(http.MethodPost, link[1]+path, strings.NewReader("{}"))
		req.Header = http.Header{"Origin": {link[1]}, "Cloakroom-Console": {secret}}
		resp, err := r.operators.Do(req)
		if err == nil {
			defer resp.Body.Close()
			err = json.NewDecoder(resp.Body).Decode(into)
		}
		must(r.t, err)
	}
	var secret string
	post("/sign-in", link[2], &secret)
	awaitNode := func(not ...string) (node string) {
		Await(r.t, defaultTimeout/2, func() error {
			var got struct{ Report struct{ Node string } }
			post("/calls/snapshot", secret, &got)
			node = got.Report.Node
			if node == "" || slices.Contains(not, node) {
				return fmt.Errorf("the console asks %q", node)
			}
			return nil
		})
		return node
	}
	awaitNode()
	return awaitNode
}

// awaitCallers waits until the node's audit log has a call of each of the three clients.
func (r *replacement) awaitCallers(n *Node) {
	took := Await(r.t, defaultTimeout, func() error {
		log, _ := os.ReadFile(filepath.Join(n.Data(), "audit.log"))
		for _, name := range []string{"app-go", "app-node", "app-python"} {
			if !strings.Contains(string(log), `"`+name+`"`) {
				return fmt.Errorf("%s has not called %s", name, n.Name)
			}
		}
		return nil
	})
	r.t.Logf("all three clients had called %s %v after the cluster was well", n.Name, took.Round(time.Second/10))
}

// checkCommands runs commands at the name, whose pinned node is gone, and which still has the address of a vanished machine.
func (r *replacement) checkCommands() {
	r.publish(3, 6)
	r.write("share", r.Shares[0])
	n6 := regexp.MustCompile(`(?m)^n6 .*(sha256:\S+)`).FindStringSubmatch(r.run("cloakroom nodes list"))[1]
	check := func(script, want string) {
		if got := r.run(script); !strings.Contains(got, want) {
			r.t.Errorf("%s: got %q, want %q", script, got, want)
		}
	}
	check(`export CLOAKROOM_TOKEN_FILE=app-go.token; cloakroom resolve --field display_name $(echo '{"display_name":"Ada"}' | cloakroom deposit)`, "Ada")
	r.publish(4, 6)
	check("! cloakroom unseal --share-file share.token", "Give a node's own address")
	check("cloakroom unseal --share-file share.token --fingerprint "+n6, "This node has its keys")
	check("cloakroom health --node --fingerprint "+n6, "n6 is well")
	check("cloakroom health --cacert ca.pem", "the cluster is well")
}
