package main

import (
	"os"
	"runtime/debug"
	"testing"
	"testing/fstest"
)

func TestTheConsolesLibraryIsInTheNoticesAndTheSBOM(t *testing.T) {
	scripts, err := embeddedScripts(os.DirFS("../.."))
	check(t, err)
	if len(scripts) != 1 {
		t.Fatalf("got %d scripts, want lit-html", len(scripts))
	}
	scripts[0].licences = recognize(scripts[0].texts)
	contains(t, string(notices(scripts)), "npm package lit-html", "lit-html@3.3.3: LICENSE", "Redistribution and use")
	sbom, err := new(release).sbom(&program{}, &debug.BuildInfo{}, scripts)
	check(t, err)
	contains(t, string(sbom), `"purl": "pkg:npm/lit-html@3.3.3"`, `"BSD-3-Clause"`)

	if scripts, err := embeddedScripts(fstest.MapFS{}); err != nil || scripts != nil {
		t.Errorf("a release without a console: got %v, %v", scripts, err)
	}
	unlicensed := fstest.MapFS{consoleFolder + "/static/lit-html.js": {Data: []byte(`(t.litHtmlVersions??=[]).push("3.3.3")`)}}
	if _, err := embeddedScripts(unlicensed); err == nil {
		t.Error("a script without its licence was accepted")
	}
}
