package mailtemplate

import (
	"iter"
	"slices"
	"strings"

	"golang.org/x/net/html"
	"golang.org/x/net/html/atom"
)

// rawElements are those whose content the tokenizer returns as one text.
var rawElements = []atom.Atom{atom.Iframe, atom.Noembed, atom.Noframes, atom.Noscript, atom.Plaintext, atom.Script, atom.Style, atom.Textarea, atom.Title, atom.Xmp}

// token is a piece of HTML as the tokenizer reads it, which knows nothing of the elements around it.
type token struct {
	kind    html.TokenType
	start   int
	source  string
	element atom.Atom // of a tag, or the raw element whose content this text is
}

func (t token) isTag() bool {
	return t.kind == html.StartTagToken || t.kind == html.SelfClosingTagToken || t.kind == html.EndTagToken
}

// isEmptyTitle reports whether t is <title/>, which is common in SVG icons. HTML would take it for a start tag.
func (t token) isEmptyTitle() bool {
	return t.kind == html.SelfClosingTagToken && t.element == atom.Title
}

// tokenize returns the tokens of s, without a tag that is cut off at its end. It reads <title/> as SVG does.
func tokenize(s string, allowCDATA bool) iter.Seq[token] {
	return func(yield func(token) bool) {
		tokens := html.NewTokenizer(strings.NewReader(s))
		tokens.AllowCDATA(allowCDATA)
		var last token
		for kind := tokens.Next(); kind != html.ErrorToken; kind = tokens.Next() {
			start := last.start + len(last.source)
			next := token{kind: kind, start: start, source: s[start : start+len(tokens.Raw())]}
			if next.isTag() {
				name, _ := tokens.TagName()
				next.element = atom.Lookup(name)
			} else if last.isTag() && last.kind != html.EndTagToken && !last.isEmptyTitle() && slices.Contains(rawElements, last.element) {
				next.element = last.element
			}
			if next.isEmptyTitle() {
				tokens.NextIsNotRawText()
			}
			if !yield(next) {
				return
			}
			last = next
		}
	}
}
