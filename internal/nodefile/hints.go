package nodefile

import (
	"regexp"
	"slices"
	"strings"
)

var (
	commentOrEnvValue = regexp.MustCompile(`(?m)(^|[ \t])#.*|` + EnvTag + `\s+("[^"]*"|'[^']*'|[^\s#]\S*)`)
	// envBlock matches a line that ends with an unquoted value. Lines that are indented further continue it.
	envBlock = regexp.MustCompile(`^ *([\w.]+: +)?` + EnvTag + `(\s*| +[^"' ]([^:]|:\S)*)$`)
)

const homeHint = `~ does not stand for a home folder here: write the whole path, or !env "${HOME}/…"`

// pitfalls are patterns that probably do not mean what the file's author intends.
var pitfalls = []struct {
	pattern *regexp.Regexp
	hint    string
}{
	{regexp.MustCompile(`^ *\t\s*\S|[\x{a0}\x{1680}\x{2000}-\x{200b}\x{202f}\x{205f}\x{2060}\x{3000}\x{feff}]`), "has a tab or a no-break space, or another unusual space: use ordinary spaces"},
	{regexp.MustCompile(`[\s"':]~[\w.-]*/|["']~["']`), homeHint},
	{regexp.MustCompile(`\$[{A-Za-z_]|%[A-Za-z_]{2,}%`), `a variable is replaced only after the tag !env, as in !env "${NAME}"`},
}

// hints returns a hint for the first line of the text that has each pitfall.
func hints(text string) (list []Fault) {
	lines := strings.Split(withoutVariables(text), "\n")
	for _, pitfall := range pitfalls {
		for i, line := range lines {
			if pitfall.pattern.MatchString(line) {
				list = append(list, Fault{Line: i + 1, Text: pitfall.hint})
				break
			}
		}
	}
	return list
}

// warnOfHome warns of a path that begins with ~, unless the file already has that warning. The text
// of the file does not show a ~ that comes from a variable.
func (f *File) warnOfHome(key, path string) {
	if strings.HasPrefix(path, "~") && !slices.ContainsFunc(f.Warnings, func(w Fault) bool { return w.Text == homeHint }) {
		f.Warnings = append(f.Warnings, Fault{Line: f.lines[key], Key: key, Text: homeHint})
	}
}

// withoutVariables removes the comments, and the dollar signs from the values that have the tag !env.
func withoutVariables(text string) string {
	strip := func(value string) string { return strings.ReplaceAll(value, "$", "") }
	text = commentOrEnvValue.ReplaceAllStringFunc(text, func(found string) string {
		if strings.HasPrefix(found, EnvTag) {
			return strip(found)
		}
		return ""
	})
	lines := strings.Split(text, "\n")
	inValue := false
	keyIndent := 0
	for i, line := range lines {
		indent := len(line) - len(strings.TrimLeft(line, " "))
		continues := inValue && (indent > keyIndent || strings.TrimSpace(line) == "")
		if !continues {
			inValue = envBlock.MatchString(line)
			keyIndent = indent
		}
		if inValue {
			lines[i] = strip(line)
		}
	}
	return strings.Join(lines, "\n")
}
