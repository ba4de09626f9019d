// Package surface lists the released interfaces of Cloakroom: Go names, commands, settings, HTTP
// routes and metrics. Its test compares each list with a file in api/, as Go does with
// api/go1.txt. Only tests use it.
//
// Each fact is one line, and lines are compared whole. Facts are split so that a compatible change
// adds a line and changes none: a flag, a struct field and a member of an answer each have their
// own line, while the methods of an interface, or the required members of a request, share one.
package surface

import (
	"maps"
	"slices"
	"strings"
)

// Compare returns the released lines that are gone, and the present lines that are not yet
// released. A changed line appears in both.
func Compare(released, present []string) (gone, added []string) {
	return without(released, present), without(present, released)
}

// without returns the lines of a that b lacks, sorted, each once.
func without(a, b []string) []string {
	there := make(map[string]bool, len(b))
	for _, line := range b {
		there[line] = true
	}
	var rest []string
	for _, line := range a {
		if !there[line] {
			rest = append(rest, line)
		}
	}
	slices.Sort(rest)
	return slices.Compact(rest)
}

// Lines returns the facts in the text of a file: all but comments and empty
// lines.
func Lines(text string) []string {
	_, lines := split(text)
	return lines
}

// Add returns the text of a file with further facts, sorted, below its comments.
// It never removes a fact: a person must do that.
func Add(text string, added []string) string {
	comments, lines := split(text)
	lines = append(lines, added...)
	slices.Sort(lines)
	return strings.Join(append(comments, slices.Compact(lines)...), "\n") + "\n"
}

func split(text string) (comments, lines []string) {
	for line := range strings.Lines(text) {
		line = strings.TrimRight(line, "\r\n")
		switch {
		case strings.HasPrefix(line, "#"):
			comments = append(comments, line)
		case line != "":
			lines = append(lines, line)
		}
	}
	return comments, lines
}

// sorted returns the keys of a set.
func sorted(set map[string]bool) []string { return slices.Sorted(maps.Keys(set)) }
