package lint

import (
	"regexp"
	"slices"
	"strings"
)

// openWords matches the markers of unfinished work. They are concatenated here, so that the
// rule does not match its own source.
var openWords = regexp.MustCompile(`(?i)(` + strings.Join([]string{
	"TO" + "DO", "FIX" + "ME", "XX" + "X", "not " + "implemented", "un" + "implemented",
}, "|") + `)`)

func leftOpen(t *Tree, report func(string, int, string)) {
	for _, f := range t.Files {
		if !strings.HasSuffix(f.Path, ".go") {
			continue
		}
		for _, at := range openWords.FindAllStringIndex(f.Text, -1) {
			report(f.Path, lineOf(f.Text, at[0]), "left open: "+f.Text[at[0]:at[1]])
		}
	}
}

// machineWords matches folders and download hosts that are specific to one machine.
var machineWords = regexp.MustCompile(strings.Join([]string{
	`/(wo` + `rk|fa` + `rm)/`, `/ro` + `ot/`, `/ho` + `me/[a-z]`, `/Us` + `ers/`,
	`proxy\.gol` + `ang\.org`, `registry\.np` + `mjs\.org`, `deb\.deb` + `ian\.org`,
}, "|"))

func noMachine(t *Tree, report func(string, int, string)) {
	for _, f := range t.Files {
		for _, at := range machineWords.FindAllStringIndex(f.Text, -1) {
			report(f.Path, lineOf(f.Text, at[0]), "belongs to one machine: "+f.Text[at[0]:at[1]])
		}
	}
}

// designed lists the packages that must explain their decisions in a DESIGN.md.
var designed = []string{
	"securemem", "securemem/keyring", "cluster", "cluster/command", "cluster/state", "cluster/directory",
	"cluster/replica", "cluster/wire", "cluster/confirm", "cluster/gossip", "node", "node/subjects", "node/internal/handover", "node/admin", "node/policy", "node/audit", "node/record", "node/api", "node/operator", "bench",
}

func design(t *Tree, report func(string, int, string)) {
	for _, f := range t.goFiles(false) {
		if slices.Contains(designed, f.Package) && !t.paths[f.Package+"/DESIGN.md"] {
			report(f.Package, 0, "has no DESIGN.md")
		}
	}
}
