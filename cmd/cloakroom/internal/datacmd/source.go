package datacmd

import (
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"cloakroom/client"
	"cloakroom/cmd/cloakroom/charset"
	"cloakroom/cmd/cloakroom/internal/cli"
	"cloakroom/cmd/cloakroom/internal/exit"
)

// SourceFlags are the flags that name a source: an issuer and its name for the person.
type SourceFlags struct{ issuer, subject, file string }

// Add adds the flags to c.
func (f *SourceFlags) Add(c *cobra.Command) {
	c.Flags().StringVar(&f.issuer, "issuer", "", "identity provider that has a name for the subject")
	c.Flags().StringVar(&f.file, "subject-file", "", "file with the issuer's name for the subject")
	c.Flags().StringVar(&f.subject, "subject", "", "the issuer's name for the subject; other users of this machine can see it")
}

// ReadSource returns the source that the flags name, or nil if none is given. It strips a byte order mark
// and trailing line ends from the file.
func ReadSource(env *cli.Env, f *SourceFlags, hasID bool) (*client.Source, error) {
	switch {
	case *f == SourceFlags{}:
		return nil, nil
	case hasID:
		return nil, exit.Usagef("give --id or --issuer, not both")
	case f.issuer == "" || (f.subject == "") == (f.file == ""):
		return nil, exit.Usagef("give --issuer with either --subject-file or --subject")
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
		return nil, exit.Usagef("--subject-file: the file is empty")
	case f.file != "" && strings.Contains(name, "\n"):
		return nil, exit.Usagef("--subject-file: the file has several lines: want one name")
	case !utf8.ValidString(name):
		return nil, exit.Usagef("the name of the subject is not UTF-8")
	case name != strings.TrimSpace(name):
		fmt.Fprintln(env.Err, "Note: the name of the subject begins or ends with a space, which counts as part of it.")
	}
	return &client.Source{Issuer: f.issuer, Subject: name}, nil
}
