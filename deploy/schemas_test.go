package deploy_test

import (
	"encoding/json"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/santhosh-tekuri/jsonschema/v6"
)

// published reads a JSON file of a Go module. The module is in no go.mod, because nothing
// of it is compiled. So its checksum is pinned here.
func published(t *testing.T, module, sum, file string) (document map[string]any) {
	if os.Getenv("DIST") == "" {
		t.Skip("`make packages` runs this test")
	}
	download := exec.Command("go", "mod", "download", "-json", module)
	download.Dir = t.TempDir()
	out, err := download.Output()
	var got struct{ Dir, Sum string }
	if err != nil || json.Unmarshal(out, &got) != nil || got.Sum != sum {
		t.Fatalf("download %s with %s: %v\n%s", module, sum, err, out)
	}
	text, err := os.ReadFile(filepath.Join(got.Dir, file))
	must(t, err)
	must(t, json.Unmarshal(text, &document))
	return document
}

// validate wants the document accepted, and refused with an unknown key at that path.
func validate(t *testing.T, c *jsonschema.Compiler, location string, document any, path string) {
	schema, err := c.Compile(location)
	must(t, err)
	must(t, schema.Validate(document))
	at(document, path).(map[string]any)["misspelt"] = true
	if schema.Validate(document) == nil {
		t.Errorf("%s accepts an unknown key", location)
	}
}

func TestComposeFileFitsTheSpecification(t *testing.T) {
	c := jsonschema.NewCompiler()
	must(t, c.AddResource("compose.json", published(t, "github.com/compose-spec/compose-go/v2@v2.9.0",
		"h1:UHSv/QHlo6QJtrT4igF1rdORgIUhDo1gWuyJUoiNNIM=", "schema/compose-spec.json")))
	validate(t, c, "compose.json", documents(t, "compose/compose.yaml")[0], "services cloakroom-0")
	validate(t, c, "compose.json", documents(t, "compose/compose.gateway.yaml")[0], "services gateway")
}

func TestManifestsFitTheOldestSupportedKubernetes(t *testing.T) {
	definitions := published(t, "k8s.io/kubernetes@v1.30.14",
		"h1:MrlKXh9uhLIJpyxOeXhcndzRVSvwiV9iJ8NgH8nqPsg=", "api/openapi-spec/swagger.json")["definitions"].(map[string]any)
	byKind := map[[2]any]string{}
	for name, d := range definitions {
		d := d.(map[string]any)
		if d["properties"] != nil {
			d["additionalProperties"] = false
		}
		if d["format"] == "int-or-string" {
			d["type"] = []any{"integer", "string"}
		}
		if kind, ok := at(d, "x-kubernetes-group-version-kind 0").(map[string]any); ok {
			version := strings.TrimPrefix(kind["group"].(string)+"/"+kind["version"].(string), "/")
			byKind[[2]any{version, kind["kind"]}] = name
		}
	}
	c := jsonschema.NewCompiler()
	c.DefaultDraft(jsonschema.Draft4)
	must(t, c.AddResource("kubernetes.json", map[string]any{"definitions": definitions}))
	for _, m := range slices.Concat(documents(t, "kubernetes/*.yaml"), documents(t, "kubernetes/*backup/*.yaml"), documents(t, "kubernetes/restore/*.yaml"), documents(t, "kubernetes/gateway/*.yaml")) {
		validate(t, c, "kubernetes.json#/definitions/"+byKind[[2]any{m["apiVersion"], m["kind"]}], m, "metadata")
	}
	changed := slices.Collect(maps.Values(renderCustom(t)))
	for _, m := range slices.AppendSeq(changed, maps.Values(objects(t, "helm", everyPart, "--values=testdata/platform.yaml"))) {
		if at(m, "apiVersion") != "monitoring.coreos.com/v1" {
			validate(t, c, "kubernetes.json#/definitions/"+byKind[[2]any{at(m, "apiVersion"), at(m, "kind")}], m, "metadata")
		}
	}
}

func TestTheChartsMonitorsFitThePrometheusOperator(t *testing.T) {
	all := renderCustom(t)
	for name, kind := range map[string]string{"PodMonitor/cloakroom": "podmonitors", "PodMonitor/gateway": "podmonitors", "PrometheusRule/cloakroom": "prometheusrules"} {
		definition := published(t, "github.com/prometheus-operator/prometheus-operator@v0.80.1",
			"h1:jeqy9C8ku5coMThZh/cVrB5FwJHlV98jvnSeVnQKCQw=", "jsonnet/prometheus-operator/"+kind+"-crd.json")
		schema := at(definition, "spec versions 0 schema openAPIV3Schema")
		refuseUnknownKeys(schema)
		c := jsonschema.NewCompiler()
		must(t, c.AddResource("crd.json", schema))
		validate(t, c, "crd.json", all[name], "spec")
	}
}

func refuseUnknownKeys(schema any) {
	object, _ := schema.(map[string]any)
	for _, inner := range object {
		refuseUnknownKeys(inner)
	}
	if object["properties"] != nil {
		object["additionalProperties"] = false
	}
}
