// Package elements holds the scripts that the browser listener and the gateway serve.
//
// `make elements` generates both from client/js/browser. They are committed,
// so that a build needs only Go, and `make clients` fails if one is out of date.
package elements

import _ "embed" // for the scripts

// Script defines the elements cloak-name and cloak-form.
//
//go:embed cloakroom.js
var Script string

// GatewayScript shows names in place of markers, and defines cloak-name without a grant.
//
//go:embed gateway.js
var GatewayScript string
