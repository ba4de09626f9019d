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

	// rawElements are those whose content the tokenizer returns as one text.
	rawElements = []atom.Atom{atom.Iframe, atom.Noembed, atom.Noframes, atom.Noscript, atom.Plaintext, atom.Script, atom.Style, atom.Textarea, atom.Title, atom.Xmp}
	// blockElements end a line, and so a URL.
	blockElements = []atom.Atom{atom.Blockquote, atom.Body, atom.Br, atom.Dd, atom.Div, atom.Dt, atom.H1, atom.H2, atom.H3, atom.H4, atom.H5, atom.H6, atom.Hr, atom.Li,
		atom.P, atom.Pre, atom.Table, atom.Td, atom.Th, atom.Title, atom.Tr}
)

// parseHTML finds the markers in the text that a reader sees: none in a tag, a comment, a style or a script.
//
// Mail programs do not all parse alike. What is text for one may be an attribute for another, such as the src of an image.
// After the first construct that can be parsed in two ways, markers get a placeholder label instead of the name.
func parseHTML(s string) (t text) {
	var visible strings.Builder
	offsets := map[int]int{} // maps each marker's offset in visible to its offset in s
	var raw atom.Atom        // the raw element whose content comes next
	unsure := len(s)
	tokens := html.NewTokenizer(strings.NewReader(s))
	for start, end := 0, 0; ; start = end {
		kind := tokens.Next()
		end += len(tokens.Raw())
		source, within, differs := s[start:end], raw, false
		raw = 0
		switch kind {
		case html.ErrorToken:
			t.source = s
			for _, m := range parseText(visible.String()).markers {
				if at, written := offsets[m.at]; written { // skip a marker that is spelt with HTML entities
					t.markers = append(t.markers, marker{at, m.id, at >= unsure})
				}
			}
			return t
		case html.TextToken:
			differs = within != 0 && !isClosed(source)
			if within == 0 || within == atom.Title {
				addVisible(&visible, offsets, source, start)
			}
		case html.CommentToken: // Outlook reads the markup in conditional comments, and SVG has CDATA
			inner := strings.TrimSuffix(strings.TrimPrefix(source, "<!--"), "-->")
			differs = strings.HasPrefix(source, "<![CDATA[") || strings.HasPrefix(inner, "[") && !isClosed(inner+">")
			visible.WriteByte(boundary)
		default:
			name, _ := tokens.TagName()
			element := atom.Lookup(name)
			differs = element == atom.Option // a form would submit the option's text, with the name in it
			if kind != html.EndTagToken && slices.Contains(rawElements, element) {
				raw = element
			}
			if slices.Contains(blockElements, element) {
				visible.WriteByte('\n')
			}
			visible.WriteByte(boundary)
		}
		if differs {
			unsure = min(unsure, start)
		}
	}
}

// addVisible adds a text with its entities decoded, and notes where its markers are.
func addVisible(visible *strings.Builder, offsets map[int]int, source string, start int) {
	from := 0
	for _, found := range markerLike.FindAllStringIndex(source, -1) {
		visible.WriteString(html.UnescapeString(source[from:found[0]]))
		offsets[visible.Len()], from = start+found[0], found[0]+cloakroom.MarkerLen
		visible.WriteString(source[found[0]:from])
	}
	visible.WriteString(html.UnescapeString(source[from:]))
}

// isClosed reports whether s, read as markup, leaves no tag, comment or raw element open.
func isClosed(s string) bool {
	const probe = "<x-end>"
	if !strings.Contains(s, "<") {
		return true
	}
	closed := false
	for tokens := html.NewTokenizer(strings.NewReader(s + probe)); ; {
		kind := tokens.Next()
		if kind == html.ErrorToken {
			return closed
		}
		closed = kind == html.StartTagToken && string(tokens.Raw()) == probe
	}
}
