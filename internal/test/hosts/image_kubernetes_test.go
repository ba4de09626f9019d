//go:build linux

package hosts

import (
	"crypto/tls"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"
)

type httpProbe struct {
	HTTPGet struct{ Scheme, Port, Path string }
}

type podContainer struct {
	Command, Args []string
	Env           []struct {
		Name, Value string
		ValueFrom   struct {
			FieldRef     struct{ FieldPath string }
			SecretKeyRef *struct{ Name, Key string }
		}
	}
	Ports []struct {
		Name          string
		ContainerPort int
	}
	VolumeMounts []struct {
		Name, MountPath string
		ReadOnly        bool
	}
	Resources                     struct{ Limits struct{ Memory string } }
	SecurityContext               struct{ ReadOnlyRootFilesystem bool }
	LivenessProbe, ReadinessProbe httpProbe
}

type podVolume struct {
	Name      string
	ConfigMap *struct{ Name string }
	EmptyDir  *struct{}
	Secret    *struct {
		SecretName  string
		DefaultMode os.FileMode
		Optional    bool
	}
	PersistentVolumeClaim *struct{ ClaimName string }
}

type podSpec struct {
	SecurityContext struct{ RunAsUser, RunAsGroup, FSGroup int }
	Containers      []podContainer
	Volumes         []podVolume
}

type service struct {
	Metadata struct{ Name, Namespace string }
	Spec     struct{ ClusterIP string }
}

// kubelet does with deploy/kubernetes what Kubernetes would.
type kubelet struct {
	*engine
	namespace, service string
	names              []string // of the pods
	pod                podSpec
	config             map[string]string
	services           []service // that select the pods
}

func newKubelet(t *testing.T) *kubelet {
	k := &kubelet{engine: newEngine(t)}
	must(k.t, os.CopyFS(k.path("home/deploy/kubernetes"), os.DirFS("../../../deploy/kubernetes")))
	var set struct {
		Metadata struct{ Name, Namespace string }
		Spec     struct {
			ServiceName string
			Replicas    int
			Template    struct{ Spec podSpec }
		}
	}
	k.decode("statefulset.yaml", &set)
	k.decode("config.yaml", &struct{ Data any }{&k.config})
	for document := range strings.SplitSeq(readText(k.t, k.manifest("services.yaml")), "\n---\n") {
		k.services = append(k.services, service{})
		k.unmarshal(document, &k.services[len(k.services)-1])
	}
	k.namespace, k.service, k.pod = set.Metadata.Namespace, set.Spec.ServiceName, set.Spec.Template.Spec
	for i := range set.Spec.Replicas {
		k.names = append(k.names, fmt.Sprint(set.Metadata.Name, "-", i))
	}
	return k
}

// manifest returns the path of the reader's copy of a file.
func (k *kubelet) manifest(file string) string { return k.path("home/deploy/kubernetes", file) }

// decode reads the first document of a file.
func (k *kubelet) decode(file string, into any) {
	first, _, _ := strings.Cut(readText(k.t, k.manifest(file)), "\n---\n")
	k.unmarshal(first, into)
}

func (k *kubelet) unmarshal(document string, into any) {
	var tree any
	must(k.t, yaml.Unmarshal([]byte(document), &tree))
	text, err := json.Marshal(tree)
	must(k.t, err)
	must(k.t, json.Unmarshal(text, into))
}

// dnsNames returns the names that lead to a pod. The first pod stands in for a cluster IP.
func (k *kubelet) dnsNames(pod string) (names []string) {
	for _, s := range k.services {
		name := s.Metadata.Name + "." + s.Metadata.Namespace
		if s.Spec.ClusterIP == "None" || pod == k.names[0] {
			names = append(names, s.Metadata.Name, name, name+".svc", name+".svc.cluster.local")
		}
		if s.Metadata.Name == k.service {
			names = append(names, pod+"."+name+".svc")
		}
	}
	return names
}

func (k *kubelet) create(name string) *instance {
	c, user := k.pod.Containers[0], k.pod.SecurityContext
	w := workload{
		entrypoint: c.Command, args: c.Args, uid: user.RunAsUser, gid: user.RunAsGroup, readOnly: c.SecurityContext.ReadOnlyRootFilesystem,
		memory: k.size(c.Resources.Limits.Memory), dnsNames: k.dnsNames(name),
	}
	fields := map[string]string{"metadata.name": name, "metadata.namespace": k.namespace}
	for _, v := range c.Env {
		if secret := v.ValueFrom.SecretKeyRef; secret != nil {
			v.Value = readText(k.t, k.path("home", secret.Name, secret.Key))
		}
		w.env = append(w.env, v.Name+"="+v.Value+fields[v.ValueFrom.FieldRef.FieldPath])
	}
	for _, m := range c.VolumeMounts {
		w.mounts = append(w.mounts, bindMount(k.volume(name, m.Name), m.MountPath, m.ReadOnly))
	}
	return k.launch(name, w)
}

