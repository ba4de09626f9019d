//go:build linux

package hosts

import (
	"encoding/json"
	"fmt"
	"net"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"

	"cloakroom/internal/sysapi"
)

const (
	withZones   = "PodTopologyLabelsAdmission=true"
	helmUpgrade = "helm upgrade cloakroom cloakroom_VERSION_helm.tgz -n cloakroom --reset-then-reuse-values "
)

// install follows the page up to the first name, and starts the traffic.
func (k *kubeCluster) install(flags string) {
	k.follow("Prepare")
	k.follow("Start the pods", "--set", flags+" --set")
	k.follow("Found the cluster")
	k.follow("Join the other pods")
	k.serveFirstNames()
}

func (k *kubeCluster) serveFirstNames() {
	if !strings.Contains(k.follow("Deposit and resolve", "--token-file trial.token", "--token-file trial.token"+k.apiFlags), "Ada Lovelace") {
		k.t.Fatal("the resolve does not show the person")
	}
	k.enter("by operator 0 health --wait --nodes 3")
	k.deposit()
	k.startTraffic()
}

// grow adds the node with which the cluster has that many.
func (k *kubeCluster) grow(nodes int) string {
	return k.follow("Add a node", "=4", fmt.Sprint("=", nodes), "nodes 4", fmt.Sprint("nodes ", nodes), "cloakroom-3", fmt.Sprint("cloakroom-", nodes-1))
}

// wantZonesApart wants no zone to have half of the voters of a group.
func (k *kubeCluster) wantZonesApart() {
	k.t.Helper()
	var list struct{ Nodes []sysapi.Node }
	must(k.t, json.Unmarshal([]byte(k.enter("by operator 0 nodes list --json 2>/dev/null")), &list))
	var status sysapi.Status[struct{}]
	must(k.t, json.Unmarshal([]byte(k.enter("by operator 0 status --json 2>/dev/null")), &status))
	zones := map[string]string{}
	for _, n := range list.Nodes {
		zones[n.Name] = n.Zone
	}
	groups := []sysapi.GroupStatus{status.Directory}
	for _, shard := range status.Shards {
		groups = append(groups, shard.GroupStatus)
	}
	for _, g := range groups {
		voters := 0
		most := 0
		inZone := map[string]int{}
		for _, m := range g.Members {
			if m.State == "voter" {
				voters++
				inZone[zones[m.Node]]++
				most = max(most, inZone[zones[m.Node]])
			}
		}
		if 2*most >= voters {
			k.t.Errorf("a group would stop with one zone: %v", inZone)
		}
	}
}

// wantQuietLogs wants no crash, and none of the false alarms that a pod can meet.
func (k *kubeCluster) wantQuietLogs() {
	k.t.Helper()
	logs := k.enter("in_namespace logs -l app.kubernetes.io/name=cloakroom --tail=-1")
	for _, line := range regexp.MustCompile(`.*(firewall|cloakroom recover|check the configuration|too wide|Lovelace).*`).FindAllString(logs, -1) {
		k.t.Errorf("a pod has logged %s", line)
	}
	k.expect("in_namespace get pods -o jsonpath={..restartCount}", `^[0 ]+$`)
}

// This is the short form, which CI runs whenever deploy has changed.
func TestKubernetesFollowsItsPage(t *testing.T) {
	k := startKubernetes(t, 4, withZones)
	k.install("")
	if out := k.grow(4); strings.Contains(out, "zone") {
		t.Errorf("a warning about zones: %s", out)
	}
	k.wantZonesApart()
	k.enter("in_namespace wait --for=condition=Ready --timeout=2m pod/cloakroom-3")
	k.expect(helmUpgrade+"--set replicas=3", "would stop cloakroom-3")
	// The Service must have dropped the pod by the time that its port closes.
	k.follow("Remove a node", "--timeout=2m", "--timeout=0s", "helm upgrade", "await_command eval 'in_namespace logs cloakroom-3 | grep lowering' && helm upgrade")
	k.expect("admit custodian-1 cloakroom-1", "has the keys already")
	k.expect("admit cloakroom-1 cloakroom-2", "no init/cloakroom-1.token.age")
	k.expect("found", "may hold the only shares")
	// The command must find its pod again.
	const restart = "cloakroom() { in_namespace delete pod cloakroom-2 && command cloakroom \"$@\"; }; "
	k.enter(restart + "ck 2 health --node --wait")
	k.await("in_namespace wait --for=condition=Ready pod/cloakroom-2")
	k.enter("by operator 2 health")
	k.wantNames("with a node added, removed and restarted")
	k.bindService()
	k.wantQuietLogs()
}

