package deploy_test

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// documents reads YAML files into the types of encoding/json.
func documents(t *testing.T, pattern string) (all []map[string]any) {
	files, _ := filepath.Glob(pattern)
	for _, file := range files {
		text, err := os.ReadFile(file)
		must(t, err)
		for part := range strings.SplitSeq(string(text), "\n---\n") {
			all = append(all, decode(t, part))
		}
	}
	return all
}

func decode(t *testing.T, text string) (document map[string]any) {
	var read map[string]any
	must(t, yaml.Unmarshal([]byte(text), &read))
	encoded, err := json.Marshal(read)
	must(t, err)
	must(t, json.Unmarshal(encoded, &document))
	return document
}

// at follows keys and indexes, separated by spaces. It returns nil if one is missing.
func at(value any, path string) any {
	for key := range strings.FieldsSeq(path) {
		object, _ := value.(map[string]any)
		list, _ := value.([]any)
		value = object[key]
		if i, err := strconv.Atoi(key); err == nil && i < len(list) {
			value = list[i]
		}
	}
	return value
}

func expect(t *testing.T, value any, wants map[string]any) {
	t.Helper()
	for path, want := range wants {
		if got := at(value, path); got == nil || fmt.Sprint(got) != fmt.Sprint(want) {
			t.Errorf("%s: got %v, want %v", path, got, want)
		}
	}
}

func TestKubernetesManifestsHaveMatchingSelectorsProbesAndHardening(t *testing.T) {
	all := map[string]any{}
	for _, m := range documents(t, "kubernetes/*.yaml") {
		all[fmt.Sprint(m["kind"], "/", at(m, "metadata name"))] = m
	}
	set := at(all, "StatefulSet/cloakroom spec")
	labels, pod := at(set, "template metadata labels"), at(set, "template spec")
	expect(t, set, map[string]any{"podManagementPolicy": "Parallel", "replicas": 3, "selector matchLabels": labels})
	expect(t, at(all, fmt.Sprint("Service/", at(set, "serviceName"), " spec")), map[string]any{
		"clusterIP": "None", "publishNotReadyAddresses": true, "selector": labels,
	})
	expect(t, all, map[string]any{
		"Namespace/cloakroom metadata labels pod-security.kubernetes.io/enforce": "restricted",

		"Service/cloakroom-api spec selector":                     labels,
		"Service/cloakroom spec selector":                         labels,
		"PodDisruptionBudget/cloakroom spec maxUnavailable":       1,
		"PodDisruptionBudget/cloakroom spec selector matchLabels": labels,
	})
	for _, name := range []string{"cloakroom", "cloakroom-api"} {
		if at(all, "Service/"+name+" spec publishNotReadyAddresses") != nil {
			t.Errorf("the Service %s leads to sealed pods", name)
		}
	}
	if at(all, "Service/cloakroom spec clusterIP") != nil {
		t.Error("kubectl cannot change the cluster IP of a released Service")
	}
	backup := documents(t, "kubernetes/backup/cronjob.yaml")
	expect(t, at(backup[1], "spec"), map[string]any{
		"podSelector matchLabels":                  labels,
		"ingress 0 from 0 podSelector matchLabels": at(backup[0], "spec jobTemplate spec template metadata labels"),
		"ingress 0 ports":                          "[map[port:8201]]",
	})
	expect(t, at(all, "NetworkPolicy/cloakroom spec"), map[string]any{
		"podSelector matchLabels":                  labels,
		"ingress 0 from 0 podSelector matchLabels": labels,
		"egress 0 to 0 podSelector matchLabels":    labels,
		"ingress 0 ports 2 port":                   8202,
		"ingress 1 ports":                          "[map[port:8200]]",
		"ingress 2 ports":                          "[map[port:8201]]",
	})
	expect(t, at(pod, "affinity podAntiAffinity requiredDuringSchedulingIgnoredDuringExecution 0"), map[string]any{
		"topologyKey": "kubernetes.io/hostname", "labelSelector matchLabels": labels,
	})
	expect(t, pod, map[string]any{
		"automountServiceAccountToken":        false,
		"enableServiceLinks":                  false,
		"terminationGracePeriodSeconds":       180, // a node takes up to 150
		"securityContext runAsNonRoot":        true,
		"securityContext seccompProfile type": "RuntimeDefault",
		"volumes 0 configMap name":            at(all, "ConfigMap/cloakroom metadata name"),
	})
	expect(t, at(pod, "containers 0"), map[string]any{
		"resources requests memory":                at(pod, "containers 0 resources limits memory"),
		"livenessProbe httpGet path":               "/livez",
		"readinessProbe httpGet path":              "/readyz?caught-up",
		"securityContext readOnlyRootFilesystem":   true,
		"securityContext allowPrivilegeEscalation": false,
		"securityContext capabilities drop":        "[ALL]",
	})
}

