package rows

import "strings"

// isDynamoType reports whether name is one of the types in which DynamoDB wraps each value, as in {"S": "Ada"}.
func isDynamoType(name string) bool {
	switch name {
	case "S", "N", "B", "BOOL", "NULL", "M", "L", "SS", "NS", "BS":
		return true
	}
	return false
}

// hasDynamoType reports whether a valid JSON value, or its first member, is wrapped in a type.
func hasDynamoType(value []byte) bool {
	if value[0] != '{' && value[0] != '[' {
		return false
	}
	for name, inner := range members(value) {
		if isDynamoType(string(name)) {
			return dynamoType(value) != ""
		}
		return dynamoType(inner) != ""
	}
	return false
}

// dynamoType returns the type in which a valid JSON value is wrapped, or "".
func dynamoType(value []byte) string {
	if value[0] != '{' {
		return ""
	}
	if name, _, ok := onlyMember(value); ok && isDynamoType(name) {
		return name
	}
	return ""
}

// doubtOtherType doubts the slots that want the value at path in a type that it does not have.
func (r *objects) doubtOtherType(path, value []byte) {
	if have := dynamoType(value); have == "" || have == "NULL" {
		return
	}
	prefix := Fold(string(path)) + "."
	for _, s := range r.slots {
		if part, inside := s.partAfter(prefix); inside && isDynamoType(strings.ToUpper(part)) {
			r.doubt(s, "has a value of another DynamoDB type",
				`name both types, as in "{zip.S}{zip.N}", or convert the export to plain JSON`)
		}
	}
}
