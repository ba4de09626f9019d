package mailtemplate

import (
	"strings"

	"golang.org/x/net/html"
	"golang.org/x/net/html/atom"
)

// maxMarkupDepth allows a noscript in a conditional comment, and bounds the time that a mail takes.
const maxMarkupDepth = 3

// ambiguity follows the tokens of a document, and finds the first after which text may be something else for a mail program.
// Its rules come from the tree construction in the HTML Standard, section 13.2.6.
type ambiguity struct {
	foreign   bool // SVG or MathML has begun. Only a parser knows where it ends, because it may ignore the end tag.
	templates int  // at least as many as are open
}

// begins reports whether the ambiguity begins at t. depth counts the conditional comments and noscripts around t.
func (a *ambiguity) begins(t token, depth int) bool {
	switch {
	case t.isTag():
		return a.beginsAtTag(t, depth)
	case t.kind == html.CommentToken: // Outlook reads the markup in conditional comments, and SVG has CDATA
		inner := strings.TrimSuffix(strings.TrimPrefix(t.source, "<!--"), "-->")
		return strings.HasPrefix(t.source, "<![CDATA[") || strings.HasPrefix(inner, "[") && a.beginsIn(inner+">", depth+1)
	case t.element == 0 || !strings.Contains(t.source, "<"):
		return false
	case t.element == atom.Noscript: // it holds markup if scripts are off
		return a.beginsIn(t.source, depth+1)
	case a.foreign || a.templates > 0: // SVG and MathML have no raw elements, and a template ignores their tags after a col
		return t.element == atom.Title && markerLike.MatchString(t.source) || !isFreeOfTags(t.source)
	}
	return !isClosed(t.source, false)
}

func (a *ambiguity) beginsAtTag(t token, depth int) bool {
	opens := t.kind != html.EndTagToken
	switch t.element {
	case atom.Option, atom.Select, atom.Datalist: // a form would submit an option's text, and older parsers ignore most tags in a select
		return true
	case atom.Frameset: // it ignores the tags of raw elements
		return opens
	case atom.Svg, atom.Math:
		a.foreign = true
	case atom.Template:
		if opens {
			a.templates++
		} else if depth == 0 && a.templates > 0 {
			a.templates--
		}
		return opens && depth > 0
	}
	return false
}

// beginsIn is like begins, for a text that only some programs read as markup.
func (a *ambiguity) beginsIn(markup string, depth int) bool {
	if depth > maxMarkupDepth || !isClosed(markup, false) {
		return true
	}
	for t := range tokenize(markup, false) {
		if a.begins(t, depth) {
			return true
		}
	}
	return false
}

// isFreeOfTags reports whether s, read as markup, has only text, and comments and CDATA sections that end.
func isFreeOfTags(s string) bool {
	for _, allowCDATA := range []bool{false, true} {
		for t := range tokenize(s, allowCDATA) {
			if t.isTag() {
				return false
			}
		}
		if !isClosed(s, allowCDATA) {
			return false
		}
	}
	return true
}

// isClosed reports whether s, read as markup, leaves no tag, comment or raw element open.
func isClosed(s string, allowCDATA bool) bool {
	const probe = "<x-end>"
	var last token
	for t := range tokenize(s+probe, allowCDATA) {
		last = t
	}
	return last.kind == html.StartTagToken && last.start == len(s)
}