// volume prepares a volume that belongs to root. It applies fsGroup at every mount,
// as storage drivers may that ignore fsGroupChangePolicy.
func (k *kubelet) volume(pod, name string) string {
	dir, access := k.path(name, pod), "g+rwX"
	switch at := slices.IndexFunc(k.pod.Volumes, func(v podVolume) bool { return v.Name == name }); {
	case at < 0: // a PersistentVolumeClaim
		must(k.t, os.MkdirAll(dir+"/lost+found", 0o755))
	case k.pod.Volumes[at].PersistentVolumeClaim != nil:
		dir = k.path(strings.SplitN(k.pod.Volumes[at].PersistentVolumeClaim.ClaimName, "-", 2)...)
	case k.pod.Volumes[at].EmptyDir != nil:
		must(k.t, os.RemoveAll(dir))
		k.tool("install", "-d", "-m", "1777", dir)
	case k.pod.Volumes[at].ConfigMap != nil:
		access = "g+rX"
		k.project(dir, k.config, 0o644)
	default:
		secret, files := k.pod.Volumes[at].Secret, map[string]string{}
		keys, err := os.ReadDir(k.path("home", secret.SecretName))
		if !secret.Optional {
			must(k.t, err)
		}
		for _, key := range keys {
			files[key.Name()] = readText(k.t, k.path("home", secret.SecretName, key.Name()))
		}
		access = "g+rX"
		k.project(dir, files, secret.DefaultMode)
	}
	k.tool("chgrp", "-R", fmt.Sprint(k.pod.SecurityContext.FSGroup), dir)
	k.tool("chmod", "-R", access, dir)
	k.tool("find", dir, "-type", "d", "-exec", "chmod", "g+s", "{}", "+")
	return dir
}

// project writes a ConfigMap or a Secret, whose files are links.
func (k *kubelet) project(dir string, files map[string]string, mode os.FileMode) {
	must(k.t, os.RemoveAll(dir))
	must(k.t, os.MkdirAll(dir, 0o755))
	for name, text := range files {
		k.write(dir+"/..data/"+name, text, mode)
		must(k.t, os.Symlink("..data/"+name, dir+"/"+name))
	}
}

func (k *kubelet) createAll() {
	for _, name := range k.names {
		k.create(name)
	}
}

// await waits until the pods are alive, and their readiness probe has that status.
func (k *kubelet) await(readiness int, pods ...string) {
	for _, name := range pods {
		k.probe(name, k.pod.Containers[0].LivenessProbe, http.StatusOK)
		k.probe(name, k.pod.Containers[0].ReadinessProbe, readiness)
	}
}

func (k *kubelet) probe(pod string, p httpProbe, want int) {
	ports := map[string]int{}
	for _, port := range k.pod.Containers[0].Ports {
		ports[port.Name] = port.ContainerPort
	}
	req, err := http.NewRequest("GET", fmt.Sprintf("%s://%s:%d%s", p.HTTPGet.Scheme, k.running[pod].host.IP, ports[p.HTTPGet.Port], p.HTTPGet.Path), nil)
	must(k.t, err)
	Await(k.t, defaultTimeout, func() error {
		if got, text := k.send(req, &tls.Config{InsecureSkipVerify: true}); got != want { // a kubelet verifies nothing
			return fmt.Errorf("%s at %s: got %d %s, want %d", req.URL, pod, got, text, want)
		}
		return nil
	})
}

// roll replaces each pod as soon as the one before is ready, without any pause.
func (k *kubelet) roll() {
	for i, name := range slices.Backward(k.names) {
		k.stop(name)
		k.await(http.StatusOK, slices.Concat(k.names[:i], k.names[i+1:])...)
		k.create(name)
		k.await(http.StatusOK, name)
	}
}

