package audit

import (
	"bytes"
	"slices"
)

// The actions of the lines that name people whose values a write has tested.
const (
	ActionUniqueCheck = "unique-check"
	ActionRepeatCheck = "repeat-check"
)

// readsWithoutValues are the actions that return no value, but confirm a value or count as a read in a budget. The
// list of the people whom a principal has read includes their subjects.
var readsWithoutValues = []string{ActionUniqueCheck, ActionRepeatCheck, "duplicates", "lookup"}

// isReadWithoutValues reports whether a line has one of those actions.
func isReadWithoutValues(line []byte) bool {
	_, action, _ := bytes.Cut(line, []byte(`,"action":"`))
	action, _, _ = bytes.Cut(action, []byte(`"`))
	return slices.ContainsFunc(readsWithoutValues, func(name string) bool { return name == string(action) })
}
