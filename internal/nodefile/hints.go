package nodefile

import (
	"regexp"
	"slices"
	"strings"
)

// pitfall is a pattern that probably does not mean what the file's author intends.
type pitfall struct {
	pattern *regexp.Regexp
	hint    string
}

var (
	unusualSpace = pitfall{regexp.MustCompile(`^ *\t\s*\S|[\x{a0}\x{1680}\x{2000}-\x{200b}\x{202f}\x{205f}\x{2060}\x{3000}\x{feff}]`),
		"has a tab or a no-break space, or another unusual space: use ordinary spaces"}
	homeFolder       = pitfall{regexp.MustCompile(`^~|[\s:]~[\w.-]*/`), `~ does not stand for a home folder here: write the whole path, or !env "${HOME}/…"`}
	untaggedVariable = pitfall{regexp.MustCompile(`\$[{A-Za-z_]|%[A-Za-z_]{2,}%`), `a variable is replaced only after the tag !env, as in !env "${NAME}"`}

	comment = regexp.MustCompile(`(?m)(^|[ \t])#.*`)
)

// warnOf adds a warning if text has the pitfall, unless the file already has that warning.
func (f *File) warnOf(p pitfall, line int, text string) {
	if p.pattern.MatchString(text) && !slices.ContainsFunc(f.Warnings, func(w Fault) bool { return w.Text == p.hint }) {
		f.Warnings = append(f.Warnings, Fault{Line: line, Text: p.hint})
	}
}

// warnOfLines looks for the pitfalls that can keep a file from being parsed. faulty is the line of such an error, or 0.
func (f *File) warnOfLines(text string, faulty int) {
	for i, line := range strings.Split(comment.ReplaceAllString(text, ""), "\n") {
		f.warnOf(unusualSpace, i+1, line)
		if i+1 == faulty && !strings.Contains(line, EnvTag) {
			f.warnOf(untaggedVariable, faulty, line)
		}
	}
}
