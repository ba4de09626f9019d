package deploy_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

type object = map[string]any

// fakeKubernetes starts an API server that has a StatefulSet with these pods and its ConfigMap, and returns the path of a kubeconfig for it.
func fakeKubernetes(t *testing.T, pods []object) string {
	resource := func(kind string) object {
		return object{"name": strings.ToLower(kind) + "s", "kind": kind, "namespaced": true}
	}
	answers := map[string]object{
		"/version":      {"gitVersion": "v1.35.0", "major": "1", "minor": "35"},
		"/api":          {"versions": []string{"v1"}},
		"/apis":         {"groups": []object{{"name": "apps", "versions": []object{{"groupVersion": "apps/v1", "version": "v1"}}}}},
		"/api/v1":       {"groupVersion": "v1", "resources": []object{resource("Pod"), resource("ConfigMap")}},
		"/apis/apps/v1": {"groupVersion": "apps/v1", "resources": []object{resource("StatefulSet")}},
		"/api/v1/namespaces/cloakroom/configmaps/cloakroom": {
			"apiVersion": "v1", "kind": "ConfigMap", "metadata": object{"name": "cloakroom"}, "data": object{"node.yaml": "present: text"}},
		"/apis/apps/v1/namespaces/cloakroom/statefulsets/cloakroom": {
			"apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": object{"name": "cloakroom"}, "spec": object{"replicas": len(pods)}},
	}
	for i, pod := range pods {
		name := fmt.Sprint("cloakroom-", i)
		pod["metadata"].(object)["name"] = name
		answers["/api/v1/namespaces/cloakroom/pods/"+name] = pod
	}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		answer, found := answers[r.URL.Path]
		if !found {
			http.NotFound(w, r)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(answer) // Helm reports a broken answer
	}))
	t.Cleanup(server.Close)
	return writeFile(t, t.TempDir()+"/config", fmt.Sprintf(`{ apiVersion: v1, kind: Config, current-context: fake,
  contexts: [{ name: fake, context: { cluster: fake } }], clusters: [{ name: fake, cluster: { server: %q } }] }`, server.URL))
}

// nodePod returns a node's pod with a sidecar. Only the chart from 0.12.0 on gives a pod its own configuration.
func nodePod(image string, hasOwnConfig bool) object {
	metadata := object{}
	spec := object{"containers": []object{{"name": "proxy", "image": "proxy:0.1.0"}, {"name": "cloakroom", "image": image}}}
	if hasOwnConfig {
		metadata["annotations"] = object{"cloakroom/node.yaml": "node: {}"}
	} else {
		spec["volumes"] = []object{{"name": "config", "configMap": object{"name": "cloakroom"}}}
	}
	return object{"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec}
}

// renderBeside renders the StatefulSet and its ConfigMap for a cluster in which pod 1 is pod, and the other two run 0.12.0.
func renderBeside(t *testing.T, pod object, flags string) (string, error) {
	chart := t.TempDir()
	copyChart(t, chart)
	templates, err := filepath.Glob(chart + "/templates/[^_]*")
	must(t, err)
	for _, path := range templates {
		if name := filepath.Base(path); name != "statefulset.yaml" && name != "config.yaml" { // the server knows no other kinds
			must(t, os.RemoveAll(path))
		}
	}
	kubeconfig := fakeKubernetes(t, []object{nodePod("cloakroom:0.12.0", true), pod, nodePod("cloakroom:0.12.0", true)})
	args := []string{"template", "cloakroom", chart, "--namespace=cloakroom", "--dry-run=server", "--disable-openapi-validation", "--kubeconfig=" + kubeconfig}
	return helm(t, append(args, strings.Fields(flags)...)...)
}

func TestTheChartRefusesAnUpgradeFromAReleaseBefore0120(t *testing.T) {
	const upgrade, takeOver = "--is-upgrade", "--take-ownership"
	for _, c := range []struct {
		image        string
		hasOwnConfig bool
		flags        string
		refused      bool
	}{
		{"cloakroom:0.11.0", false, upgrade, true},
		{"cloakroom:0.11.0", true, upgrade, true},
		{"example.org:5000/cloakroom:0.11.0-dev.20270101000000.g95b5d7370000", false, upgrade, true},
		{"cloakroom:v0.9.1@sha256:0123", true, upgrade, true},
		{"cloakroom:0.11.0", false, upgrade + " --set=updateStrategy.type=OnDelete", true},
		{"cloakroom:0.10.0", false, takeOver, true},
		{"cloakroom:latest", false, upgrade, true},

		{"cloakroom:0.12.0", true, upgrade, false},
		{"cloakroom:0.12.0-dev", true, upgrade, false},
		{"cloakroom:0.100.0", true, upgrade, false},
		{"cloakroom:1.2.3", true, upgrade, false},
		{"cloakroom:latest", true, upgrade, false},
		{"cloakroom:latest", false, takeOver, false},
		{"cloakroom:0.12.0", false, upgrade, false}, // a take-over that is repeated

		{"cloakroom:0.3.0", true, upgrade + " --set=forceRevision=1", false},
		{"cloakroom:0.3.0", true, upgrade + " --set=forceRevision=7", true},
	} {
		_, err := renderBeside(t, nodePod(c.image, c.hasOwnConfig), c.flags)
		said := fmt.Sprint(err)
		namesPod := strings.Contains(said, "cloakroom-1 ("+c.image+") is from a release before 0.12.0")
		namesWay := strings.Contains(said, "of 0.12.0 first")
		switch {
		case !c.refused && err != nil:
			t.Errorf("%+v: got %v, want no refusal", c, err)
		case c.refused && (!namesPod || !namesWay):
			t.Errorf("%+v: got %v, want a refusal that names the pod and the way on", c, err)
		}
	}
}

func TestTheConfigMapStaysAsItIsWhileAPodMountsIt(t *testing.T) {
	for _, mounts := range []bool{true, false} {
		out, err := renderBeside(t, nodePod("cloakroom:0.12.0", !mounts), "--is-upgrade")
		must(t, err)
		if stays := strings.Contains(out, "present: text"); stays != mounts {
			t.Errorf("a pod mounts it: %t, and it stays: %t", mounts, stays)
		}
	}
}
