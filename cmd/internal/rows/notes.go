package rows

import "sync"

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