func TestComposeFileConfinesEachNode(t *testing.T) {
	file := documents(t, "compose/compose.yaml")[0]
	for i := range 3 {
		service := at(file, fmt.Sprint("services cloakroom-", i))
		expect(t, service, map[string]any{
			"read_only": true, "user": "65532:65532", "cap_drop": "[ALL]", "stop_grace_period": "180s",
			"memswap_limit": at(service, "mem_limit"), "ulimits memlock": -1, "ulimits core": 0,
			"ports": fmt.Sprintf("[127.0.0.1:82%d0:8200]", i),
		})
	}
}

func TestGatewayManifestsRunReadOnlyContainersWithoutCapabilities(t *testing.T) {
	service := at(documents(t, "compose/compose.gateway.yaml")[0], "services gateway")
	expect(t, service, map[string]any{
		"read_only": true, "cap_drop": "[ALL]", "memswap_limit": at(service, "mem_limit"), "ulimits core": 0,
		"ports": "[127.0.0.1:8300:8300]", "volumes": "[./gateway:/etc/cloakroom:ro,z]",
		"stop_grace_period": "30s", // a gateway takes up to 20
	})

	all := map[string]any{}
	for _, m := range documents(t, "kubernetes/gateway/*.yaml") {
		all[m["kind"].(string)] = m
	}
	labels, pod := at(all, "Deployment spec template metadata labels"), at(all, "Deployment spec template spec")
	expect(t, all, map[string]any{
		"Namespace metadata labels": "map[cloakroom/api:allow pod-security.kubernetes.io/enforce:restricted pod-security.kubernetes.io/warn:restricted]",

		"Deployment spec replicas":                      2,
		"Deployment spec selector matchLabels":          labels,
		"Service spec selector":                         labels,
		"PodDisruptionBudget spec selector matchLabels": labels,
		"NetworkPolicy spec podSelector matchLabels":    labels,
	})
	expect(t, pod, map[string]any{
		"automountServiceAccountToken":           false,
		"securityContext":                        at(documents(t, "kubernetes/backup/cronjob.yaml")[0], "spec jobTemplate spec template spec securityContext"),
		"containers 0 securityContext":           "map[allowPrivilegeEscalation:false capabilities:map[drop:[ALL]] readOnlyRootFilesystem:true]",
		"containers 0 resources requests memory": at(pod, "containers 0 resources limits memory"),
	})
}

func TestTheBackupDeploymentIsConfinedLikeTheCronJobAndSavesElsewhere(t *testing.T) {
	all := documents(t, "kubernetes/continuous-backup/*.yaml")
	cronJob := documents(t, "kubernetes/backup/cronjob.yaml")
	pod, nightly := at(all[0], "spec template spec"), at(cronJob[0], "spec jobTemplate spec template spec")
	labels := at(all[0], "spec template metadata labels")
	expect(t, all[0], map[string]any{"spec selector matchLabels": labels})
	expect(t, at(all[1], "spec"), map[string]any{
		"podSelector": at(cronJob[1], "spec podSelector"), "ingress 0 from 0 podSelector matchLabels": labels, "ingress 0 ports": "[map[port:8201]]",
	})
	for _, path := range []string{"automountServiceAccountToken", "securityContext", "containers 0 securityContext"} {
		expect(t, pod, map[string]any{path: at(nightly, path)})
	}
	if to := at(pod, "containers 0 args 2"); to == at(nightly, "containers 0 args 2") {
		t.Errorf("both save to %v", to)
	}
}

// Without a rule, a versioned bucket keeps erased people for good. S3 compares prefixes as plain text.
func TestTheManualsLifecycleRulesCoverEveryShippedPrefix(t *testing.T) {
	page, err := os.ReadFile("../docs/operate/backups-s3.md")
	must(t, err)
	manifests := fmt.Sprint(documents(t, "kubernetes/*/*.yaml"))
	destinations := regexp.MustCompile(`s3://[^/]+/(\S+/)`).FindAllStringSubmatch(manifests, -1)
	if len(destinations) == 0 {
		t.Fatal("no manifest saves to S3")
	}
	for _, destination := range destinations {
		if !strings.Contains(string(page), fmt.Sprintf(`"Filter": {"Prefix": %q}`, destination[1])) {
			t.Errorf("no rule covers %s", destination[0])
		}
	}
}
