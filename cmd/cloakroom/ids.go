package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"regexp"
	"strings"
	"unicode"

	"cloakroom"
	"cloakroom/client"
	"cloakroom/cmd/cloakroom/charset"
)

// maxListMiB limits a list on standard input. It is enough for 1.7 million ids.
const maxListMiB = 64

// ids reads pseudonyms from the arguments, or from standard input if there are none or
// the only one is "-".
func (a *app) ids(args []string) ([]cloakroom.Pseudonym, error) {
	list := strings.Join(args, " ")
	if len(args) == 0 || list == "-" {
		text, err := a.inputUpTo("-", "ids", maxListMiB)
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
		return nil, usagef("want pseudonyms, not the name of a file: give a list on standard input, with < FILE")
	}
	return nil, usage(err)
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

// outputError means that a change was made, but its result could not be printed.
type outputError struct{ error }

func (e outputError) Unwrap() error { return e.error }

// forEachID calls call for each id, and continues after a failure. With several ids, it prints
// each id that did not succeed, and the counts. It returns the first failure. done is the word
// for a success, such as "erased".
func (a *app) forEachID(ctx context.Context, ids []cloakroom.Pseudonym, done string, call func(cloakroom.Pseudonym) error) error {
	var first, stop error
	var succeeded, failed, unknown, untried int
	for i, id := range ids {
		if stop = cmp.Or(stop, ctx.Err()); stop != nil {
			first, untried = cmp.Or(first, stop), untried+1
			fmt.Fprintf(a.err, "not tried: %s\n", id)
			continue
		}
		err, state := call(id), done
		switch {
		case err == nil:
			succeeded++
			continue
		case errors.As(err, new(outputError)):
			stop, succeeded = err, succeeded+1
		case mayBeDone(err):
			state, unknown = "outcome unknown", unknown+1
		default:
			state, failed = "not "+done, failed+1
		}
		if first = cmp.Or(first, fmt.Errorf("id number %d: %w", i+1, err)); len(ids) > 1 {
			fmt.Fprintf(a.err, "%s: %s (%s)\n", state, id, printable(errorText(err)))
		}
	}
	if len(ids) > 1 {
		fmt.Fprintf(a.err, "%d %s, %d failed%s%s.\n", succeeded, done, failed, ifAny(unknown, "with an unknown outcome"), ifAny(untried, "not tried"))
	}
	if first != nil && succeeded+unknown > 0 && len(ids) > 1 {
		return &partialError{first}
	}
	return first
}

func ifAny(count int, what string) string {
	if count == 0 {
		return ""
	}
	return fmt.Sprintf(", %d %s", count, what)
}

// mayBeDone reports whether a failed request may have taken effect.
func mayBeDone(err error) bool {
	if unreachable, ok := errors.AsType[*client.UnreachableError](err); ok {
		return !unreachable.NothingSent() && certificateHint(err) == ""
	}
	return errors.Is(err, cloakroom.ErrOutcomeUnknown) || errors.Is(err, context.Canceled)
}
