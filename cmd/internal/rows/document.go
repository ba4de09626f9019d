package rows

import (
	"bytes"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/go-json-experiment/json/jsontext"
)

// These match the names of members, after [Fold].
var (
	peopleName = regexp.MustCompile(`(users|people|persons|members|customers|contacts|employees|subscribers)$`)
	countName  = regexp.MustCompile(`^((@odata\.|user)?count|` +
		`total(count|results|size|items|elements|entries|records|users)?)$`)
	pagingName = regexp.MustCompile(`^(meta(data)?|pagination|paging|page(info)?|resultinfo)$`)
	offsetName = regexp.MustCompile(`^(offset|limit|start|page|next)`)
	groupName  = regexp.MustCompile(`(groups|teams|organi[sz]ations|companies)$`) // they have addresses too
)

// personMember matches a member that hardly any object but a person has.
var personMember = regexp.MustCompile(`(?i)"(e_?mail|(user|first|last)_?name)"\s*:`)

// document is what a [jsonSplitter] has seen around the list that it reads.
type document struct {
	records     int       // in the list, or in all lists of a file with several pages
	total       statement // the largest member named just "total", which can also be an amount
	count       statement // the largest other count beside a list
	hasCurrency bool
	hasOffset   bool // or another sign of paging
	otherLists  int  // of people
}

// statement is a member that states a number of people.
type statement struct {
	people int
	name   string
	line   int
}

// observe records what a member beside the list says about its length.
func (d *document) observe(name string, line int, value []byte) {
	folded := Fold(name)
	d.hasCurrency = d.hasCurrency || strings.HasPrefix(folded, "currency")
	d.hasOffset = d.hasOffset || offsetName.MatchString(folded)
	largest := &d.count
	if folded == "total" {
		largest = &d.total
	}
	if people := statedCount(name, value); people > largest.people {
		*largest = statement{people, name, line}
	}
}

// stated returns the largest count that probably means people.
func (d *document) stated() statement {
	isComplete := d.count.people == d.records && !d.hasOffset
	if d.hasCurrency || isComplete || d.count.people > d.total.people {
		return d.count
	}
	return d.total
}

// skipMember reads the value of a member that does not lead to the list, and warns if that holds people.
func (c *jsonSplitter) skipMember(name string) error {
	first := c.firstObject()
	line := c.line
	isNamed := peopleName.MatchString(Fold(name))
	hasPerson := personMember.Match(first) && !groupName.MatchString(Fold(name))
	if first != nil && (isNamed || hasPerson) {
		c.warnOfList(line, name, isNamed)
	}
	value, err := c.value()
	c.document.observe(name, line, value)
	return err
}

// firstObject returns the beginning of the first element if the next value is a list of objects, and else nil.
func (c *jsonSplitter) firstObject() []byte {
	const size = 1 << 10
	if c.peek() != '[' {
		return nil
	}
	for len(c.buf.data) < size && c.buf.fill() {
	}
	text := bytes.TrimSpace(c.buf.data[1:])
	if !bytes.HasPrefix(text, []byte("{")) {
		return nil
	}
	n, _ := new(extent).scan(text[:min(len(text), size)])
	return text[:n]
}

// warnOfList warns of another list of people. It quotes only a name that says so or that looks like a column's,
// because any other can be personal data.
func (c *jsonSplitter) warnOfList(line int, name string, isNamed bool) {
	c.document.otherLists++
	if c.document.otherLists > maxDoubts {
		return
	}
	compared := name
	if isNamed {
		compared = strings.ToLower(name)
	}
	if !columnLike.MatchString(compared) {
		name = "NAME"
	}
	path := strings.Join(append(slices.Clone(c.path[:c.depth-1]), name), ".")
	c.note(fmt.Sprintf("warning: line %d has another list that may hold people, and is left out: "+
		"import it in a run of its own, with --list %s", line, path))
}

// statedCount returns the number of people that a member states, as "count" and "meta.total" do, or 0.
func statedCount(name string, value []byte) int {
	if countName.MatchString(Fold(name)) {
		count, _ := strconv.Atoi(strings.TrimSuffix(string(bytes.Trim(value, `"`)), ".0"))
		return count
	}
	most := 0
	if pagingName.MatchString(Fold(name)) && jsontext.Value(value).Kind() == '{' && jsontext.Value(value).IsValid() {
		for name, inner := range members(value) {
			if inner[0] != '{' {
				most = max(most, statedCount(string(name), inner))
			}
		}
	}
	return most
}

// checkCount warns at the end of the file if that states more people than it has.
func (c *jsonSplitter) checkCount() {
	records := c.document.records
	if s := c.document.stated(); s.people > records {
		c.note(fmt.Sprintf("warning: line %d counts %d people in %q, but the list has %d: "+
			"if the file is one page of an export, import the other pages too", s.line, s.people, s.name, records))
	}
}
