//go:build linux

package hosts

import (
	"context"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"
)

const kubeTimeout = 10 * time.Minute

// kubeCluster is a real Kubernetes from testdata/kube.sh, with a reader of docs/operate/kubernetes.md.
type kubeCluster struct {
	t         *testing.T
	dir       string // has state/ for kube.sh, and the reader's home/ with the release's archive
	page      map[string][]string
	functions string            // that the page has defined
	copied    map[string]string // by placeholder
	apiCA     string            // the file with which services verify the API
	apiFlags  string            // that ck needs to reach the API
	people    []string
	traffic   *Process
	checked   int // bytes of its output
}

func needKubernetes(t *testing.T) {
	if os.Getenv("KUBE_BIN") == "" {
		t.Skip("`make kubernetes` runs this test")
	}
}

// startKubernetes starts machines in the zones a, b, c, a and so on, with the image of `make dist` and any further ones.
func startKubernetes(t *testing.T, machines int, gates string, images ...string) *kubeCluster {
	needKubernetes(t)
	image := imageArchive(t)
	dir, err := os.MkdirTemp("/tmp", "kube") // the cluster's users must reach it, and its sockets need short paths
	must(t, err)
	t.Cleanup(func() { os.RemoveAll(dir) })
	must(t, os.Chmod(dir, 0o755))
	k := &kubeCluster{t: t, dir: dir, apiCA: "ca.pem", page: commandsByHeading(readText(t, "../../../docs/operate/kubernetes.md"))}
	maps.Copy(k.page, commandsByHeading(readText(t, workloadsPage)))
	if _, why, code := run(k.command(t.Context(), "check")); code != 0 {
		t.Skip(why)
	}
	release := strings.TrimSuffix(image, "_oci.tar")
	k.copied = map[string]string{"cloakroom_VERSION": release, "REGISTRY/": ""}
	unpack := `mkdir "$1/home" && tar -C "$1/home" --strip-components=1 -xf "$0_linux_$(dpkg --print-architecture).tar.gz"`
	mustRun(t, exec.Command("sh", "-c", unpack, release, dir))
	up := k.command(t.Context(), "up", fmt.Sprint(machines))
	up.Env = append(up.Env, "KUBE_IMAGES="+strings.Join(append(images, image), " "), "KUBE_GATES="+gates)
	t.Cleanup(k.stop)
	mustRun(t, up)
	return k
}

func (k *kubeCluster) stop() {
	if k.t.Failed() {
		out, _ := k.try(`kubectl get pods -A -o wide; kubectl -n cloakroom logs -l app.kubernetes.io/name --prefix --tail=25`)
		k.t.Log(out)
	}
	mustRun(k.t, k.command(context.Background(), "down"))
}

// command returns a call of kube.sh.
func (k *kubeCluster) command(ctx context.Context, args ...string) *exec.Cmd {
	script, _ := filepath.Abs("testdata/kube.sh")
	cmd := exec.CommandContext(ctx, script, args...)
	home := k.dir + "/home"
	cmd.Env = []string{"KUBE_STATE=" + k.dir + "/state", "KUBE_BIN=" + os.Getenv("KUBE_BIN"), "HOME=" + home, "PATH=" + home + ":" + os.Getenv("PATH")}
	cmd.WaitDelay = time.Second
	return cmd
}

// shell returns a command line of the reader. The machines have the image already, so nothing is pushed.
func (k *kubeCluster) shell(ctx context.Context, line string) *exec.Cmd {
	for placeholder, value := range k.copied {
		line = strings.ReplaceAll(line, placeholder, value)
	}
	return k.command(ctx, "run", "bash", "-c", "cd; skopeo() { :; }\n"+k.functions+line)
}

func (k *kubeCluster) try(line string) (out string, code int) {
	ctx, cancel := context.WithTimeout(context.Background(), kubeTimeout)
	defer cancel()
	stdout, stderr, code := run(k.shell(ctx, line))
	return stdout + stderr, code
}

// enter runs a command line, which must succeed at once.
func (k *kubeCluster) enter(line string) string {
	k.t.Helper()
	out, code := k.try(line)
	if code != 0 {
		k.t.Fatalf("%s\nexit code %d: %s", line, code, out)
	}
	return out
}

// expect runs a command line whose output must match a pattern, whatever its exit code.
func (k *kubeCluster) expect(line, pattern string) {
	k.t.Helper()
	if out, _ := k.try(line); !regexp.MustCompile(pattern).MatchString(out) {
		k.t.Fatalf("%s\ngot %s\nwant %s", line, out, pattern)
	}
}

// await repeats a command line until it succeeds.
func (k *kubeCluster) await(line string) {
	k.t.Helper()
	k.enter("check() { " + line + "; }; await_command check")
}

