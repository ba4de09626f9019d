package deploy_test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"cloakroom/internal/nodefile"
	"cloakroom/internal/test/golden"
)

// everyPart turns on what deploy/kubernetes has in its folders, with placeholders.
const everyPart = "--set=createNamespace=true,gateway.enabled=true,backup.fingerprint=FINGERPRINT,backup.endpoint=https://s3.example.org," +
	"backup.continuous.to=s3://backups/cloakroom-continuous/,backup.nightly.to=s3://backups/cloakroom/,restore.from=s3://backups/cloakroom-continuous/"

// helm runs a command that needs no cluster.
func helm(t *testing.T, args ...string) (stdout string, err error) {
	if _, err := exec.LookPath("helm"); err != nil {
		t.Skip(err)
	}
	var stderr strings.Builder
	cmd := exec.Command("helm", args...)
	cmd.Env = append(os.Environ(), "KUBECONFIG="+os.DevNull)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%w: %s", err, &stderr)
	}
	return string(out), nil
}

// render returns the documents of each template.
func render(t *testing.T, flags ...string) map[string][]string {
	out, err := helm(t, append([]string{"template", "cloakroom", "helm", "--namespace=cloakroom", "--kube-version=1.30.0"}, flags...)...)
	must(t, err)
	files := map[string][]string{}
	for _, part := range strings.Split(out, "---\n# Source: cloakroom/templates/")[1:] {
		name, document, _ := strings.Cut(part, "\n")
		files[name] = append(files[name], strings.TrimSpace(document)+"\n")
	}
	for _, documents := range files {
		if strings.Contains(documents[0], "\nkind: NetworkPolicy\n") || strings.Contains(documents[0], "\nkind: PodDisruptionBudget\n") {
			slices.Reverse(documents) // Helm puts these before the object that they are about
		}
	}
	return files
}

// renderCustom renders the chart with every value changed, and returns the objects by KIND/NAME.
func renderCustom(t *testing.T) map[string]any {
	all := map[string]any{}
	for _, documents := range render(t, everyPart, "--namespace=people", "--values=testdata/values.yaml") {
		for _, text := range documents {
			m := decode(t, text)
			all[fmt.Sprint(m["kind"], "/", at(m, "metadata name"))] = m
		}
	}
	return all
}

// withSharedConfig makes a StatefulSet read config.yaml, which people without Helm edit.
func withSharedConfig(set string) string {
	set = regexp.MustCompile(`(?s) +# Each pod keeps the configuration .*?\n(    spec:\n)`).ReplaceAllString(set, "$1")
	return regexp.MustCompile(`downwardAPI: .*`).ReplaceAllString(set, "configMap: { name: cloakroom }")
}

func TestTheManifestsAreTheRenderedChart(t *testing.T) {
	files := render(t, everyPart)
	files["statefulset.yaml"][0] = withSharedConfig(files["statefulset.yaml"][0])
	for name, documents := range files {
		const head = "# Rendered from the chart in deploy/helm.\n"
		golden.Check(t, filepath.Join("kubernetes", name), []byte(head+strings.Join(documents, "---\n")))
	}
	top, _ := filepath.Glob("kubernetes/*.yaml")
	if byDefault := render(t, "--set=createNamespace=true"); len(byDefault) != len(top) {
		t.Errorf("the default has %d files, want those of %q", len(byDefault), top)
	}
}

