// Package yamlfile parses the YAML files that people write: node.yaml, gateway.yaml and schemas. It returns a tree
// with lines, in which the callers look for the keys that they know. No error quotes the file, which may hold a
// secret by mistake. The callers limit the size.
package yamlfile

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"sort"
	"strings"
	"unicode/utf8"

	"go.yaml.in/yaml/v3"

	"cloakroom/internal/charset"
)

// maxDepth limits the nesting of lists and sections. The deepest valid file has five levels.
const maxDepth = 16

const (
	tooDeep = "is nested more than 16 levels deep"
	noAlias = "aliases are not supported: write the value out, or put it in quotes if it begins with *"
)

var (
	// The library refuses two things that are valid: the number of today's YAML, and a tab before a comment, JSON or nothing.
	version    = regexp.MustCompile(`(?m)^%YAML 1\.2\b`)
	tabbedLine = regexp.MustCompile(`(?m)^ *\t[ \t]*([#{]|$)`)

	// noBreakSpace matches a key that has a no-break space after its colon, as in text from a web page.
	noBreakSpace = regexp.MustCompile(`(?m)^[ -]*[\w.-]+:\x{a0}`)

	libraryPrefix = regexp.MustCompile(`^yaml: (line \d+: )?`)
	validKey      = regexp.MustCompile(`^[\w.-]{1,64}$`)
)

// Error says why a file cannot be parsed.
type Error struct {
	Line int // from 1
	Text string
}

func (e *Error) Error() string { return fmt.Sprintf("line %d: %s", e.Line, e.Text) }

// Parse returns the one document of a file. Its Content[0] is the top level, which is a null if the file is empty.
// The tree has no aliases, its keys are plain names, and only its values have tags, of those given.
func Parse(text []byte, tags ...string) (*yaml.Node, *Error) {
	text = bytes.ToValidUTF8(charset.Decode(text), []byte(string(utf8.RuneError))) // a comment may be in any encoding
	text = version.ReplaceAll(text, []byte("%YAML 1.1"))
	text = tabbedLine.ReplaceAll(text, []byte("$1"))
	found, err := documents(text)
	switch {
	case err != nil:
		return nil, syntaxError(err, text)
	case len(found) == 0:
		return &yaml.Node{Kind: yaml.DocumentNode, Content: []*yaml.Node{{Kind: yaml.ScalarNode, Tag: "!!null", Line: 1}}}, nil
	case len(found) > 1:
		return nil, &Error{found[1].Content[0].Line, "a second document: want one"}
	}
	return found[0], check(found[0].Content[0], 1, tags)
}

// IsNull reports whether node is empty, ~ or null.
func IsNull(node *yaml.Node) bool { return node.Tag == "!!null" }

// documents returns the first two documents that are not empty.
func documents(text []byte) (found []*yaml.Node, _ error) {
	decoder := yaml.NewDecoder(bytes.NewReader(text))
	for len(found) < 2 {
		document := new(yaml.Node)
		err := decoder.Decode(document)
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return nil, err
		}
		if !IsNull(document.Content[0]) {
			found = append(found, document)
		}
	}
	return found, nil
}

// syntaxError names the line and the cause of err. The library stumbles over a no-break space only in a later line.
func syntaxError(err error, text []byte) *Error {
	if at := noBreakSpace.FindIndex(text); at != nil {
		line := bytes.Count(text[:at[0]], []byte("\n")) + 1
		return &Error{line, "has a no-break space: use an ordinary one after the colon"}
	}
	return &Error{lineOf(err, text), explain(err)}
}

// lineOf returns the first line up to which text has the syntax error err. The library itself names no line, or one
// near the start of the section.
func lineOf(err error, text []byte) int {
	lines := bytes.SplitAfter(text, []byte("\n"))
	return sort.Search(len(lines), func(n int) bool {
		_, got := documents(bytes.Join(lines[:n], nil))
		return got != nil && got.Error() == err.Error()
	})
}

// explain returns the cause of a syntax error, and the remedy. Of the library's messages, only that about an anchor quotes the file.
func explain(err error) string {
	cause := libraryPrefix.ReplaceAllString(err.Error(), "")
	switch {
	case strings.HasPrefix(cause, "unknown anchor"):
		return noAlias
	case strings.HasPrefix(cause, "exceeded max depth"):
		return tooDeep
	}
	return "this is not YAML (" + cause + "): check the brackets, indent with spaces, and put a value in quotes if it has a sign such as ? : [ or {"
}

// check returns the first thing at or below node that none of our files may have.
func check(node *yaml.Node, depth int, tags []string) *Error {
	isValue := node.Kind == yaml.ScalarNode
	allowsTag := isValue && slices.Contains(tags, node.Tag)
	switch {
	case node.Kind == yaml.AliasNode:
		return &Error{node.Line, noAlias}
	case node.Style&yaml.TaggedStyle != 0 && !allowsTag:
		return &Error{node.Line, "this tag is not supported here: remove it, or put the value in quotes if it begins with !"}
	case strings.ContainsRune(node.Value, utf8.RuneError):
		return &Error{node.Line, "is not UTF-8: save the file as UTF-8"}
	case depth > maxDepth && !isValue:
		return &Error{node.Line, tooDeep}
	}
	for i, child := range node.Content {
		if err := check(child, depth+1, tags); err != nil {
			return err
		}
		isKey := node.Kind == yaml.MappingNode && i%2 == 0
		isName := validKey.MatchString(child.Value) && child.Style&yaml.TaggedStyle == 0
		if isKey && !isName {
			return &Error{child.Line, "want a plain key, a colon and a space: put a value in quotes if it has a sign such as , : or {"}
		}
	}
	return nil
}
