package gateway

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"cloakroom/internal/nodefile"
	"cloakroom/internal/yamlfile"
)

// document collects the faults of a file by key, as in "providers[0].issuer", and knows the line of each key.
type document struct {
	path   string
	lines  map[string]int
	faults []nodefile.Fault
}

// parse fills in the struct that target points to, by the tags `key`. A string gets the text as it is written, so 0123
// stays 0123. A slice also takes one item without a list, and a struct with a field Word also takes a plain value.
func (d *document) parse(text []byte, target any) {
	parsed, err := yamlfile.Parse(text)
	if err != nil {
		d.faults = append(d.faults, nodefile.Fault{Line: err.Line, Text: err.Text})
		return
	}
	d.decode("", parsed.Content[0], reflect.ValueOf(target).Elem())
}

func (d *document) decode(key string, node *yaml.Node, target reflect.Value) {
	switch kind := target.Kind(); {
	case kind == reflect.Pointer:
		target.Set(reflect.New(target.Type().Elem()))
		d.decode(key, node, target.Elem())
	case yamlfile.IsNull(node):
	case kind == reflect.Slice:
		items := []*yaml.Node{node}
		if node.Kind == yaml.SequenceNode {
			items = node.Content
		}
		target.Set(reflect.MakeSlice(target.Type(), len(items), len(items)))
		for i, item := range items {
			itemKey := fmt.Sprintf("%s[%d]", key, i)
			d.lines[itemKey] = item.Line
			d.decode(itemKey, item, target.Index(i))
		}
	case kind == reflect.String && node.Kind == yaml.ScalarNode:
		target.SetString(node.Value)
	case kind == reflect.String:
		d.fault(key, "want one value")
	case node.Kind == yaml.MappingNode:
		for pair := range slices.Chunk(node.Content, 2) {
			d.decodeEntry(key, pair[0], pair[1], target)
		}
	case kind == reflect.Struct && target.FieldByName("Word").IsValid():
		d.decode(key, node, target.FieldByName("Word"))
	default:
		d.fault(key, "want a section with keys")
	}
}

func (d *document) decodeEntry(section string, name, value *yaml.Node, target reflect.Value) {
	key := strings.TrimPrefix(section+"."+name.Value, ".")
	twice := d.has(key)
	d.lines[key] = name.Line
	if twice {
		d.fault(key, "is there twice")
		return
	}
	if target.Kind() == reflect.Map {
		item := reflect.New(target.Type().Elem()).Elem()
		d.decode(key, value, item)
		if target.IsNil() {
			target.Set(reflect.MakeMap(target.Type()))
		}
		target.SetMapIndex(reflect.ValueOf(name.Value), item)
		return
	}
	var known []string
	for field, fieldValue := range target.Fields() {
		if tag, ok := field.Tag.Lookup("key"); ok && tag == name.Value {
			d.decode(key, value, fieldValue)
			return
		} else if ok {
			known = append(known, tag)
		}
	}
	d.fault(key, "unknown key%s", cmp.Or(nodefile.Meant(name.Value, known), ": want one of "+strings.Join(known, ", ")))
}

// has reports whether the file sets key, if only to nothing.
func (d *document) has(key string) bool { return d.lines[key] != 0 }

// fault records a fault at the line of key, or else at that of the nearest section around it.
func (d *document) fault(key, format string, args ...any) {
	at := key
	for at != "" && !d.has(at) {
		at = at[:max(0, strings.LastIndexAny(at, ".["))]
	}
	d.faults = append(d.faults, nodefile.Fault{Line: d.lines[at], Key: key, Text: fmt.Sprintf(format, args...)})
}

// err returns [nodefile.Faults], or nil.
func (d *document) err() error {
	if len(d.faults) == 0 {
		return nil
	}
	slices.SortStableFunc(d.faults, func(a, b nodefile.Fault) int { return cmp.Or(cmp.Compare(a.Line, b.Line), cmp.Compare(a.Key, b.Key)) })
	return nodefile.Faults{Path: d.path, List: d.faults, Hint: "docs/operate/gateway.md describes every key."}
}
