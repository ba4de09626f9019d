package lint

import (
	"regexp"
	"slices"
	"strings"
)

// openWords are the markers of unfinished work, in lower case. They are concatenated here, so that the
// rule does not match its own source.
var openWords = compileEach("to"+"do", "fix"+"me", "xx"+"x", "not "+"implemented", "un"+"implemented")

func leftOpen(t *Tree, report func(string, int, string)) {
	for _, f := range t.Files {
		if !strings.HasSuffix(f.Path, ".go") {
			continue
		}
		lower := []byte(f.Text) // strings.ToLower could move the offsets
		for i, c := range lower {
			if 'A' <= c && c <= 'Z' {
				lower[i] += 'a' - 'A'
			}
		}
		for _, word := range openWords {
			for _, at := range word.FindAllIndex(lower, -1) {
				report(f.Path, lineOf(f.Text, at[0]), "left open: "+f.Text[at[0]:at[1]])
			}
		}
	}
}

// machineWords match folders and download hosts that are specific to one machine.
var machineWords = compileEach(`/wo`+`rk/`, `/fa`+`rm/`, `/ro`+`ot/`, `/ho`+`me/[a-z]`, `/Us`+`ers/`,
	`proxy\.gol`+`ang\.org`, `registry\.np`+`mjs\.org`, `deb\.deb`+`ian\.org`)

func noMachine(t *Tree, report func(string, int, string)) {
	for _, f := range t.Files {
		for _, word := range machineWords {
			for _, at := range word.FindAllStringIndex(f.Text, -1) {
				report(f.Path, lineOf(f.Text, at[0]), "belongs to one machine: "+f.Text[at[0]:at[1]])
			}
		}
	}
}

// compileEach keeps the patterns apart, because regexp searches quickly only for one that begins with fixed text.
func compileEach(patterns ...string) (compiled []*regexp.Regexp) {
	for _, pattern := range patterns {
		compiled = append(compiled, regexp.MustCompile(pattern))
	}
	return compiled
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
