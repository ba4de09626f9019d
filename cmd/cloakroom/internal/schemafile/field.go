package schemafile

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"cloakroom"
	"cloakroom/client"
	"cloakroom/internal/dates"
	"cloakroom/internal/fieldtype"
	"cloakroom/internal/kdf"
	"cloakroom/internal/yamlfile"
)

// readField reads one entry of the list "fields". The server checks that its settings are consistent.
func readField(node *yaml.Node) (f client.SchemaField, err error) {
	var retention, cost *yaml.Node
	err = eachMember(node, func(key string, value *yaml.Node) error {
		if key == "max_retention" {
			retention = value // checked below, and not at all for a retired field
			return nil
		}
		if key == "kdf" {
			cost = value // read below, so that an error has only the line of its own member
			return nil
		}
		return readMember(&f, key, value)
	})
	if err == nil && cost != nil {
		f.KDF, err = readKDF(cost)
	}
	switch {
	case err != nil || f.Retired:
		return f, err
	case f.Name == "":
		return f, errorAt(node, "the field needs a name")
	case f.Type == "":
		return f, errorAt(node, "the field %s needs a type, such as `type: text`", f.Name)
	case len(f.Purposes) == 0:
		return f, errorAt(node, "the field %s needs purposes, such as `purposes: [display]`", f.Name)
	case cost != nil && f.Protection == "":
		return f, errorAt(cost, "the field %s has kdf, which needs `protection: slow`", f.Name)
	case retention == nil:
		return f, errorAt(node, "the field %s needs max_retention, such as `max_retention: 2y`", f.Name)
	}
	keep, err := dates.ParseDuration(scalar(retention))
	if err != nil || keep <= 0 {
		return f, errorAt(retention, "max_retention of %s: %w", f.Name, dates.ErrDuration)
	}
	if err := dates.CheckMinutes(scalar(retention)); err != nil {
		return f, errorAt(retention, "max_retention of %s: %w", f.Name, err)
	}
	f.MaxRetention = mustJSON(keep.String())
	if f.Unique && f.Search == "" {
		f.Search = "exact"
	}
	return f, nil
}

func readMember(f *client.SchemaField, key string, value *yaml.Node) (err error) {
	text := scalar(value)
	switch key {
	case "name":
		f.Name = text
		if !cloakroom.ValidName(text) || strings.ContainsAny(text, ".-") {
			err = errors.New("want 1 to 64 lower-case letters, digits and _, a letter first")
		}
	case "type":
		f.Type, err = oneOf(text, fieldtype.Names()...)
	case "protection":
		f.Protection, err = oneOf(text, "slow")
	case "purposes":
		f.Purposes, err = readPurposes(value)
	case "retention_from":
		f.RetentionFrom, err = oneOf(text, "collection", "last_write")
	case "search":
		f.Search, err = oneOf(text, "exact", "partial")
	case "compare":
		f.Compare, err = oneOf(text, canonical, noComparison)
	case "region":
		f.Region = text
	case "max_bytes":
		if f.MaxBytes, err = strconv.Atoi(text); err != nil || f.MaxBytes < 0 || f.MaxBytes > cloakroom.MaxSubjectBytes {
			err = fmt.Errorf("want a number from 1 to %d", cloakroom.MaxSubjectBytes)
		}
	case "lines":
		f.Lines, err = readBool(text)
	case "unique":
		f.Unique, err = readBool(text)
	case "retired":
		f.Retired, err = readBool(text)
	case "number", "unchecked": // ignored, because they belong to one cluster
	default:
		err = errors.New("unknown key: want name, type, purposes, max_retention, retention_from, max_bytes, lines, search, unique, compare, region, protection or kdf")
	}
	return err
}

// readKDF reads a key derivation. Members that are left out stay zero.
func readKDF(node *yaml.Node) (k client.KDF, err error) {
	if node.Kind != yaml.MappingNode {
		return k, errorAt(node, "kdf: want keys with values, as in {algorithm: argon2id, memory_mib: 19, passes: 2}")
	}
	err = eachMember(node, func(key string, value *yaml.Node) (err error) {
		switch text := scalar(value); key {
		case "algorithm":
			k.Algorithm, err = oneOf(text, kdf.Argon2id, kdf.Scrypt)
		case "memory_mib":
			k.MemoryMiB, err = readNumber(text, kdf.MinMemoryMiB, kdf.MaxMemoryMiB)
		case "passes":
			k.Passes, err = readNumber(text, 1, kdf.MaxPasses)
		default:
			err = errors.New("unknown key: want algorithm, memory_mib or passes")
		}
		return err
	})
	return k, err
}

func readNumber(text string, least, most int) (int, error) {
	n, err := strconv.Atoi(text)
	if err != nil || n < least || n > most {
		return 0, fmt.Errorf("want a number from %d to %d", least, most)
	}
	return n, nil
}

func oneOf(text string, choices ...string) (string, error) {
	if !slices.Contains(choices, text) {
		return "", errors.New("want one of " + strings.Join(choices, ", "))
	}
	return text, nil
}

func readBool(text string) (bool, error) {
	text, err := oneOf(strings.ToLower(text), "true", "false")
	return text == "true", err
}

// readPurposes returns the purposes sorted, as the server keeps them.
func readPurposes(value *yaml.Node) (purposes []string, err error) {
	if yamlfile.IsNull(value) { // a retired field has null
		return nil, nil
	}
	if value.Kind != yaml.SequenceNode {
		return nil, errors.New("want a list, such as [display, support]")
	}
	for _, item := range value.Content {
		if !cloakroom.ValidName(scalar(item)) {
			return nil, errors.New("want names of 1 to 64 lower-case letters, digits, _, - and ., a letter first")
		}
		purposes = append(purposes, scalar(item))
	}
	slices.Sort(purposes)
	return slices.Compact(purposes), nil
}
