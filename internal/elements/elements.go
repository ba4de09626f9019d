// Package elements holds the script that the browser listener serves.
//
// `make elements` generates cloakroom.js from client/js/browser. The result is committed,
// so that a build needs only Go, and `make clients` fails if it is out of date.
package elements

import _ "embed" // for Script

// Script defines the elements cloak-name and cloak-form.
//
//go:embed cloakroom.js
var Script string
