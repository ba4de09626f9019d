package datacmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"cloakroom"
	"cloakroom/client"
	"cloakroom/client/sealed"
	"cloakroom/cmd/cloakroom/internal/schemacmd"
	"cloakroom/internal/charset"
	"cloakroom/internal/fieldtype"
	"cloakroom/internal/ui/cli"
)

// KeyFlags are the flags for sealed fields. Each names its fields, so a node's schema never decides
// what is sealed.
type KeyFlags struct {
	public, private, labels []string
	context, contextColumn  string

	// Set by Load:
	fields map[string]client.SealedField
	keys   []*sealed.PrivateKey
}

// KeyUse says which of the [KeyFlags] a command has.
type KeyUse int

// The uses.
const (
	Seals     KeyUse = 1 << iota // --public-key
	Opens                        // --private-key
	OnePerson                    // --context
	Table                        // --context-column
)

// Add adds the flags to c.
func (k *KeyFlags) Add(c *cobra.Command, use KeyUse) {
	flags := c.Flags()
	flags.StringArrayVar(&k.labels, "label", nil, "FIELD=LABEL: label of a sealed field, if it is not the field's name")
	if use&Seals != 0 {
		flags.StringArrayVar(&k.public, "public-key", nil, "FIELD=FILE: seal this field for a reader; may be given several times")
	}
	if use&Opens != 0 {
		flags.StringArrayVar(&k.private, "private-key", nil, "FIELD=FILE: open this sealed field; may be given several times")
	}
	if use&OnePerson != 0 {
		flags.StringVar(&k.context, "context", "", "text that binds sealed values to the person, instead of the pseudonym")
	}
	if use&Table != 0 {
		flags.StringVar(&k.contextColumn, "context-column", "", "column that binds sealed values to each person, instead of the pseudonym")
	}
}

// Load reads the key files.
func (k *KeyFlags) Load(env *cli.Env) error {
	k.fields = map[string]client.SealedField{}
	read := func(path string) ([]byte, error) {
		text, err := env.ReadFile(path, "the key")
		return charset.Decode(text), err
	}
	err := errors.Join(
		eachPair("--public-key", "FILE", k.public, func(names []string, path string) error {
			text, err := read(path)
			if err != nil {
				return err
			}
			key, err := sealed.ParsePublicKey(text)
			for _, name := range names {
				k.fields[name] = client.SealedField{Readers: append(k.fields[name].Readers, key)}
				if len(k.fields[name].Readers) > sealed.MaxReaders {
					return fmt.Errorf("a field has at most %d readers", sealed.MaxReaders)
				}
			}
			return err
		}),
		eachPair("--private-key", "FILE", k.private, func(names []string, path string) error {
			text, err := read(path)
			if err != nil {
				return err
			}
			key, err := sealed.ParsePrivateKey(text)
			k.keys = append(k.keys, key)
			for _, name := range names {
				k.fields[name] = client.SealedField{Readers: k.fields[name].Readers}
			}
			return err
		}))
	if err != nil {
		return err
	}
	if (k.context != "" || k.contextColumn != "") && len(k.fields) == 0 {
		return cli.Usagef("a context is only for sealed fields: give their keys too")
	}
	return eachPair("--label", "LABEL", k.labels, func(names []string, label string) error {
		for _, name := range names {
			f, has := k.fields[name]
			if !has {
				return errors.New("give a key for this field too")
			}
			k.fields[name] = client.SealedField{Readers: f.Readers, Label: label}
		}
		return sealed.CheckLabel(label)
	})
}

// eachPair calls use for each FIELD[,FIELD…]=VALUE of a flag. Its errors omit the value, which may be
// a key that was given in place of its file.
func eachPair(flag, kind string, pairs []string, use func(fields []string, value string) error) error {
	for _, pair := range pairs {
		list, value, _ := strings.Cut(pair, "=")
		fields := strings.Split(list, ",")
		if value == "" || slices.ContainsFunc(fields, func(name string) bool { return !cloakroom.ValidName(name) }) {
			return cli.Usagef("%s: want FIELD=%s", flag, kind)
		}
		if err := use(fields, value); err != nil {
			return cli.Usagef("%s for %s: %w", flag, list, err)
		}
	}
	return nil
}

