package schemafile

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"cloakroom/client"
	"cloakroom/internal/dates"
	"cloakroom/internal/kdf"
)

// Plan is the result of a merge.
type Plan struct {
	// Document is the schema to apply. It carries the epoch of the current schema, so the server
	// answers with a conflict if another caller has changed the schema since.
	Document json.RawMessage
	// Changes describes each change in one line. It is empty if there is nothing to apply.
	Changes []string
	// Unlisted names the live fields that the file does not declare. They stay as they are.
	Unlisted []string
	// Longer names the fields whose max_retention grows.
	Longer []string
	// Loose names the unique fields that keep `compare: none` although the file does not ask for it.
	Loose []string
}

// Merge adds the file's fields to the current schema, which is empty for a new cluster. It retires
// only the fields named in retire. A field keeps its max_bytes, retention_from, compare and kdf if the file
// leaves them out. A retired field whose number is in restorable is restored if the file declares its name
// and type.
func (f *File) Merge(current client.Schema, retire []string, restorable ...uint16) (Plan, error) {
	for _, name := range retire {
		if line, declared := f.lines[name]; declared {
			return Plan{}, fmt.Errorf("line %d still declares %s: remove the field from the file to retire it", line, name)
		}
		if !slices.ContainsFunc(current.Fields, func(c client.SchemaField) bool { return c.Name == name }) {
			return Plan{}, fmt.Errorf("cannot retire %q: the schema has no such field", name)
		}
	}
	var plan Plan
	next := client.Schema{Epoch: current.Epoch, Fields: []client.SchemaField{}}
	for _, field := range f.fields {
		changes, err := mergeField(current, &field, restorable)
		if err != nil {
			return Plan{}, fmt.Errorf("line %d: %w", f.lines[field.Name], err)
		}
		next.Fields, plan.Changes = append(next.Fields, field), append(plan.Changes, changes...)
		if slices.ContainsFunc(current.Fields, func(old client.SchemaField) bool { return old.Number == field.Number && keptFor(old) < keptFor(field) }) {
			plan.Longer = append(plan.Longer, field.Name)
		}
		if field.Compare == "" && isCanonicalByDefault(field) {
			plan.Loose = append(plan.Loose, field.Name)
		}
	}
	for _, field := range current.Fields {
		switch _, declared := f.lines[field.Name]; {
		case declared || field.Retired:
		case slices.Contains(retire, field.Name):
			plan.Changes = append(plan.Changes, "retire "+field.Name)
		default:
			next.Fields, plan.Unlisted = append(next.Fields, field), append(plan.Unlisted, field.Name)
		}
	}
	plan.Document = ForNode(mustJSON(next))
	return plan, nil
}

// Field returns the name and the line of item i of a plan's document. The line is 0 if the
// item is not from the file.
func (f *File) Field(i int) (name string, line int) {
	if i < 0 || i >= len(f.fields) {
		return "", 0
	}
	return f.fields[i].Name, f.lines[f.fields[i].Name]
}

// mergeField fills in field from the current field of the same name, and describes the differences.
func mergeField(current client.Schema, field *client.SchemaField, restorable []uint16) (changes []string, err error) {
	at := slices.IndexFunc(current.Fields, func(c client.SchemaField) bool {
		return c.Name == field.Name && (!c.Retired || c.Type == field.Type && slices.Contains(restorable, c.Number))
	})
	if at < 0 {
		field.RetentionFrom = cmp.Or(field.RetentionFrom, "last_write")
		field.Compare = comparisonOf(*field, client.SchemaField{})
		kind := field.Type
		if field.Protection != "" {
			kind += fmt.Sprintf(", slow (%s)", costOf(*field))
		}
		return []string{fmt.Sprintf("add %s: %s, for %s, kept %s", field.Name, kind, strings.Join(field.Purposes, ", "), retentionOf(*field))}, nil
	}
	old := current.Fields[at]
	if old.Type != field.Type {
		return nil, fmt.Errorf("%s has the type %s, which cannot change: declare a field with another name, move the values there, then retire this one", old.Name, old.Type)
	}
	if old.Protection != field.Protection {
		return nil, fmt.Errorf("%s has the protection %s, which cannot change: declare a field with another name, move the values there, then retire this one", old.Name, cmp.Or(old.Protection, "of an ordinary field"))
	}
	if old.Retired {
		changes = append(changes, "restore the retired field "+old.Name+" with its values")
	} else if old.Unchecked && field.Unique {
		changes = append(changes, "check "+old.Name+" for duplicates")
	}
	old.RetentionFrom = cmp.Or(old.RetentionFrom, "last_write")
	field.Number, field.MaxBytes = old.Number, cmp.Or(field.MaxBytes, old.MaxBytes)
	compare := func(member string, before, after any) {
		if before != after {
			changes = append(changes, fmt.Sprintf("change %s: %s from %v to %v", field.Name, member, before, after))
		}
	}
	compare("purposes", "["+strings.Join(old.Purposes, ", ")+"]", "["+strings.Join(field.Purposes, ", ")+"]")
	compare("max_retention", retentionOf(old), retentionOf(*field))
	compare("retention_from", old.RetentionFrom, cmp.Or(field.RetentionFrom, old.RetentionFrom))
	compare("max_bytes", old.MaxBytes, field.MaxBytes)
	compare("lines", old.Lines, field.Lines)
	compare("search", cmp.Or(old.Search, "none"), cmp.Or(field.Search, "none"))
	compare("unique", old.Unique, field.Unique)
	field.Compare = comparisonOf(*field, old)
	compare("compare", cmp.Or(old.Compare, noComparison), cmp.Or(field.Compare, noComparison))
	compare("region", cmp.Or(old.Region, "none"), cmp.Or(field.Region, "none"))
	field.KDF = cmp.Or(field.KDF, old.KDF)
	compare("kdf", costOf(old), costOf(*field))
	return changes, nil
}

// costOf returns the derivation of a slow field with the defaults that a node fills in.
func costOf(f client.SchemaField) kdf.Cost { return kdf.Cost(f.KDF).WithDefaults() }

// Warn warns of each slow field whose derivation is cheaper than OWASP advises for passwords.
func Warn(w io.Writer, fields []client.SchemaField) {
	for _, f := range fields {
		if cost := costOf(f); kdf.Weak(cost) && !f.Retired {
			fmt.Fprintf(w, "warning: the cost of the slow field %q, %s, is below OWASP's minimum: "+
				"use argon2id with memory_mib 19 and passes 2, scrypt with 32 and 3, or more\n", f.Name, cost)
		}
	}
}

// Fields returns the fields as the file declares them.
func (f *File) Fields() []client.SchemaField { return f.fields }

// keptFor returns max_retention, or 0 if it is no duration.
func keptFor(f client.SchemaField) time.Duration {
	keep, _ := dates.ParseDuration(strings.Trim(string(f.MaxRetention), `"`))
	return keep
}

// retentionOf returns max_retention in a canonical form, so that equal durations have equal texts.
func retentionOf(f client.SchemaField) string {
	text := strings.Trim(string(f.MaxRetention), `"`)
	if keep, err := dates.ParseDuration(text); err == nil {
		return dates.FormatDuration(keep)
	}
	return text
}
