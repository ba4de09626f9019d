package datacmd

import (
	"errors"
	"fmt"
	"os"
	"regexp"
	"strings"
	"unicode"

	"cloakroom"
	"cloakroom/cmd/cloakroom/charset"
	"cloakroom/cmd/cloakroom/internal/cli"
	"cloakroom/cmd/cloakroom/internal/exit"
)

// maxListMiB limits a list on standard input. It is enough for 1.7 million ids.
const maxListMiB = 64

// ReadIDs reads pseudonyms from the arguments, or from standard input if there are none or
// the only one is "-".
func ReadIDs(env *cli.Env, args []string) ([]cloakroom.Pseudonym, error) {
	list := strings.Join(args, " ")
	if len(args) == 0 || list == "-" {
		text, err := env.ReadFileUpTo("-", "ids", maxListMiB)
		if err != nil {
			return nil, err
		}
		list = string(charset.Decode(text))
	}
	ids, err := parseIDs(list)
	if err == nil {
		return ids, nil
	}
	if _, missing := os.Stat(list); missing == nil && len(args) == 1 {
		return nil, exit.Usagef("want pseudonyms, not the name of a file: give a list on standard input, with < FILE")
	}
	return nil, exit.UsageError(err)
}

var (
	// listHeader matches a first line with a column name, and the dashes that a database prints below it.
	listHeader = regexp.MustCompile(`^\s*"?(?i:\w*(id|pseudonym|subject)s?)"?[ \t]*\n([ \t]*-+[ \t]*\n)?`)
	errTable   = errors.New("the list has several columns: give only the pseudonyms, as with `cut -d, -f2`")
)

// parseIDs reads pseudonyms separated by spaces, commas, quotes or brackets.
func parseIDs(list string) (ids []cloakroom.Pseudonym, _ error) {
	separates := func(r rune) bool {
		return unicode.IsSpace(r) || strings.ContainsRune(",;\"'[]{}()\ufeff\u200b", r)
	}
	list = strings.TrimSpace(listHeader.ReplaceAllString(list, ""))
	for line := range strings.Lines(list) {
		words := strings.FieldsFunc(line, separates)
		// A second column may hold other people's pseudonyms, which must not be erased.
		if len(words) > 1 && len(line) < len(list) && strings.ContainsAny(line, ",;") {
			return nil, errTable
		}
		for _, word := range words {
			id, err := cloakroom.ParsePseudonym([]byte(strings.TrimPrefix(word, "urn:uuid:")))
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
