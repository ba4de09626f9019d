package deploy_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"cloakroom/internal/nodefile"
)

// podTemplates are the paths to the metadata and the spec of each kind of pod.
var podTemplates = []string{"StatefulSet/cloakroom spec template", "Deployment/gateway spec template", "Pod/cloakroom-restore",
	"Deployment/cloakroom-continuous-backup spec template", "CronJob/cloakroom-backup spec jobTemplate spec template"}

// objects returns what `helm template` renders with these arguments, by KIND/NAME.
func objects(t *testing.T, args ...string) map[string]any {
	out, err := helm(t, append([]string{"template", "cloakroom", "--namespace=cloakroom"}, args...)...)
	must(t, err)
	all := map[string]any{}
	for _, text := range strings.Split("\n"+out, "\n---\n")[1:] {
		m := decode(t, text)
		all[fmt.Sprint(m["kind"], "/", at(m, "metadata name"))] = m
	}
	return all
}

func writeFile(t *testing.T, path, text string) string {
	must(t, os.MkdirAll(filepath.Dir(path), 0o755))
	must(t, os.WriteFile(path, []byte(text), 0o644))
	return path
}

func TestEachPodCarriesItsOwnConfiguration(t *testing.T) {
	all := objects(t, "helm", "--set=config.log.level=debug")
	pod := at(all, podTemplates[0])
	expect(t, pod, map[string]any{
		"metadata annotations cloakroom/node.yaml": at(all, "ConfigMap/cloakroom data node.yaml"),
		"spec volumes 0 downwardAPI items":         "[map[fieldRef:map[fieldPath:metadata.annotations['cloakroom/node.yaml']] path:node.yaml]]",
	})
	if strings.Contains(fmt.Sprint(at(pod, "spec volumes")), "configMap") {
		t.Error("an upgrade would change the configuration of running pods")
	}
}

func TestTheChecksumChangesExactlyWithTheNodesPodTemplate(t *testing.T) {
	const checksum = "metadata annotations checksum/config"
	before := at(objects(t, "helm"), podTemplates[0])
	for value, changes := range map[string]bool{
		"image.tag=x": true, "config.log.level=warn": true, "podLabels.a=b": true, "podAnnotations.a=b": true, "zones=false": true,
		"replicas=4": false, "gateway.enabled=true": false, "forceRevision=2": false, "updateStrategy.type=OnDelete": false,
	} {
		after := at(objects(t, "helm", "--set", value), podTemplates[0])
		if (at(after, checksum) != at(before, checksum)) != changes || (fmt.Sprint(after) != fmt.Sprint(before)) != changes {
			t.Errorf("%s: want a change of the checksum and the template to be %v", value, changes)
		}
	}
}

func TestTheValuesOfPlatformTeamsReachTheObjects(t *testing.T) {
	all := objects(t, "helm", everyPart, "--values=testdata/platform.yaml")
	for _, path := range podTemplates {
		expect(t, at(all, path), map[string]any{
			"metadata labels team": "007",
			"spec securityContext": "map[fsGroupChangePolicy:OnRootMismatch runAsNonRoot:true seccompProfile:map[type:RuntimeDefault]]",

			"spec containers 0 securityContext": "map[allowPrivilegeEscalation:false capabilities:map[drop:[ALL]] readOnlyRootFilesystem:false]",
		})
		if has := at(all, path+" spec serviceAccountName") == "cloakroom"; has == strings.Contains(path, "gateway") {
			t.Errorf("%s: want the account in the release's namespace only", path)
		}
	}
	expect(t, at(all, podTemplates[0]+" spec"), map[string]any{
		"containers 0 env 3 name": "HTTPS_PROXY", "containers 0 volumeMounts 4 mountPath": "/run/more", "volumes 3 name": "more",
	})
	const argo = " metadata annotations argocd.argoproj.io/sync-options"
	expect(t, all, map[string]any{
		"ServiceAccount/cloakroom metadata annotations role": "people",
		"StatefulSet/cloakroom spec updateStrategy":          "map[type:OnDelete]",
		"Namespace/cloakroom" + argo:                         "Prune=false,Delete=false",
		"Namespace/cloakroom-gateway" + argo:                 "Prune=false,Delete=false",
	})
	for _, name := range []string{"cloakroom", "cloakroom-api", "cloakroom-nodes", "gateway"} {
		expect(t, all, map[string]any{"Service/" + name + " metadata annotations of": name})
	}
}

func TestAnUnquotedOffTurnsTheMemoryLockOff(t *testing.T) {
	all := objects(t, "helm", "--values", writeFile(t, t.TempDir()+"/values.yaml", "config: { memory: { lock: off } }"))
	t.Setenv("POD_NAME", "cloakroom-0")
	t.Setenv("POD_NAMESPACE", "cloakroom")
	file, err := nodefile.Parse("node.yaml", []byte(at(all, podTemplates[0]+" metadata annotations cloakroom/node.yaml").(string)))
	must(t, err)
	if got := fmt.Sprint(file.Memory.Lock); got != "off" {
		t.Errorf("got the lock %s, want off", got)
	}
}

// copyChart copies the chart without its link to the alerts.
func copyChart(t *testing.T, to string) {
	must(t, os.CopyFS(to+"/templates", os.DirFS("helm/templates")))
	for _, name := range []string{"Chart.yaml", "values.yaml", "values.schema.json"} {
		text, err := os.ReadFile("helm/" + name)
		must(t, err)
		writeFile(t, to+"/"+name, string(text))
	}
}

func TestTheChartWorksAsASubchart(t *testing.T) {
	parent := t.TempDir()
	copyChart(t, parent+"/charts/cloakroom")
	writeFile(t, parent+"/Chart.yaml", `{ apiVersion: v2, name: shop, version: 1.0.0,
  dependencies: [{ name: cloakroom, version: 0.0.0, alias: people, condition: people.enabled }] }`)
	writeFile(t, parent+"/values.yaml", `{ global: { a: b }, people: { enabled: true, podSecurityContext: { runAsUser: "" } } }`)
	got := fmt.Sprint(objects(t, parent))
	if want := fmt.Sprint(objects(t, "helm", "--set=podSecurityContext.runAsUser=null")); got != want || strings.Contains(got, "runAsUser") {
		t.Errorf("got %s\nwant %s", got, want)
	}
}

// With --reuse-values, Helm gives the templates the earlier chart's defaults in place of their own, and stores them for the
// next upgrade. So a release of chart 0.12.0 can still have those of 0.11.0.
func TestTheChartRendersTheSameWithTheDefaultsOfEarlierReleases(t *testing.T) {
	const formerKeep = "--set=config.audit.keep=40" // such an upgrade keeps the size of its audit log
	want := fmt.Sprint(objects(t, "helm", everyPart, formerKeep))
	for _, release := range []string{"0.11.0", "0.12.0"} {
		chart := t.TempDir()
		copyChart(t, chart)
		released, err := os.ReadFile("testdata/" + release + "/defaults.yaml")
		must(t, err)
		writeFile(t, chart+"/values.yaml", string(released))
		if got := fmt.Sprint(objects(t, chart, everyPart)); got != want {
			t.Errorf("%s: got %s\nwant %s", release, got, want)
		}
	}
}
