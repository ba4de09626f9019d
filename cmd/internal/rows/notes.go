package rows

import (
	"slices"
	"sync"
)

// onceEach returns a function that passes each text to note only once, because a file is read several times.
// It is safe for concurrent use.
func onceEach(note func(text string)) func(text string) {
	var mu sync.Mutex
	seen := map[string]bool{}
	return func(text string) {
		mu.Lock()
		defer mu.Unlock()
		if !seen[text] {
			seen[text] = true
			note(text)
		}
	}
}

// warn tells the user that a slot's value may be misread, at the first line where that happens. text is a constant.
func (m *mapping) warn(s *slot, text string) { m.tell(s, "warning: ", text) }

// tell notes text with the line and the column, unless the slot has caused it before.
func (m *mapping) tell(s *slot, prefix, text string) {
	if slices.Contains(s.told, text) {
		return
	}
	s.told = append(s.told, text)
	place := Fault{Line: m.line, Column: s.name, Reason: text}
	m.cfg.Note(prefix + place.Error())
}
