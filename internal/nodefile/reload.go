package nodefile

import "slices"

// Compare returns the keys that differ in next: those that a running node applies, and those that
// need a restart. It compares only the paths of certificates, not the content of their files.
func (f *File) Compare(next *File) (taken, restart []string) {
	before, after := settings(f), settings(next)
	texts := map[string]string{}
	for _, s := range before {
		texts[s.key] = s.value.text()
	}
	for _, s := range after {
		switch {
		case texts[s.key] == s.value.text():
		case s.reload:
			taken = append(taken, s.key)
		default:
			restart = append(restart, s.key)
		}
	}
	return taken, restart
}

// Shared reports whether a key is cluster-wide, so that one node's file cannot change it.
func Shared(key string) bool {
	return slices.ContainsFunc(settings(new(File)), func(s setting) bool { return s.key == key && s.shared })
}
