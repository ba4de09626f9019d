package mailtemplate

import (
	"regexp"
	"slices"
	"strings"

	"golang.org/x/net/html"
	"golang.org/x/net/html/atom"

	"cloakroom"
)

var (
	markerLike = regexp.MustCompile(`[cC][kK][a-zA-Z2-7]{26}`)

	// blockElements end a line, and so a URL.
	blockElements = []atom.Atom{atom.Blockquote, atom.Body, atom.Br, atom.Dd, atom.Div, atom.Dt, atom.H1, atom.H2, atom.H3, atom.H4, atom.H5, atom.H6, atom.Hr, atom.Li,
		atom.P, atom.Pre, atom.Table, atom.Td, atom.Th, atom.Title, atom.Tr}
)

// parseHTML finds the markers in the text that a reader sees: none in a tag, a comment, a style or a script.
//
// Mail programs do not all parse alike. What is text for one may be an attribute for another, such as the src of an image.
// After the first construct that can be parsed in two ways, markers get a placeholder label instead of the name.
// So do those in a template, which is not shown.
func parseHTML(s string) text {
	var visible strings.Builder
	places := map[int]place{} // by each marker's offset in visible
	var ambiguous ambiguity
	unsure := false
	for t := range tokenize(s, false) {
		unsure = unsure || ambiguous.begins(t, 0)
		switch {
		case t.kind != html.TextToken:
			if slices.Contains(blockElements, t.element) {
				visible.WriteByte('\n')
			}
			visible.WriteByte(boundary)
		case t.element == 0 || t.element == atom.Title:
			addVisible(&visible, places, t, unsure || ambiguous.templates > 0)
		}
	}
	result := text{source: s}
	for _, m := range parseText(visible.String()).markers {
		if found, written := places[m.at]; written { // skip a marker that is spelt with HTML entities
			m.at, m.onlyLabel = found.at, found.onlyLabel
			result.markers = append(result.markers, m)
		}
	}
	return result
}

// place is where a marker is in the source.
type place struct {
	at        int
	onlyLabel bool
}

// addVisible adds a text with its entities decoded, and notes where its markers are.
func addVisible(visible *strings.Builder, places map[int]place, t token, onlyLabel bool) {
	from := 0
	for _, found := range markerLike.FindAllStringIndex(t.source, -1) {
		before := t.source[from:found[0]]
		visible.WriteString(html.UnescapeString(before))
		if !strings.HasSuffix(before, "<") { // in a title, the name "/title" would complete the end tag
			places[visible.Len()] = place{t.start + found[0], onlyLabel}
		}
		from = found[0] + cloakroom.MarkerLen
		visible.WriteString(t.source[found[0]:from])
	}
	visible.WriteString(html.UnescapeString(t.source[from:]))
}