func TestTheChartsValuesReachItsObjects(t *testing.T) {
	all := renderCustom(t)
	for name, m := range all {
		if at(m, "kind") == "Secret" || at(m, "kind") == "Job" || at(m, "metadata annotations helm.sh/hook") != nil {
			t.Errorf("%s could found a cluster, or hold a secret", name)
		}
		if text := fmt.Sprint(m); strings.Contains(text, "namespace:cloakroom") || strings.Contains(text, ".cloakroom.svc") {
			t.Errorf("%s names the default namespace", name)
		}
	}
	const template = " spec template spec"
	for _, pod := range []string{"StatefulSet/cloakroom" + template, "Deployment/gateway" + template, "Pod/cloakroom-restore spec",
		"Deployment/cloakroom-continuous-backup" + template, "CronJob/cloakroom-backup spec jobTemplate" + template} {
		expect(t, at(all, pod), map[string]any{
			"containers 0 image": "example.org:5000/cloakroom:1.2.3", "imagePullSecrets 0 name": "pull",
			"nodeSelector pool": "people", "tolerations 0 key": "people", "priorityClassName": "high",
		})
	}
	expect(t, at(all, "StatefulSet/cloakroom spec"), map[string]any{
		"replicas":                        5,
		"template metadata annotations a": "b",
		"template spec containers 0 resources limits memory":     "8Gi",
		"template spec containers 0 args 7":                      "/run/shares/1",
		"template spec volumes 3 secret secretName":              "shares",
		"volumeClaimTemplates 0 metadata":                        "map[name:data]",
		"volumeClaimTemplates 0 spec storageClassName":           "fast",
		"volumeClaimTemplates 0 spec resources requests storage": "100Gi",
	})
	expect(t, all, map[string]any{
		"ConfigMap/gateway data pods.yaml":                                                   "cloakroom: { addresses: [https://cloakroom-api.people.svc:8200] }",
		"CronJob/cloakroom-backup spec jobTemplate" + template + " containers 0 env 2 value": "https://second.example.org",

		"PrometheusRule/cloakroom spec":                                   documents(t, "prometheus/cloakroom-alerts.yml")[0],
		"PodMonitor/cloakroom metadata labels release":                    "monitoring",
		"Pod/cloakroom-restore spec containers 0 resources limits memory": "8Gi",
	})

	t.Setenv("POD_NAME", "cloakroom-0")
	t.Setenv("POD_NAMESPACE", "people")
	file, err := nodefile.Parse("node.yaml", []byte(at(all, "ConfigMap/cloakroom data node.yaml").(string)))
	must(t, err)
	got := fmt.Sprintln(file.Warnings, file.Cluster.ReadReplicas, file.Cluster.HandoverWindow, file.Memory.Lock, file.Limits.Connections)
	if want := "[] true 1h0m0s off 1000000\n"; got != want || !slices.Contains(file.CertificateHosts(), "people.example.org") {
		t.Errorf("node.yaml gives %q and %q, want %q and the further name", got, file.CertificateHosts(), want)
	}
}

func TestTheChartRefusesWrongValuesByName(t *testing.T) {
	for value, want := range map[string]string{
		"replica=4": "replica", "replicas=0": "replicas", "storage.size=20": "size", "image.repository=cloakroom:1": "repository",
		"config.api.listen=:1": "listen", "resources.limits.memory=2m": "memory", "backup.nightly.to=/backups": "nightly",
		"backup.nightly.to=s3://b/":            "backup.fingerprint",
		`podLabels.app\.kubernetes\.io/name=x`: "podLabels", "serviceAnnotations.api.a=b": "api", "updateStrategy.type=Recreate": "updateStrategy",
	} {
		if _, err := helm(t, "template", "helm", "--set", value); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want an error about %s", value, err, want)
		}
	}
}

func TestTheChartMountsAnOwnCertificateWhereTheNodeReadsIt(t *testing.T) {
	files := render(t, "--set=tlsSecret=own")
	t.Setenv("POD_NAME", "cloakroom-0")
	t.Setenv("POD_NAMESPACE", "cloakroom")
	file, err := nodefile.Parse("node.yaml", []byte(at(decode(t, files["config.yaml"][0]), "data node.yaml").(string)))
	must(t, err)
	expect(t, at(decode(t, files["statefulset.yaml"][0]), "spec template spec"), map[string]any{
		"containers 0 volumeMounts 4 mountPath": filepath.Dir(file.API.Key),
		"volumes 3 secret secretName":           "own",
	})
}
