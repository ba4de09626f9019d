//go:build linux

package hosts

import (
	"errors"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"
)

const (
	misspelt     = "--set config.log.levl=debug"
	helmRollback = "helm rollback cloakroom -n cloakroom"
)

// installWithOwnCertificate is like install, with a certificate for the API that lacks localhost.
func (k *kubeCluster) installWithOwnCertificate(flags string, replace ...string) {
	k.follow("Prepare")
	k.enter(`openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 90 -subj /CN=own \
		-addext subjectAltName=DNS:cloakroom-api.cloakroom.svc -keyout tls.key -out tls.crt &&
		kubectl -n cloakroom create secret tls own --cert tls.crt --key tls.key`)
	k.apiCA = "tls.crt"
	k.apiFlags = " --fingerprint $(key_fingerprint < tls.crt)"
	k.follow("Start the pods", append(replace, "--set", flags+" --set tlsSecret=own --set")...)
	k.follow("Found the cluster")
	k.follow("Join the other pods")
	k.serveFirstNames()
}

// rebootAfterMisspeltSetting lets an update stop at pod 2, and then reboots the machine of pod 1.
func (k *kubeCluster) rebootAfterMisspeltSetting() {
	k.enter(helmUpgrade + misspelt)
	k.await("in_namespace logs cloakroom-2 | grep levl")
	k.wantNames("with a misspelt setting")
	machine := k.machineOf("cloakroom-1")
	k.power("off", machine)
	k.power("on", machine)
	k.await("ck 1 health --node && in_namespace wait --for=condition=Ready --timeout=0s pod/cloakroom-1")
	ready := time.Now()
	k.awaitDNS("cloakroom-1")
	inDNS := time.Since(ready)
	Await(k.t, defaultTimeout, func() error {
		if !strings.HasSuffix(k.traffic.Log(), strings.Repeat("page\n", 12)) {
			return errors.New("the names have not returned")
		}
		return nil
	})
	k.t.Logf("after the pod was ready, DNS knew it in %v, and the names were back in %v", inDNS.Round(time.Second), time.Since(ready).Round(time.Second))
	k.failedPages("with two of three nodes down")
	k.wantNames("after the reboot")
}

func TestKubernetesWholeMisspeltSettingAndReboot(t *testing.T) {
	k := startKubernetes(t, 3, withZones)
	k.install("")
	k.rebootAfterMisspeltSetting()
	k.expect(helmUpgrade+"--dry-run=server --set config.log.levl=info", "WARNING: .* not ready: .*cloakroom-2")
	k.enter(helmRollback)
	k.await("by operator 2 health")
	k.wantNames("in the rollback")
}

func TestKubernetesWholeDeadMachineWithOwnCertificateAndQuietLog(t *testing.T) {
	k := startKubernetes(t, 4, withZones)
	k.installWithOwnCertificate("--set config.log.level=error")
	k.copied["PSEUDONYM"] = k.people[0]
	if !strings.Contains(k.follow("Your own certificate"), "Ada Lovelace") {
		t.Fatal("the resolve does not show the person")
	}
	machine := k.machineOf("cloakroom-0")
	k.power("off", machine)
	k.expect("answering_pod", "^1\n$")
	k.enter("in_namespace wait --for=condition=Ready=false --timeout=3m pod/cloakroom-0")
	k.wantNames("when a machine dies")

	const change = helmUpgrade + "--set config.log.level=warn"
	k.expect(change, "machine of cloakroom-0 does not answer.*forceRevision=2")
	k.expect(change+",replicas=4", "machine of cloakroom-0 does not answer")
	k.expect(change+" --dry-run=server --set forceRevision=2", "WARNING: .* not ready: cloakroom-0")
	k.enter(change + " --dry-run=server --set updateStrategy.type=OnDelete")
	k.enter(helmUpgrade + "--set serviceAnnotations.cloakroom.team=people,forceRevision=2")
	k.expect(change, "forceRevision=3")
	k.wantNames("in a refused upgrade")

	k.follow("Replace a machine", "MACHINE", "machine-"+machine)
	k.wantNames("with a replaced machine")
}

func TestKubernetesWholeUpgradeFromTheReleasedChart(t *testing.T) {
	needKubernetes(t)
	released := buildReleasedDist(t, lastRelease)
	k := startKubernetes(t, 3, withZones, released+"_oci.tar")
	k.installWithOwnCertificate("--set config.log.level=error", "cloakroom_VERSION", released)
	k.expect("in_namespace get pod cloakroom-0 -o 'jsonpath={.spec.containers[0].image}'", `:0\.12\.0`)

	k.follow("Update")
	k.enter("by operator 0 health")
	k.expect("in_namespace get pods -o 'jsonpath={..spec.containers[0].image}' | grep -c :0.12.0", "^0\n$")
	k.wantNames("in the upgrade")
}

func TestKubernetesWholeUpdateOnDelete(t *testing.T) {
	k := startKubernetes(t, 3, withZones)
	k.install("--set updateStrategy.type=OnDelete")
	k.expect(helmUpgrade+"--set podLabels.team=people", "restart_pods")
	const countUpdated = "in_namespace get pods -l team=people -o name | wc -l"
	k.expect(countUpdated, "^0\n$")
	k.follow("Update with GitOps")
	k.expect(countUpdated, "^3\n$")
	k.wantNames("in the restarts")
}

// buildReleasedDist runs `make dist` for a commit, and returns what the paths of its image and its chart begin with.
func buildReleasedDist(t *testing.T, commit string) string {
	dir := t.TempDir()
	mustRun(t, exec.Command("tar", "-C", dir, "-xf", releaseArchive(t, commit)))
	mustRun(t, exec.Command("env", "-u", "VERSION", "-u", "MAKEFLAGS", "make", "-C", dir, "dist", "DIST=dist", "DESKTOPS=", "ARCHES="+runtime.GOARCH))
	images, _ := filepath.Glob(dir + "/dist/cloakroom_*_oci.tar")
	if len(images) != 1 {
		t.Fatalf("got the images %q, want one", images)
	}
	return strings.TrimSuffix(images[0], "_oci.tar")
}
