package upcmd

import (
	"bytes"
	"errors"
	"maps"
	"slices"
	"strings"
	"unicode/utf8"

	"go.yaml.in/yaml/v3"

	"cloakroom/internal/charset"
	"cloakroom/internal/nodefile"
	"cloakroom/internal/yamlfile"
)

// editConfig returns the text of a valid configuration file with new values for keys such as "api.listen". An empty
// value removes its key. It keeps all other keys, and the comments. It does not check the values.
func editConfig(text []byte, values map[string]string) ([]byte, error) {
	document, fault := yamlfile.Parse(text, nodefile.EnvTag)
	if fault != nil || !utf8.Valid(charset.Decode(text)) { // a comment in another encoding would be garbled
		return nil, errors.New("the configuration file cannot be edited automatically: change it by hand")
	}
	for _, key := range slices.Sorted(maps.Keys(values)) {
		var section *yaml.Node
		node := document.Content[0]
		for name := range strings.SplitSeq(key, ".") {
			section = node
			node = child(section, name)
		}
		if values[key] == "" {
			at := slices.Index(section.Content, node)
			section.Content = slices.Delete(section.Content, at-1, at+1)
			continue
		}
		node.Style = yaml.DoubleQuotedStyle
		node.SetString(values[key])
	}
	var out bytes.Buffer
	encoder := yaml.NewEncoder(&out)
	encoder.SetIndent(2)
	err := errors.Join(encoder.Encode(document), encoder.Close())
	return out.Bytes(), err
}

// child returns the value of a key in a section, and adds the key if it is missing.
func child(section *yaml.Node, name string) *yaml.Node {
	section.Kind, section.Tag = yaml.MappingNode, "" // an empty section is a null
	for pair := range slices.Chunk(section.Content, 2) {
		if pair[0].Value == name {
			return pair[1]
		}
	}
	value := new(yaml.Node)
	section.Content = append(section.Content, &yaml.Node{Kind: yaml.ScalarNode, Value: name}, value)
	return value
}
