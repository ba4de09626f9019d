package nodefile

import (
	"errors"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"cloakroom/internal/charset"
	"cloakroom/internal/yamlfile"
)

// reader walks a YAML document, fills in a File, and collects the faults.
type reader struct {
	file     *File
	settings map[string]*setting
	sections map[string]bool // keys that have others below them
	order    []string        // the keys of settings, in the order of func settings
	faults   []Fault
}

func (p *reader) add(s *setting) {
	p.settings[s.key] = s
	p.order = append(p.order, s.key)
	for at := strings.LastIndexByte(s.key, '.'); at > 0; at = strings.LastIndexByte(s.key[:at], '.') {
		p.sections[s.key[:at]] = true
	}
	if s.defaultText != "" && s.value.set(s.defaultText) != nil {
		panic("nodefile: the default of " + s.key + " is not valid") // a mistake in the table
	}
}

func (p *reader) fault(line int, key, text string) {
	p.faults = append(p.faults, Fault{line, key, text})
}

// document reads the whole text, and reports whether it is YAML.
func (p *reader) document(text []byte) bool {
	document, err := yamlfile.Parse(text, EnvTag)
	if err != nil {
		p.fault(err.Line, "", err.Text)
		p.file.warnOfLines(string(charset.Decode(text)), err.Line)
		return false
	}
	p.file.warnOfLines(string(charset.Decode(text)), 0)
	p.section("", document.Content[0])
	return true
}

// section reads the keys below key, which is "" for the top level.
func (p *reader) section(key string, node *yaml.Node) {
	if node.Kind != yaml.MappingNode && !yamlfile.IsNull(node) {
		p.fault(node.Line, key, "want a section with keys")
		return
	}
	for pair := range slices.Chunk(node.Content, 2) {
		p.entry(key, pair[0], pair[1])
	}
}

func (p *reader) entry(section string, name, value *yaml.Node) {
	key := name.Value
	if section != "" {
		key = section + "." + name.Value
	}
	s, known := p.settings[key]
	isSection := value.Kind == yaml.MappingNode || yamlfile.IsNull(value)
	switch {
	case isReserved(key):
		p.fault(name.Line, key, "not in this version: leave it out")
	case strings.Contains(name.Value, "."), !known && !p.sections[key]:
		p.fault(name.Line, key, "unknown key"+p.suggest(strings.ToLower(key)))
	case p.isDuplicate(name.Line, key):
	case p.sections[key] && (isSection || !known):
		p.section(key, value)
	default:
		p.value(name.Line, s, value)
	}
}

// isDuplicate records a fault and returns true if key was seen before. Otherwise it saves the line.
func (p *reader) isDuplicate(line int, key string) bool {
	_, before := p.file.lines[key]
	if before {
		p.fault(line, key, "is there twice")
		return true
	}
	p.file.lines[key] = line
	return false
}

func (p *reader) value(line int, s *setting, node *yaml.Node) {
	text, err := valueText(node)
	p.file.warnOf(homeFolder, line, text)
	if node.Tag != EnvTag {
		p.file.warnOf(untaggedVariable, line, text)
	}
	if err == nil {
		err = s.value.set(text)
	}
	switch {
	case errors.Is(err, errWant):
		p.fault(line, s.key, "want "+s.value.want)
	case err != nil:
		p.fault(line, s.key, err.Error())
	}
}

// Meant suggests a known key for a misspelt one: a key with the same last part, or a key that is one
// edit away. It returns "" or ": did you mean …?".
func Meant(key string, known []string) string {
	last := key[strings.LastIndexByte(key, '.')+1:]
	for _, one := range known {
		if strings.HasSuffix(one, "."+last) || oneEditApart(one, key) || one == key {
			return ": did you mean " + one + "?"
		}
	}
	return ""
}

// suggest is like [Meant], but also suggests sections.
func (p *reader) suggest(key string) string {
	if text := Meant(key, p.order); text != "" {
		return text
	}
	for section := range p.sections {
		if oneEditApart(section, key) {
			return ": did you mean " + section + "?"
		}
	}
	return ""
}

// oneEditApart reports whether one insertion, deletion or replacement turns a into b.
func oneEditApart(a, b string) bool {
	if len(a) > len(b) {
		a, b = b, a
	}
	if len(b)-len(a) > 1 {
		return false
	}
	for i := range a {
		if a[i] != b[i] {
			return a[i+1:] == b[i+1:] || a[i:] == b[i+1:]
		}
	}
	return a != b
}