func TestKubernetesWholeMaintenanceAndRestore(t *testing.T) {
	k := startKubernetes(t, 3, withZones)
	k.install("")
	k.follow("Add a gateway")
	k.initGateway()
	k.follow("Start the gateways")
	k.follow("Update")
	k.enter("by operator 0 health")
	k.wantNames("in an update")
	k.wantQuietLogs()
	k.awaitDNS("cloakroom-0") // the last pod of the update
	k.follow("Drain a machine", "MACHINE", "machine-"+k.machineOf("cloakroom-2"))
	k.wantNames("in a drain")
	k.awaitDNS("cloakroom-2")
	k.follow("Replace a volume")
	k.wantNames("with a replaced volume")
	k.serveS3()
	k.follow("Backups")
	k.follow("Nightly backups")
	k.bindService()
	k.bindBackups()
	k.wantNames("during backups")

	k.traffic.Kill()
	k.enter("helm uninstall cloakroom -n cloakroom --wait --timeout 5m && in_namespace delete secret cloakroom-join && in_namespace delete pvc --all")
	k.follow("Start the pods")
	k.follow("Restore")
	k.follow("Join the other pods")
	k.startTraffic()
	k.expect(resolveAsWeb+"--audience AUDIENCE"+withThatJWT, "Ada Lovelace")
}

func (k *kubeCluster) initGateway() {
	k.enter("(umask 077; echo not-a-real-secret > gateway/provider.secret)")
	repeatGatewayInit(k.t, func() (string, int) { return k.try("setup access-1 gateway init --config gateway.yaml") },
		func(command string) { k.enter("setup access-2 " + command) },
		func(echo string) string {
			out, _ := k.try(echo + " > gateway/fields.json && setup auditor schema sync fields.json")
			return out
		})
}

// serveS3 puts SeaweedFS at the address of the control plane.
func (k *kubeCluster) serveS3() {
	const ip = "10.77.0.1"
	pid := strings.TrimSpace(readText(k.t, k.dir+"/state/pid"))
	var listener net.Listener
	must(k.t, inNamespace("/proc/"+pid+"/ns/net", func() (err error) {
		listener, err = net.Listen("tcp", ip+":443")
		return err
	}))
	k.copied["/etc/ssl/certs/ca-certificates.crt"] = serveS3WithTLS(k.t, listener, "IP:"+ip)
	k.copied["s3.example.org"] = ip
	k.enter("printf KEY-ID > key-id && printf SECRET-KEY > secret-key")
}

func TestKubernetesWholeScalingAndTheLossOfAZone(t *testing.T) {
	k := startKubernetes(t, 6, withZones)
	k.install("--set readReplicas=true")
	for nodes := 4; nodes <= 5; nodes++ {
		k.grow(nodes)
		k.wantZonesApart()
	}
	k.deposit()
	k.wantNames("while the cluster grows")

	k.traffic.Kill()
	k.enter("in_namespace scale statefulset/cloakroom --replicas=3 && in_namespace wait --for=delete --timeout=5m pod/cloakroom-3 pod/cloakroom-4")
	k.expect("by operator 0 health", "cloakroom-4")
	k.enter(helmUpgrade + "--force-conflicts --set replicas=5 && by operator 0 health --wait --nodes 5")
	k.startTraffic()

	k.grow(6)
	k.wantZonesApart()
	zone := []string{"1", "4"}
	if slices.Contains(zone, k.machineOf("cloakroom-0")) {
		zone = []string{"2", "5"}
	}
	k.power("off", zone...)
	k.await("by operator 0 health | grep 'does not answer'")
	k.deposit()
	k.wantNames("without a zone")
	k.power("on", zone...)
	k.enter("by operator 0 health --wait --nodes 6")
	k.wantNames("when the zone is back")
}

// These machines do not pass their zones on.
func TestKubernetesWholeMoveFromTheReleasedManifests(t *testing.T) {
	k := startKubernetes(t, 4, "")
	mustRun(t, exec.Command("tar", "-C", k.dir+"/home", "--strip-components=1", "-xf", releaseArchive(t, lastRelease), "deploy/kubernetes"))
	k.functions = "source deploy/kubernetes/functions.sh\n"
	k.enter(`version=$(helm show chart cloakroom_VERSION_helm.tgz | sed -n 's/^version: //p')
		sed -i "s/:VERSION/:$version/" kubernetes/statefulset.yaml && kubectl apply -f kubernetes`)
	k.follow("Found the cluster")
	k.follow("Join the other pods")
	k.serveFirstNames()
	k.follow("Move to the chart")
	if out := k.grow(4); !strings.Contains(out, "WARNING: The label") || !strings.Contains(out, "does not know its zone") {
		t.Errorf("Helm or health does not warn of the zones: %s", out)
	}
	k.wantNames("in the move")

	k.traffic.Kill()
	cutPower := func() {
		k.power("off", "1", "2", "3", "4")
		k.power("on", "1", "2", "3", "4")
		k.await("ck 0 status")
	}
	cutPower()
	k.follow("After a power cut")
	k.follow("Unseal without people")
	k.await("in_namespace logs cloakroom-3 >/dev/null && by operator 0 health | grep 'cloakroom-3 can open itself'")
	cutPower()
	k.await("by operator 0 health")
	k.startTraffic()
}