// mountShares applies patches/shares.yaml to the pods that start from now on.
func (k *kubelet) mountShares() {
	var patch struct {
		Spec struct{ Template struct{ Spec podSpec } }
	}
	k.decode("patches/shares.yaml", &patch)
	more, c := patch.Spec.Template.Spec, &k.pod.Containers[0]
	if args := more.Containers[0].Args; !slices.Equal(args[:len(c.Args)], c.Args) {
		k.t.Errorf("the patch turns %q into %q", c.Args, args)
	}
	c.Args, c.VolumeMounts = more.Containers[0].Args, append(c.VolumeMounts, more.Containers[0].VolumeMounts...)
	k.pod.Volumes = append(k.pod.Volumes, more.Volumes...)
}

const releasedNames = `names: !env "cloakroom cloakroom.${POD_NAMESPACE} cloakroom.${POD_NAMESPACE}.svc cloakroom.${POD_NAMESPACE}.svc.cluster.local"`

func TestPackagedManifestsWorkWithTheReleasedCommands(t *testing.T) {
	t.Parallel()
	k := newKubelet(t)
	const kubectl = "kubectl -n cloakroom "
	r := newPageReader(k.engine, map[string]func(){
		"skopeo copy --all oci-archive:cloakroom_VERSION_oci.tar docker://REGISTRY/cloakroom:VERSION": func() {},

		"kubectl patch --local -f deploy/kubernetes/statefulset.yaml --patch-file deploy/kubernetes/patches/shares.yaml -o yaml": k.mountShares,

		"kubectl apply -f deploy/kubernetes":                 k.createAll,
		kubectl + "rollout restart statefulset/cloakroom":    k.roll,
		kubectl + "rollout status statefulset/cloakroom":     func() { k.await(http.StatusOK, k.names...) },
		kubectl + "delete pvc data-cloakroom-0 --wait=false": func() {}, // it goes with its pod
		kubectl + "delete pod cloakroom-0": func() {
			k.stop("cloakroom-0")
			must(k.t, os.RemoveAll(k.path("data", "cloakroom-0")))
			k.create("cloakroom-0")
		},
	})

	// The cluster is founded with the names of the released manifests, and gets the current ones in the update.
	current := k.config["node.yaml"]
	k.config["node.yaml"] = regexp.MustCompile(`names: !env "[^"]*"`).ReplaceAllLiteralString(current, releasedNames)
	r.follow("manifests", "Start the pods")
	k.await(http.StatusServiceUnavailable, k.names...)
	r.reachFirstResolve()
	k.prepareGateways(r) // just after an update, this takes much longer
	k.takeBackup(r)
	k.config["node.yaml"] = current
	r.follow("manifests", "Update")
	k.startGateways(r)
	k.freezePod(r)

	k.cutPower()
	k.createAll()
	k.await(http.StatusServiceUnavailable, k.names...)
	r.follow("containers", "After a power cut")
	k.await(http.StatusOK, k.names...)
	for _, name := range k.dnsNames(k.names[0]) {
		if !strings.HasPrefix(name, k.names[0]) {
			r.resolveEverywhere(name)
		}
	}

	// A power cut takes the place of a second rolling update.
	r.platform["kubectl apply -f deploy/kubernetes"] = func() { k.cutPower(); k.createAll() }
	r.follow("manifests", "Unseal without people")
	k.await(http.StatusOK, k.names...)

	r.follow("manifests", "Replace a volume")
	k.await(http.StatusServiceUnavailable, "cloakroom-0")
	r.follow("containers", "Join a node again")
	k.await(http.StatusOK, k.names...)
	r.resolveEverywhere("cloakroom.cloakroom.svc.cluster.local")
	k.restore(r)
	r.finish("manifests")
}

func TestPackagedPodWithLowMemlockLimitExitsWithAdviceThatWorks(t *testing.T) {
	t.Parallel()
	k := newKubelet(t)
	k.lockable, k.names = 64<<10, k.names[:1]
	pod := k.create("cloakroom-0")
	if code := pod.AwaitEnd(t, defaultTimeout); code == 0 || !pod.Printed("RLIMIT_MEMLOCK") || !pod.Printed("memory.lock") {
		t.Fatalf("exit code %d, and no advice", code)
	}
	k.config["node.yaml"] = strings.Replace(k.config["node.yaml"], "lock: auto", "lock: off", 1)
	k.createAll()
	r := newPageReader(k.engine, nil)
	r.functions = `ck() { inside "cloakroom-$1" cloakroom "${@:2}"; };`
	r.follow("containers", "Found the cluster")
	k.await(http.StatusOK, k.names...)
}
