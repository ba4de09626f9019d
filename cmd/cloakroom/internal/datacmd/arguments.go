package datacmd

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"regexp"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"cloakroom"
	"cloakroom/client"
	"cloakroom/cmd/internal/rows"
	"cloakroom/internal/charset"
	"cloakroom/internal/ui/cli"
)

// maxListMiB limits a list on standard input. It is enough for 1.7 million ids.
const maxListMiB = 64

// ReadIDs reads pseudonyms or markers from the arguments, or from standard input if there are none or
// the only one is "-".
func ReadIDs(env *cli.Env, args []string) ([]cloakroom.Pseudonym, error) {
	return ReadIDsFrom(env, args, func(list string) (string, error) { return list, nil })
}

// ReadIDsFrom is [ReadIDs] for a list that extract turns into pseudonyms first.
func ReadIDsFrom(env *cli.Env, args []string, extract func(list string) (string, error)) ([]cloakroom.Pseudonym, error) {
	list := strings.Join(args, " ")
	var file []byte
	if len(args) == 0 || list == "-" {
		text, err := env.ReadFileUpTo("-", "ids", maxListMiB)
		if err != nil {
			return nil, err
		}
		file = text
		list = string(charset.Decode(text))
	}
	list, err := extract(list)
	if err != nil {
		return nil, cli.UsageError(err)
	}
	ids, err := parseIDs(list)
	if err == nil {
		return ids, nil
	}
	table, notTable := rows.OpenList(bytes.NewReader(file))
	if errors.Is(notTable, rows.ErrEncoding) {
		return nil, cli.UsageError(notTable)
	}
	if notTable == nil && !jsonMember.MatchString(list) {
		column, tableErr := readColumn(table)
		if len(column) > 0 {
			return column, nil
		}
		if tableErr != nil && table.Names != nil {
			err = tableErr
		}
	}
	if _, missing := os.Stat(list); missing == nil && len(args) == 1 {
		return nil, cli.Usagef("want pseudonyms, not the name of a file: give a list on standard input, with < FILE")
	}
	return nil, cli.UsageError(err)
}

var (
	// listHeader matches a first line with a column name, and the dashes that a database prints below it.
	listHeader = regexp.MustCompile(`^\s*"?(?i:\w*(id|pseudonym|subject|marker)s?)"?[ \t]*\n([ \t]*-+[ \t]*\n)?`)
	// longMarker matches a first line that is a marker, also a mistyped one that ends like a column name.
	longMarker = regexp.MustCompile(`^\s*"?(?i:ck[a-z0-9]{20})`)
	errTable   = errors.New("the list has several columns: give only the pseudonyms, as with `cut -d, -f2`")
	// jsonMember matches the name of a member of a JSON object.
	jsonMember = regexp.MustCompile(`"\w+"\s*:`)
)

// jsonError refuses the JSON that other commands print, and names the filter that finds its pseudonyms.
func jsonError(list string) error {
	filter := ".id"
	if strings.Contains(list, `"receipt"`) {
		filter = "'.id // .receipt.id'"
	} else if strings.Contains(list, `"ids"`) {
		filter = "'.ids[]'"
	}
	return errors.New("the list is JSON: give only the pseudonyms, as with `jq -r " + filter + "`")
}

// parseIDs reads pseudonyms separated by spaces, commas, quotes or brackets.
func parseIDs(list string) (ids []cloakroom.Pseudonym, _ error) {
	separates := func(r rune) bool {
		return unicode.IsSpace(r) || strings.ContainsRune(",;\"'[]{}()<>\ufeff\u200b", r)
	}
	if jsonMember.MatchString(list) {
		return nil, jsonError(list)
	}
	if !longMarker.MatchString(list) {
		list = listHeader.ReplaceAllString(list, "")
	}
	list = strings.TrimSpace(list)
	for line := range strings.Lines(list) {
		words := strings.FieldsFunc(line, separates)
		// Refuse a table. Its second column may hold other people's pseudonyms, which a command such as erase must not act on.
		if len(words) > 1 && len(line) < len(list) && strings.ContainsAny(line, ",;") {
			return nil, errTable
		}
		for _, word := range words {
			id, err := rows.ParseID([]byte(word))
			if err != nil {
				return nil, fmt.Errorf("id number %d: %w", len(ids)+1, err)
			}
			ids = append(ids, id)
		}
	}
	if len(ids) == 0 {
		return nil, errors.New("no id given")
	}
	return ids, nil
}

// readColumn reads a table in which only the column of the pseudonyms has values.
func readColumn(table *rows.List) (ids []cloakroom.Pseudonym, _ error) {
	for {
		cells, _, err := table.Next()
		switch {
		case err == io.EOF:
			return ids, nil
		case err != nil:
			return nil, err
		case rows.Blank(cells):
			continue
		case len(cells) <= table.ID || !rows.Blank(cells[:table.ID]) || !rows.Blank(cells[table.ID+1:]):
			return nil, errTable
		}
		id, err := rows.ParseID(cells[table.ID])
		if err != nil {
			return nil, fmt.Errorf("id number %d: %w", len(ids)+1, err)
		}
		ids = append(ids, id)
	}
}

// SourceFlags are the flags that name a source: an issuer and its name for the person.
type SourceFlags struct{ issuer, subject, file string }

// Add adds the flags to c.
func (f *SourceFlags) Add(c *cobra.Command) {
	c.Flags().StringVar(&f.issuer, "issuer", "", "identity provider at which the person logs in")
	c.Flags().StringVar(&f.file, "subject-file", "", "file with the issuer's identifier for the person")
	c.Flags().StringVar(&f.subject, "subject", "", "the issuer's identifier for the person; other users of this machine can see it")
}

// ReadSource returns the source that the flags name, or nil if none is given. It strips a byte order mark
// and trailing line ends from the file.
func ReadSource(env *cli.Env, f *SourceFlags, hasID bool) (*client.Source, error) {
	switch {
	case *f == SourceFlags{}:
		return nil, nil
	case hasID:
		return nil, cli.Usagef("give --id or --issuer, not both")
	case f.issuer == "" || (f.subject == "") == (f.file == ""):
		return nil, cli.Usagef("give --issuer with either --subject-file or --subject")
	}
	name := f.subject
	if f.file != "" {
		text, err := env.ReadFile(f.file, "--subject-file")
		if err != nil {
			return nil, err
		}
		name = strings.TrimRight(string(charset.Decode(text)), "\r\n")
	}
	switch {
	case name == "":
		return nil, cli.Usagef("--subject-file: the file is empty")
	case f.file != "" && strings.Contains(name, "\n"):
		return nil, cli.Usagef("--subject-file: the file has several lines: want one name")
	case !utf8.ValidString(name):
		return nil, cli.Usagef("the name of the subject is not UTF-8")
	case name != strings.TrimSpace(name):
		fmt.Fprintln(env.Err, "Note: the name of the subject begins or ends with a space, which counts as part of it.")
	}
	return &client.Source{Issuer: f.issuer, Subject: name}, nil
}

// IDStrings returns the text of each pseudonym.
func IDStrings(ids []cloakroom.Pseudonym) []string {
	list := make([]string, len(ids))
	for i, id := range ids {
		list[i] = id.String()
	}
	return list
}
