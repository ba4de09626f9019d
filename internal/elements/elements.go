// Package elements holds the scripts that the browser listener and the gateway serve.
//
// `make elements` generates both from client/js/browser. They are committed,
// so that a build needs only Go, and `make clients` fails if one is out of date.
package elements

import (
	_ "embed" // for the scripts
	"strings"
)

//go:embed cloakroom.js
var script string

//go:embed gateway.js
var gatewayScript string

// Script returns the script that defines the elements cloak-name and cloak-form.
func Script() string { return withoutNotice(script) }

// GatewayScript returns the script that shows names in place of markers, and defines cloak-name without a grant.
func GatewayScript() string { return withoutNotice(gatewayScript) }

// withoutNotice removes the first line, which says that the file is generated.
func withoutNotice(file string) string {
	_, code, _ := strings.Cut(file, "\n")
	return code
}
