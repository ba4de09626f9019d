package nodefile_test

import (
	"slices"
	"strings"
	"testing"

	"cloakroom/internal/nodefile"
)

func TestOnlyTaggedValuesComeFromTheEnvironment(t *testing.T) {
	t.Setenv("POD", "c-1")
	t.Setenv("COUNT", "4")
	t.Setenv("ODD", "/a: ${POD}\nlog: x")
	f := parse(t, `
node: { name: !env "${POD}", data: "/srv/${POD}" }
api: { tls: internal, names: !env "Vault.${POD}.svc, 10.0.0.1 fd00::1" }
cluster:
  advertise: !env ${POD}.nodes-${COUNT}:8202 # comment
  shards: !env ${COUNT}
audit:
  file: !env ${ODD}
`)
	got := append([]string{f.Node.Name, f.Node.Data, f.Cluster.Advertise, f.Audit.File}, f.API.Names...)
	want := []string{"c-1", "/srv/${POD}", "c-1.nodes-4:8202", "/a: ${POD}\nlog: x", "vault.c-1.svc", "10.0.0.1", "fd00::1"}
	if !slices.Equal(got, want) || f.Cluster.Shards != 4 {
		t.Errorf("got %q and %d shards, want %q and 4", got, f.Cluster.Shards, want)
	}
}

func TestBadEnvTagsAndAPINamesAreRejectedWithoutQuotingVariables(t *testing.T) {
	t.Setenv("EMPTY", "")
	t.Setenv("WRONG", "private")
	t.Setenv("LONG", strings.Repeat("x", nodefile.MaxBytes))
	for line, want := range map[string]string{
		`log: { level: !env "${EMPTY}" }`:        "line 5: log.level: the environment variable EMPTY is empty",
		`log: { level: !env "${WRONG}" }`:        "want debug",
		`log: { level: !env "${LONG}${LONG}" }`:  "more than 65536 bytes",
		`log: { level: !env WRONG }`:             "as ${NAME}",
		`log: { level: !env "$WRONG" }`:          "as ${NAME}",
		`log: { level: !env "${EMPTY:-info}" }`:  "as ${NAME}",
		`log: { level: !env [a] }`:               "line 5: this tag is not supported",
		"log:\n  level: !env":                    "log.level",
		`api: { names: a }`:                      "without `api.tls: internal`",
		`api: { tls: internal, names: "a:8200"}`: "without ports",
		`api: { tls: internal, names: "*.a" }`:   "DNS names",
	} {
		_, err := nodefile.Parse("n.yaml", []byte(minimal+line))
		if got := strings.Join(lines(err), "\n"); !strings.Contains(got, want) || strings.Contains(got, "private") {
			t.Errorf("%s: got %q, want %q", line, got, want)
		}
	}
}

func TestJoinNamesPrefersClusterJoinToAPINames(t *testing.T) {
	f, err := nodefile.Parse("n.yaml", []byte("node: { name: n1, data: d }\napi: { tls: internal, names: all }\ncluster: { advertise: \"n1:9\", join: \"peers:7\" }\n"))
	if err != nil {
		t.Fatal(err)
	}
	if got := f.JoinNames(); !slices.Equal(got, []string{"peers:7"}) {
		t.Errorf("got %v", got)
	}
}
