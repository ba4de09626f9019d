package main

import (
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"cloakroom/client"
	"cloakroom/cmd/cloakroom/charset"
)

// sourceFlags are the flags that name a source: an issuer and its name for the person.
type sourceFlags struct{ issuer, subject, file string }

// add adds the flags to c.
func (f *sourceFlags) add(c *cobra.Command) {
	c.Flags().StringVar(&f.issuer, "issuer", "", "identity provider that has a name for the subject")
	c.Flags().StringVar(&f.file, "subject-file", "", "file with the issuer's name for the subject")
	c.Flags().StringVar(&f.subject, "subject", "", "the issuer's name for the subject; other users of this machine can see it")
}

// readSource returns the source that the flags name, or nil if none is given. It strips a byte order mark
// and trailing line ends from the file.
func (a *app) readSource(f *sourceFlags, hasID bool) (*client.Source, error) {
	switch {
	case *f == sourceFlags{}:
		return nil, nil
	case hasID:
		return nil, usagef("give --id or --issuer, not both")
	case f.issuer == "" || (f.subject == "") == (f.file == ""):
		return nil, usagef("give --issuer with either --subject-file or --subject")
	}
	name := f.subject
	if f.file != "" {
		text, err := a.input(f.file, "--subject-file")
		if err != nil {
			return nil, err
		}
		name = strings.TrimRight(string(charset.Decode(text)), "\r\n")
	}
	switch {
	case name == "":
		return nil, usagef("--subject-file: the file is empty")
	case f.file != "" && strings.Contains(name, "\n"):
		return nil, usagef("--subject-file: the file has several lines: want one name")
	case !utf8.ValidString(name):
		return nil, usagef("the name of the subject is not UTF-8")
	case name != strings.TrimSpace(name):
		fmt.Fprintln(a.err, "Note: the name of the subject begins or ends with a space, which counts as part of it.")
	}
	return &client.Source{Issuer: f.issuer, Subject: name}, nil
}
