package node

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"

	"cloakroom/internal/sysapi"
	"cloakroom/internal/test/described"
	"cloakroom/internal/test/golden"
	"cloakroom/node/internal/admin"
)

const referenceHead = "# The operator API\n\n" +
	"This reference lists the calls of the operator port. [operator.yaml](../operator.yaml) specifies their bodies, answers and errors.\n\n" +
	"Send a principal's token as `Authorization: Bearer …`. Its grant must have one of the actions under \"needs\". A call with an\n" +
	"empty cell needs no token. Verify the node's certificate by its [fingerprint](../operate/tls.md#reach-another-machines-operator-port).\n\n" +
	"`go test ./node -run TestOperatorReference -update` generates this reference from the endpoints in `internal/sysapi`.\n\n" +
	"| call | needs | what it does |\n|---|---|---|\n"

// Every call that a node registers appears exactly once in the reference and in operator.yaml.
func TestOperatorReference(t *testing.T) {
	t.Parallel()
	mux := (&Node{authorizer: admin.NewAuthorizer(admin.Config{})}).operatorCalls()
	routes := mux.Routes()
	slices.SortStableFunc(routes, func(a, b sysapi.Route) int { return cmp.Compare(a.Path, b.Path) })
	spec, page := described.Load(t, "../docs/operator.yaml"), referenceHead
	for _, r := range routes {
		call, needs := "`"+r.Method+" "+r.Path+"`", strings.ReplaceAll(strings.Trim(fmt.Sprint(r.Needs), "[]"), " ", ", ")
		if r.AnyToken {
			needs = "any token"
		}
		if r.Name == "" || r.Doc == "" || strings.Contains(page, "| "+call) {
			t.Errorf("%s has no Name, has no Doc, or is registered twice", call)
		}
		if item := spec.Paths.Value(r.Path); strings.HasPrefix(r.Path, "/v1/") && (item == nil || item.GetOperation(r.Method) == nil) {
			t.Errorf("docs/operator.yaml lacks %s", call)
		}
		page += fmt.Sprintf("| %s | %s | %s |\n", call, needs, r.Doc)
	}
	const path = "../docs/reference/operator-api.md"
	golden.Check(t, path, []byte(page))
}
