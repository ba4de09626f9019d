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
	svgs      int  // at least as many as are open
	templates int  // at least as many as are open
	foreign   bool // SVG or MathML has begun in a way after which a parser may ignore its end tag
	inTitle   bool // a program that reads <title/> as HTML is still in that title
}

// begins reports whether the ambiguity begins at t. depth counts the conditional comments and noscripts around t.
func (a *ambiguity) begins(t token, depth int) bool {
	switch {
	case a.inTitle && t.kind == html.EndTagToken && t.element == atom.Title: // all programs agree again
		a.inTitle = false
		return false
	case a.inTitle && strings.Contains(strings.ToLower(t.source), "</title"):
		return true
	case t.isTag():
		return a.beginsAtTag(t, depth)
	case t.kind == html.CommentToken: // Outlook reads the markup in conditional comments, and SVG has CDATA
		inner := strings.TrimSuffix(strings.TrimPrefix(t.source, "<!--"), "-->")
		return strings.HasPrefix(t.source, "<![CDATA[") || strings.HasPrefix(inner, "[") && a.beginsIn(inner+">", depth+1)
	case t.element == 0 || !strings.Contains(t.source, "<"):
		return false
	case t.element == atom.Noscript: // it holds markup if scripts are off
		return a.beginsIn(t.source, depth+1)
	case a.foreign || a.svgs > 0 || a.templates > 0: // SVG and MathML have no raw elements, and a template ignores their tags after a col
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
	case atom.Title:
		a.inTitle = a.inTitle || t.isEmptyTitle()
	case atom.Math:
		a.foreign = true
	case atom.Foreignobject, atom.Desc: // an HTML element that stays open in them makes a parser ignore </svg>
		a.foreign = a.foreign || a.svgs > 0 && t.kind == html.StartTagToken
	case atom.Svg:
		if t.kind == html.StartTagToken {
			a.svgs++
		} else if !opens && a.allSeeEndTag(depth) && a.svgs > 0 {
			a.svgs--
		}
	case atom.Template:
		if opens {
			a.templates++
		} else if a.allSeeEndTag(depth) && a.templates > 0 {
			a.templates--
		}
		return opens && depth > 0
	}
	return false
}

// allSeeEndTag reports whether every program takes an end tag at this place for one.
func (a *ambiguity) allSeeEndTag(depth int) bool { return depth == 0 && !a.inTitle }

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
		if t.isEmptyTitle() {
			return false
		}
		last = t
	}
	return last.kind == html.StartTagToken && last.start == len(s)
}