// Configure makes a client seal and open the named fields.
func (k *KeyFlags) Configure(cfg *client.Config) { cfg.Sealed, cfg.PrivateKeys = k.fields, k.keys }

// Context returns the text of --context, for [client.Query.SealContext].
func (k *KeyFlags) Context(cloakroom.Pseudonym) string { return k.context }

// label returns the label to which a field's sealed values are bound. The default is the field's name.
func (k *KeyFlags) label(field string) string { return cmp.Or(k.fields[field].Label, field) }

// checkNames refuses a key for a field that is not sealed. An empty schema is one that could not be read.
func (k *KeyFlags) checkNames(schema []client.SchemaField) error {
	for _, name := range slices.Sorted(maps.Keys(k.fields)) {
		declaresSealed := func(f client.SchemaField) bool { return f.Name == name && f.Type == string(fieldtype.Sealed) }
		if len(schema) > 0 && !slices.ContainsFunc(schema, declaresSealed) {
			return cli.Usagef("a key is given for %s, but the schema has no sealed field of that name", name)
		}
	}
	return nil
}

// checkReaders refuses to write a sealed field that has no --public-key. written reports whether the command has a value for a
// field.
func (k *KeyFlags) checkReaders(schema []client.SchemaField, written func(field string) bool) error {
	for _, f := range schema {
		if f.Type == string(fieldtype.Sealed) && len(k.fields[f.Name].Readers) == 0 && written(f.Name) {
			return cli.Usagef("%s is a sealed field, so nothing was sent: name its readers with --public-key %[1]s=FILE", f.Name)
		}
	}
	return k.checkNames(schema)
}

// readableSchema returns the live fields, or none if the token may not read the schema.
func readableSchema(ctx context.Context, server *client.Client) ([]client.SchemaField, error) {
	schema, err := server.Schema(ctx)
	if errors.Is(err, cloakroom.ErrDenied) {
		return nil, nil
	}
	return schemacmd.LiveFields(schema), err
}

// unopened warns the user of sealed values that a command could not decrypt, or had no key for. It is not safe for concurrent
// use.
type unopened struct {
	out io.Writer // standard error

	noted  []string // fields that are shown as ciphertext
	failed int
}

// check reports each value of one person that failed to decrypt or is still ciphertext.
func (u *unopened) check(id cloakroom.Pseudonym, fields client.Fields) {
	for name, value := range fields {
		if err := value.Err(); err != nil {
			u.failed++
			if u.failed <= shownRejects {
				fmt.Fprintf(u.out, "%s: %v\n", id, err)
			}
		} else if text := value.Text(); strings.HasPrefix(text, "AQ") && sealed.Valid(text) { // the prefix avoids decoding most plain values
			u.noteCiphertext(name)
		}
	}
}

func (u *unopened) noteCiphertext(field string) {
	if !slices.Contains(u.noted, field) {
		u.noted = append(u.noted, field)
		fmt.Fprintf(u.out, "%s is sealed, and is shown as ciphertext. To open it, add --private-key %[1]s=FILE.\n", cli.Printable(field))
	}
}

// err returns an error if a value could not be opened.
func (u *unopened) err() error {
	if u.failed == 0 {
		return nil
	}
	return cli.WithHint(fmt.Errorf("sealed values that could not be opened: %d", u.failed),
		`The output has {"error":…} in their place, and all other values. Check --private-key. A renamed field needs --label FIELD=OLD_NAME. `+
			"A value with a context needs --context in get, resolve or report; for several people, use export with --context-column.")
}

// CheckOpened warns of a person's sealed values that were not decrypted. It returns an error if a given key failed on one.
func CheckOpened(env *cli.Env, id cloakroom.Pseudonym, fields client.Fields) error {
	return checkPage(env, []cloakroom.Pseudonym{id}, map[cloakroom.Pseudonym]client.Fields{id: fields})
}

// checkPage is CheckOpened for several people.
func checkPage(env *cli.Env, ids []cloakroom.Pseudonym, subjects map[cloakroom.Pseudonym]client.Fields) error {
	u := unopened{out: env.Err}
	for _, id := range ids {
		u.check(id, subjects[id])
	}
	return u.err()
}
