package rows

import (
	"bytes"
	"slices"
	"strings"
)

var (
	// nameMembers are the members that can name an attribute. The first that it has counts.
	nameMembers = []string{"key", "name", "attributename", "fieldname", "field", "id", "system", "type"}
	// valueMembers are the members that can hold its value.
	valueMembers = []string{"value", "values", "attributevalue", "fieldvalue"}
)

// attribute is an element of a list such as [{"Name": "email", "Value": "…"}].
type attribute struct {
	name  []byte
	value []byte // JSON
	typed bool   // the name is only a type, such as "work", so all elements are values of one kind
}

// parseAttribute reports whether a valid JSON value is an attribute.
func parseAttribute(element []byte) (a attribute, ok bool) {
	if element[0] != '{' {
		return a, false
	}
	best := len(nameMembers)
	for member, value := range members(element) {
		if indexOfMember(valueMembers, member) >= 0 {
			a.value = value
		} else if rank := indexOfMember(nameMembers, member); rank >= 0 && rank < best && canName(value) {
			best = rank
			a.name = value
		}
	}
	if a.name == nil || a.value == nil {
		return a, false
	}
	if a.name[0] == '"' {
		a.name = unquote(nil, a.name)
	}
	a.typed = nameMembers[best] == "type"
	return a, true
}

// indexOfMember returns the position of a member in names, whatever its case and underscores, or -1.
func indexOfMember(names []string, member []byte) int {
	if bytes.IndexByte(member, '_') >= 0 {
		member = bytes.ReplaceAll(member, []byte("_"), nil)
	}
	return slices.IndexFunc(names, func(name string) bool {
		return len(name) == len(member) && strings.EqualFold(name, string(member))
	})
}

func canName(value []byte) bool { return value[0] == '"' || isDigit(value[0]) }

func isDigit(c byte) bool { return '0' <= c && c <= '9' }

// isPosition reports whether a part of a path counts as a position in a list. Longer numbers are ids.
func isPosition(name []byte) bool {
	return len(name) <= 3 && len(bytes.Trim(name, "0123456789_- ")) == 0
}

// assignAttribute gives an element of the list at path to the slots that want it by its name, if it is an attribute.
// It reports whether the element has a value but no name.
func (r *objects) assignAttribute(path, element []byte, inFields bool, row *Row) (unnamed bool) {
	a, ok := parseAttribute(element)
	if ok && !isPosition(a.name) {
		r.assign(slices.Concat(path, []byte("."), a.name), a.value, inFields, row)
	}
	return a.value != nil && a.name == nil
}

// doubtUnnamed doubts the slots that found no attribute in the list at path, if it has a value without a name.
func (r *objects) doubtUnnamed(path []byte) {
	prefix := Fold(string(path)) + "."
	for i, s := range r.slots {
		if part, inside := s.partAfter(prefix); inside && r.found[i] == absent && !isPosition([]byte(part)) {
			r.doubt(s, "is missing, and the list has a value without a name or type",
				"name that value in the file, or pick it by position")
		}
	}
}

// doubtPosition doubts the slots that want the element of list at path, if that is an attribute.
func (r *objects) doubtPosition(path, element, list []byte) {
	a, ok := parseAttribute(element)
	if !ok {
		return
	}
	if _, _, isOnly := onlyMember(list); isOnly && a.typed {
		return
	}
	prefix := Fold(string(path)) + "."
	for _, s := range r.slots {
		if strings.HasPrefix(s.folded+".", prefix) {
			r.doubt(s, "picks by position from named attributes, whose order can differ between people",
				"pick by name, as in "+listOf(s.name, prefix)+".NAME"+orAsJSON)
		}
	}
}

// listOf returns the part of a slot's name that leads to a list. prefix is the path of an element, with a final dot.
// The result has the user's spelling, so that no message quotes the file.
func listOf(name, prefix string) string {
	depth := strings.Count(prefix, ".") - 1
	return strings.Join(strings.Split(name, ".")[:depth], ".")
}
