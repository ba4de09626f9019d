package rows

import (
	"bytes"
	"encoding/json/jsontext"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// These match the names of members, after [Fold].
var (
	peopleName = regexp.MustCompile(`(users|people|persons|members|customers|contacts|employees|subscribers)$`)
	resultName = regexp.MustCompile(`^(data|value|results?|items|records|rows|resources)$`)
	groupName  = regexp.MustCompile(`(groups|teams|organi[sz]ations|companies)$`) // they have addresses too
	personName = regexp.MustCompile(`^(email|(user|first|last)name)$`)            // hardly any object but a person has it
)

// maxLists is how many lists of people an [outline] keeps, and how many others.
const maxLists = 32

// outline is what a [jsonWalker] has seen around the records.
type outline struct {
	lists     []*jsonList
	paging    paging
	isPerson  bool // the document has a member that the import uses
	isSubject bool // the document has the API's form
}

// jsonList describes a list in a document.
type jsonList struct {
	folded string // its path
	shown  string // its path, with NAME for each part that can be personal data
	line   int
	atTop  bool

	isNamed    bool // its name says that it has people
	isResult   bool // it has a name that APIs give to any result
	isValue    bool // the import uses a person's member of this name
	isEmpty    bool
	hasObjects bool
	hasPeople  bool
	records    int // in all documents
}

// describeList describes a list by its path and the first bytes after its name.
func describeList(path []string, line int, start []byte) *jsonList {
	name := Fold(path[len(path)-1])
	l := &jsonList{folded: Fold(strings.Join(path, ".")), line: line, atTop: len(path) == 1}
	l.isNamed = peopleName.MatchString(name)
	l.isResult = resultName.MatchString(name)
	for i, part := range path {
		compared := part
		if peopleName.MatchString(Fold(part)) || resultName.MatchString(Fold(part)) || part == "_embedded" {
			compared = Fold(part)
		}
		if !columnLike.MatchString(compared) {
			path[i] = "NAME"
		}
	}
	l.shown = strings.Join(path, ".")

	decoder := jsontext.NewDecoder(bytes.NewBuffer(bytes.TrimLeft(start, ": \t\r\n")))
	_, _ = decoder.ReadToken() // the opening bracket
	l.isEmpty = decoder.PeekKind() == ']'
	l.hasObjects = decoder.PeekKind() == '{'
	l.hasPeople = l.hasObjects && (l.isNamed || (!groupName.MatchString(name) && hasPersonMember(decoder)))
	return l
}

// hasPersonMember reports whether the next object has a member such as email.
func hasPersonMember(decoder *jsontext.Decoder) bool {
	for {
		token, err := decoder.ReadToken()
		if err != nil || decoder.StackDepth() == 1 {
			return false
		}
		parent, tokens := decoder.StackIndex(decoder.StackDepth())
		isName := token.Kind() == '"' && parent == '{' && tokens%2 == 1
		if isName && personName.MatchString(Fold(token.String())) {
			return true
		}
	}
}

// add keeps a list that may be meant, and returns the entry for its path.
func (o *outline) add(list *jsonList, isMeant bool) *jsonList {
	if known := o.find(list.folded); known != nil {
		return known
	}
	limit := maxLists
	if list.hasPeople {
		limit += maxLists
	}
	mayBeMeant := list.hasPeople || (list.atTop && list.hasObjects) || (list.isResult && list.hasObjects) ||
		(list.atTop && list.isEmpty && (list.isNamed || list.isResult))
	if isMeant || (mayBeMeant && len(o.lists) < limit) {
		o.lists = append(o.lists, list)
	}
	return list
}

func (o *outline) find(folded string) *jsonList {
	if i := slices.IndexFunc(o.lists, func(l *jsonList) bool { return l.folded == folded }); i >= 0 {
		return o.lists[i]
	}
	return nil
}

func (o *outline) filter(keep func(*jsonList) bool) []*jsonList {
	return slices.DeleteFunc(slices.Clone(o.lists), func(l *jsonList) bool { return !keep(l) })
}

// choose returns the folded path of the list of people, or "" if the document is a person itself.
// That list is "users", or else the only one at the top of a document that is no person.
func (o *outline) choose() (string, error) {
	users := o.find("users")
	atTop := o.filter(func(l *jsonList) bool { return l.atTop })
	besidePerson := o.filter(func(l *jsonList) bool {
		return l.atTop && l.hasPeople && !l.isValue && (l.isNamed || l.isResult)
	})
	switch {
	case o.isSubject:
		return "", nil
	case users != nil && (users.hasObjects || !o.isPerson):
		return users.folded, nil
	case o.isPerson && len(besidePerson) > 0:
		return "", fmt.Errorf("line %d has a list of people, in an object that could be a person too: "+
			"read the list with %s, or put [ and ] around the file to read the object", besidePerson[0].line, listFlags(besidePerson))
	case o.isPerson:
		return "", nil
	case len(atTop) == 1:
		return atTop[0].folded, nil
	case o.advice() != "":
		return "", fmt.Errorf("the document does not show which list has the people: name it with %s", o.advice())
	}
	return "", nil
}

// advice returns the flags for the lists that most likely have people, or "".
func (o *outline) advice() string {
	lists := o.filter(func(l *jsonList) bool { return l.hasPeople })
	if len(lists) == 0 {
		lists = o.filter(func(l *jsonList) bool { return l.hasObjects })
	}
	return listFlags(lists)
}

func listFlags(lists []*jsonList) string {
	var flags []string
	for _, l := range lists {
		flags = append(flags, "--list "+l.shown)
	}
	return strings.Join(slices.Compact(flags), " or ")
}

func (o *outline) noSuchList(line int) error {
	if advice := o.advice(); advice != "" {
		return fmt.Errorf("line %d: the document has no such list: try %s", line, advice)
	}
	return fmt.Errorf("line %d: the document has no such list: check the name, or leave out --list", line)
}

// checkOnlyList refuses a second list of people, unless the user has named the list.
func (w *jsonWalker) checkOnlyList() error {
	others := w.filter(func(l *jsonList) bool { return l.hasPeople && l.folded != w.list })
	if len(others) == 0 || w.cfg.List != "" {
		return nil
	}
	lists := w.filter(func(l *jsonList) bool { return l.hasPeople || (l.isResult && l.hasObjects) })
	return fmt.Errorf("line %d has another list that may hold people: import each list in a run of its own, with %s",
		others[0].line, listFlags(lists))
}

// checkComplete refuses, at its end, a file of which the list is only a part of the people.
func (w *jsonWalker) checkComplete() error {
	list := w.find(w.list)
	if list == nil {
		return w.noSuchList(w.line)
	}
	if err := w.checkOnlyList(); err != nil {
		return err
	}
	sign := w.paging.sign(list.records)
	switch {
	case sign == "":
	case w.cfg.List == "":
		return fmt.Errorf("%s, so the file is only one page of an export: add --list %s to import this page, "+
			"or all pages if you join them in one file", sign, list.shown)
	default:
		w.cfg.Note("warning: " + sign + ": import the other pages too")
	}
	return nil
}
