// Package schemafile reads a schema from YAML or JSON, and merges it by name into the
// schema of a cluster.
//
// [Parse] returns a [File], and [File.Merge] returns a [Plan] with the document to send to the
// server. The package calls no server and has no global state.
package schemafile

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"cloakroom/client"
	"cloakroom/internal/charset"
	"cloakroom/internal/yamlfile"
)

// maxBytes bounds a schema file.
const maxBytes = 256 << 10

// File holds the fields that a schema file declares, without the retired ones.
type File struct {
	fields []client.SchemaField // without numbers
	lines  map[string]int       // where each field starts, by name
}

// Parse reads a schema file in any encoding of Unicode. It ignores epoch, numbers and
// retired fields, so the output of `schema show --json` is a valid file for any cluster.
// An error names the line and the cause.
func Parse(text []byte) (*File, error) {
	root, err := parseYAML(text)
	if err != nil {
		return nil, err
	}
	var list []*yaml.Node
	err = eachMember(root, func(key string, value *yaml.Node) error {
		switch key {
		case "fields":
			if value.Kind != yaml.SequenceNode {
				return errors.New("want a list, in which each field starts with `- name:`")
			}
			list = value.Content
		case "epoch":
		default:
			return errors.New("unknown key: want fields")
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	if len(list) == 0 {
		return nil, errorAt(root, "the file declares no fields")
	}
	file := &File{lines: map[string]int{}}
	var faults []error
	for _, node := range list {
		faults = append(faults, file.add(node))
	}
	if err := errors.Join(faults...); err != nil {
		return nil, err
	}
	return file, nil
}

func (f *File) add(node *yaml.Node) error {
	field, err := readField(node)
	if err != nil || field.Retired {
		return err
	}
	if first, twice := f.lines[field.Name]; twice {
		return errorAt(node, "the field %s is already declared in line %d", field.Name, first)
	}
	f.fields, f.lines[field.Name] = append(f.fields, field), node.Line
	return nil
}

// parseYAML returns the one document of a file. JSON is read as YAML.
func parseYAML(text []byte) (*yaml.Node, error) {
	if len(text) > maxBytes {
		return nil, fmt.Errorf("the file is too large to be a schema: want at most %d KiB", maxBytes>>10)
	}
	for i, line := range strings.Split(string(charset.Decode(text)), "\n") {
		if content, _, _ := strings.Cut(line, "#"); strings.ContainsAny(content, "\u00a0\u200b\ufeff") { // YAML reads them as letters
			return nil, fmt.Errorf("line %d has a no-break space or an invisible character: use ordinary spaces", i+1)
		}
	}
	document, err := yamlfile.Parse(text)
	if err != nil {
		return nil, err
	}
	if yamlfile.IsNull(document.Content[0]) {
		return nil, errors.New("the file is empty: want `fields:` and a list of fields")
	}
	return document.Content[0], nil
}

// eachMember calls read for each key of a mapping, and adds line and key to its error.
func eachMember(node *yaml.Node, read func(key string, value *yaml.Node) error) error {
	if node.Kind != yaml.MappingNode {
		return errorAt(node, "want keys with values, as in `fields:` or `name: email`")
	}
	seen := map[string]bool{}
	for pair := range slices.Chunk(node.Content, 2) {
		key := pair[0].Value
		if seen[key] {
			return errorAt(pair[0], "%.40q is there twice: is a `-` missing before the next field?", key)
		}
		seen[key] = true
		if err := read(key, pair[1]); err != nil {
			return errorAt(pair[0], "%.40q: %w", key, err)
		}
	}
	return nil
}

// scalar returns the text of a plain value, or "".
func scalar(node *yaml.Node) string {
	if yamlfile.IsNull(node) {
		return ""
	}
	return strings.TrimSpace(node.Value)
}

func errorAt(node *yaml.Node, format string, args ...any) error {
	return fmt.Errorf("line %d: %w", node.Line, fmt.Errorf(format, args...))
}

func mustJSON(v any) json.RawMessage {
	text, err := json.Marshal(v)
	if err != nil {
		panic("schemafile: " + err.Error())
	}
	return text
}
