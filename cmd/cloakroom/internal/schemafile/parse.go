// Package schemafile reads a schema from YAML or JSON, and merges it by name into the
// schema of a cluster.
//
// [Parse] returns a [File], and [File.Merge] returns a [Plan] with the document to send to the
// server. The package calls no server and has no global state.
package schemafile

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/goccy/go-yaml"
	"github.com/goccy/go-yaml/ast"
	"github.com/goccy/go-yaml/parser"

	"cloakroom/client"
	"cloakroom/internal/charset"
)

// Limits on a file. The YAML parser needs quadratic time for deep nesting.
const (
	maxBytes    = 256 << 10
	maxBrackets = 2000
)

// File holds the fields that a schema file declares, without the retired ones.
type File struct {
	fields []client.SchemaField // without numbers
	lines  map[string]int       // where each field starts, by name
}

// Parse reads a schema file in any encoding of Unicode. It ignores epoch, numbers and
// retired fields, so the output of `schema show --json` is a valid file for any cluster.
// An error names the line and the cause.
func Parse(text []byte) (*File, error) {
	root, err := parseYAML(charset.Decode(text))
	if err != nil {
		return nil, err
	}
	var list *ast.SequenceNode
	err = eachMember(root, func(key string, value ast.Node) error {
		switch key {
		case "fields":
			if list, _ = value.(*ast.SequenceNode); list == nil {
				return errors.New("want a list, in which each field starts with `- name:`")
			}
		case "epoch":
		default:
			return errors.New("unknown key: want fields")
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	if list == nil || len(list.Values) == 0 {
		return nil, errorAt(root, "the file declares no fields")
	}
	file := &File{lines: map[string]int{}}
	var faults []error
	for _, node := range list.Values {
		faults = append(faults, file.add(node))
	}
	if err := errors.Join(faults...); err != nil {
		return nil, err
	}
	return file, nil
}

func (f *File) add(node ast.Node) error {
	field, err := readField(node)
	if err != nil || field.Retired {
		return err
	}
	if first, twice := f.lines[field.Name]; twice {
		return errorAt(node, "the field %s is already declared in line %d", field.Name, first)
	}
	f.fields, f.lines[field.Name] = append(f.fields, field), lineOf(node)
	return nil
}

// parseYAML returns the one document of a file. JSON is read as YAML.
func parseYAML(text []byte) (ast.Node, error) {
	if len(text) > maxBytes || bytes.Count(text, []byte("["))+bytes.Count(text, []byte("{")) > maxBrackets {
		return nil, errors.New("the file is too large to be a schema")
	}
	if bytes.HasPrefix(bytes.TrimSpace(text), []byte("{")) {
		text = bytes.ReplaceAll(text, []byte("\t"), []byte(" ")) // JSON allows tabs
	}
	if err := checkSpaces(string(text)); err != nil {
		return nil, err
	}
	tree, err := parser.ParseBytes(text, 0, parser.AllowDuplicateMapKey())
	if fault, ok := errors.AsType[yaml.Error](err); ok && fault.GetToken() != nil && fault.GetToken().Position != nil {
		return nil, fmt.Errorf("line %d: this is not complete YAML or JSON: %s", fault.GetToken().Position.Line, fault.GetMessage())
	} else if err != nil {
		return nil, errors.New("this is not YAML or JSON")
	}
	docs := slices.DeleteFunc(tree.Docs, func(doc *ast.DocumentNode) bool {
		return doc.Body == nil || doc.Body.Type() == ast.DirectiveType
	})
	switch len(docs) {
	case 0:
		return nil, errors.New("the file is empty: want `fields:` and a list of fields")
	case 1:
		return docs[0].Body, nil
	}
	return nil, errorAt(docs[1].Body, "a second document starts here: want one")
}

// checkSpaces refuses characters that look like spaces, and that YAML reads as something else.
func checkSpaces(text string) error {
	for i, line := range strings.Split(text, "\n") {
		line, _, _ = strings.Cut(line, "#")
		content := strings.TrimLeft(line, " \t")
		switch {
		case content != "" && strings.Contains(line[:len(line)-len(content)], "\t"):
			return fmt.Errorf("line %d is indented with a tab: YAML needs spaces", i+1)
		case strings.ContainsAny(content, "\u00a0\u200b\ufeff\x00"):
			return fmt.Errorf("line %d has a no-break space or an invisible character: use ordinary spaces", i+1)
		}
	}
	return nil
}

// eachMember calls read for each key of a mapping, and adds line and key to its error.
func eachMember(node ast.Node, read func(key string, value ast.Node) error) error {
	mapping, ok := node.(*ast.MappingNode)
	if !ok {
		return errorAt(node, "want keys with values, as in `fields:` or `name: email`")
	}
	seen := map[string]bool{}
	for _, member := range mapping.Values {
		key := scalar(member.Key)
		switch member.Value.(type) {
		case *ast.AnchorNode, *ast.AliasNode, *ast.TagNode:
			return errorAt(member.Key, "anchors, aliases and tags are not supported: write the value out")
		}
		if seen[key] {
			return errorAt(member.Key, "%.40q is there twice: is a `-` missing before the next field?", key)
		}
		seen[key] = true
		if err := read(key, member.Value); err != nil {
			return errorAt(member.Key, "%.40q: %w", key, err)
		}
	}
	return nil
}

// scalar returns the text of a plain value, or "".
func scalar(node ast.Node) string {
	switch node := node.(type) {
	case *ast.StringNode:
		return strings.TrimSpace(node.Value)
	case *ast.IntegerNode, *ast.FloatNode, *ast.BoolNode:
		return node.GetToken().Value
	}
	return ""
}

func lineOf(node ast.Node) int {
	if node == nil || node.GetToken() == nil || node.GetToken().Position == nil {
		return 1
	}
	return node.GetToken().Position.Line
}

func errorAt(node ast.Node, format string, args ...any) error {
	return fmt.Errorf("line %d: %w", lineOf(node), fmt.Errorf(format, args...))
}

func mustJSON(v any) json.RawMessage {
	text, err := json.Marshal(v)
	if err != nil {
		panic("schemafile: " + err.Error())
	}
	return text
}
