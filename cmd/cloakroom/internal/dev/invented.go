package dev

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"cloakroom"
	"cloakroom/client"
	"cloakroom/internal/fieldtype"
	"cloakroom/internal/people"
	"cloakroom/internal/ui/cli"
)

var errTooManyPeople = errors.New("the people do not fit into memory: raise --memory-limit, or give a file with fewer UUIDs")

// readPseudonyms reads the file of --people-from, if there is one.
func (opts *options) readPseudonyms(ctx context.Context, env *cli.Env, memory int64) error {
	if opts.peopleFrom == "" {
		return nil
	}
	file, err := env.Open(opts.peopleFrom, "pseudonyms")
	if err != nil {
		return err
	}
	defer file.Close()
	const leastBytesPerPerson = 64
	opts.pseudonyms, err = findPseudonyms(ctx, file, memory/leastBytesPerPerson)
	return err
}

// inventPeople deposits a person for each pseudonym of --people-from, and reports the values that stay empty.
func (opts *options) inventPeople(ctx context.Context, notes io.Writer, server *client.Client, generator *people.People, fields []client.SchemaField) (err error) {
	ids, domain := opts.pseudonyms, ""
	if len(opts.domains) > 0 && !opts.safe { // a safe token has only the default domain
		domain = fmt.Sprintf(`"domain":%q,`, opts.domains[0])
	}
	inventors, empty := make([]func(cloakroom.Pseudonym) string, len(fields)), make([]map[cloakroom.Pseudonym]bool, len(fields))
	for i, f := range fields {
		field := people.Field{Name: f.Name, Type: f.Type, Region: f.Region, MaxBytes: f.MaxBytes, Unique: f.Unique}
		inventors[i] = generator.Inventor(field)
		if f.Type == string(fieldtype.Sealed) {
			fmt.Fprintf(notes, "%s stays empty, because it is sealed.\n", f.Name)
			continue
		}
		if !field.Known() {
			fmt.Fprintf(notes, "%s stays empty, because its name and type suggest no believable value.\n", f.Name)
			continue
		}
		empty[i] = withoutValue(ids, f, inventors[i])
		if len(empty[i]) > 0 {
			fmt.Fprintf(notes, "%s stays empty for %d of %d people, because the value is taken or exceeds max_bytes.\n", f.Name, len(empty[i]), len(ids))
		}
		if f.Protection == "slow" {
			fmt.Fprintf(notes, "%s needs a key derivation for each person. To start sooner, remove its protection in a copy of the schema.\n", f.Name)
		}
	}
	opts.deposited, err = depositPeople(ctx, server, func(n uint64) []byte {
		values := make([]byte, 0, 512) // written by hand for speed; no invented value needs an escape
		for i := range fields {
			switch value := inventors[i](ids[n]); {
			case value == "" || empty[i][ids[n]]:
			case fields[i].Type == string(fieldtype.JSON):
				values = append(values, `,"`+fields[i].Name+`":`+value...)
			default:
				values = append(values, `,"`+fields[i].Name+`":"`+value+`"`...)
			}
		}
		if len(values) == 0 {
			return nil
		}
		return []byte(`{"id":"` + ids[n].String() + `",` + domain + `"fields":{` + string(values[1:]) + `}}`)
	}, len(ids))
	if errors.Is(err, cloakroom.ErrMemoryFull) {
		return fmt.Errorf("--people-from: invent %d people: %w", len(ids), errTooManyPeople)
	}
	return err
}

// withoutValue returns the people whose value does not fit, or is unique and belongs to an earlier one.
// The node would give a unique value to whichever batch arrives first.
func withoutValue(ids []cloakroom.Pseudonym, f client.SchemaField, invent func(cloakroom.Pseudonym) string) map[cloakroom.Pseudonym]bool {
	if !f.Unique && f.MaxBytes >= 16 && f.Type != string(fieldtype.JSON) { // every other type has a value of that length
		return nil
	}
	empty, taken := map[cloakroom.Pseudonym]bool{}, map[string]bool{"": true}
	for _, id := range ids {
		if value := strings.ToLower(invent(id)); taken[value] {
			empty[id] = true
		} else if f.Unique {
			taken[value] = true
		}
	}
	return empty
}