// follow enters the commands under a heading, with pairs of old and new text replaced, and returns their output.
// It repeats a command that says "not now" with exit code 3, as a person would.
func (k *kubeCluster) follow(heading string, replace ...string) (all string) {
	k.t.Helper()
	begun := time.Now()
	if len(k.page[heading]) == 0 {
		k.t.Fatalf("the page has no commands under %q", heading)
	}
	for _, line := range k.page[heading] {
		line = strings.NewReplacer(replace...).Replace(line)
		if strings.HasPrefix(line, "source ") || strings.Contains(line, "() {") {
			k.functions += line + "\n"
			continue
		}
		if command, inBackground := strings.CutSuffix(line, " &"); inBackground {
			start(k.t, k.shell(k.t.Context(), "exec "+command))
			continue
		}
		Await(k.t, defaultTimeout, func() error {
			out, code := k.try(line)
			if code == 0 || strings.Contains(out, "a second person must approve this") {
				k.copyValues(out)
				all += out
				return nil
			}
			err := fmt.Errorf("%s\nexit code %d: %s", line, code, out)
			if code != 3 {
				k.t.Fatal(err)
			}
			k.t.Log(err)
			return err
		})
	}
	k.t.Logf("%s: %v", heading, time.Since(begun).Round(time.Second))
	return all
}

func (k *kubeCluster) copyValues(out string) {
	for placeholder, pattern := range printedValues {
		if found := pattern.FindStringSubmatch(out); found != nil {
			k.copied[placeholder] = found[1]
		}
	}
}

// machineOf returns the number of a pod's machine.
func (k *kubeCluster) machineOf(pod string) string {
	return strings.TrimPrefix(k.enter("in_namespace get pod "+pod+" -o jsonpath={.spec.nodeName}"), "machine-")
}

// power turns machines "on" or "off".
func (k *kubeCluster) power(state string, machines ...string) {
	for _, n := range machines {
		mustRun(k.t, k.command(k.t.Context(), state, n))
	}
}

// awaitDNS waits until the clients' DNS name returns the current address of a pod.
func (k *kubeCluster) awaitDNS(pod string) {
	k.t.Helper()
	begun := time.Now()
	k.await(`getent ahostsv4 cloakroom-api.cloakroom.svc | grep -wF "$(in_namespace get pod ` + pod + ` -o jsonpath={.status.podIP})"`)
	k.t.Logf("DNS has the address of %s after %v", pod, time.Since(begun).Round(time.Second))
}

// deposit stores people who are very likely in every shard.
func (k *kubeCluster) deposit() {
	const loop = `cloakroom() { for i in $(seq 100); do echo '{"display_name":"Ada Lovelace"}' | command cloakroom "$@" || return; done; }`
	k.people = append(k.people, pseudonym.FindAllString(k.enter(loop+"; ck 0 deposit --token-file trial.token"+k.apiFlags), -1)...)
}

// startTraffic starts clients that keep asking for all people at the page's address.
func (k *kubeCluster) startTraffic() {
	const name = "cloakroom-api.cloakroom.svc"
	k.await(`[ "$(getent ahostsv4 ` + name + ` | grep -c STREAM)" -ge 3 ]`)
	source, _ := filepath.Abs("../../../client/python/src")
	program, _ := filepath.Abs("testdata/traffic.py")
	cmd := k.shell(k.t.Context(), fmt.Sprintf("PYTHONPATH=%q exec /usr/bin/python3 -uB %q https://%s:8200 %s trial.token %s",
		source, program, name, k.apiCA, strings.Join(k.people, " ")))
	_, err := cmd.StdinPipe()
	must(k.t, err)
	k.traffic = start(k.t, cmd)
	k.checked = 0
	k.wantNames("at the start")
}

// wantNames waits for some more pages, and wants all since the last call to have had their names.
func (k *kubeCluster) wantNames(when string) {
	k.t.Helper()
	if failed := k.failedPages(when); failed != "" {
		k.t.Errorf("%s, pages lacked names:\n%.2000s", when, failed)
	}
}

// failedPages waits for some more pages, and returns a line for each since the last call that lacked names.
func (k *kubeCluster) failedPages(when string) string {
	k.t.Helper()
	before := strings.Count(k.traffic.Log(), "\n")
	Await(k.t, defaultTimeout, func() error {
		if log := k.traffic.Log(); strings.Count(log, "\n") < before+12 {
			return fmt.Errorf("the traffic has stopped: %s", log[k.checked:])
		}
		return nil
	})
	pages := k.traffic.Log()[k.checked:]
	k.checked += len(pages)
	failed := strings.ReplaceAll(pages, "page\n", "")
	k.t.Logf("%s: %d pages, %d without names", when, strings.Count(pages, "\n"), strings.Count(failed, "\n"))
	return failed
}
