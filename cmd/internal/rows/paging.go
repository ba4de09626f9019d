package rows

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// These match the names of members, after [Fold].
var (
	pagingName = regexp.MustCompile(`^((response)?meta(data)?|pagination|paging|page(info)?|(result)?info|details|links|cursors?)$`)
	countName  = regexp.MustCompile(`^((@odata\.|user)?count|` +
		`total(count|results?|size|items|elements|entries|records|rows|users)?)$`)
	pagesName  = regexp.MustCompile(`^(totalpages|pagecount|lastpage)$`)
	offsetName = regexp.MustCompile(`^(offset|limit|start|page|next)`)
	nextName   = regexp.MustCompile(`^((@?odata\.)?next(page|records)?(link|token|cursor|ur[il]|marker|offset)?|` +
		`(pagination|continuation)token|lastevaluatedkey)$`)
	moreName = regexp.MustCompile(`^(has(more|next)(pages?)?|more(results|records)?|(is)?truncated)$`)
)

// paging is what the members beside a list say about its length.
type paging struct {
	documents   int
	total       statement // the largest member named just "total", which can also be an amount
	count       statement // the largest other count of people
	pages       statement // the largest count of pages
	hasCurrency bool
	hasOffset   bool // or another sign of paging

	// Of the latest document:
	next   statement // a link or a flag that announces another page
	isLast bool      // a flag denies that, as Zendesk's does beside a link
}

// statement is a member that says something about the list.
type statement struct {
	number int
	name   string
	line   int
}

func (p *paging) beginPage() {
	p.documents++
	p.next = statement{}
	p.isLast = false
}

// observe records a member, whose value is the text of its first token.
func (p *paging) observe(name string, line int, value string) {
	folded := Fold(name)
	p.hasCurrency = p.hasCurrency || strings.HasPrefix(folded, "currency")
	p.hasOffset = p.hasOffset || offsetName.MatchString(folded)
	number, _ := strconv.Atoi(strings.TrimSuffix(value, ".0"))
	s := statement{number, name, line}
	switch {
	case folded == "total":
		p.total.raise(s)
	case countName.MatchString(folded):
		p.count.raise(s)
	case pagesName.MatchString(folded):
		p.pages.raise(s)
	case moreName.MatchString(folded) && value == "false":
		p.isLast = true
	case moreName.MatchString(folded) && value == "true",
		nextName.MatchString(folded) && !slices.Contains([]string{"", "null", "false", "0", "-1"}, value):
		p.next = s
	}
}

func (s *statement) raise(other statement) {
	if other.number > s.number {
		*s = other
	}
}

// sign describes what shows that there are more people than records, or returns "".
func (p *paging) sign(records int) string {
	people := p.total
	isComplete := p.count.number == records && !p.hasOffset
	if p.hasCurrency || isComplete || p.count.number > p.total.number {
		people = p.count
	}
	switch {
	case people.number > records:
		return fmt.Sprintf("line %d counts %d people in %q, but the list has %d", people.line, people.number, people.name, records)
	case p.pages.number > p.documents:
		return fmt.Sprintf("line %d counts %d pages in %q", p.pages.line, p.pages.number, p.pages.name)
	case p.next.name != "" && !p.isLast:
		return fmt.Sprintf("line %d announces more people in %q", p.next.line, p.next.name)
	}
	return ""
}
