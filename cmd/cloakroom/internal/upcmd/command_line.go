package upcmd

import (
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/pflag"
)

// commandLine is a command of up for the user to copy. Its methods return changed copies.
type commandLine struct {
	dir   string
	flags []givenFlag
}

// givenFlag is a flag's name, and its text on the command line.
type givenFlag struct{ name, text string }

// newCommandLine returns the command that the user has given.
func newCommandLine(dir string, flags *pflag.FlagSet) commandLine {
	c := commandLine{dir: dir}
	flags.Visit(func(f *pflag.Flag) {
		values := []string{f.Value.String()}
		if list, ok := f.Value.(pflag.SliceValue); ok {
			values = list.GetSlice()
		}
		for _, value := range values {
			text := "--" + f.Name
			if f.NoOptDefVal == "" {
				text += " " + quote(value)
			} else if value != f.NoOptDefVal {
				text += "=" + quote(value)
			}
			c.flags = append(c.flags, givenFlag{f.Name, text})
		}
	})
	return c
}

// names reports whether the command has the flag.
func (c commandLine) names(name string) bool {
	return slices.ContainsFunc(c.flags, func(f givenFlag) bool { return f.name == name })
}

func (c commandLine) without(names ...string) commandLine {
	c.flags = slices.DeleteFunc(slices.Clone(c.flags), func(f givenFlag) bool { return slices.Contains(names, f.name) })
	return c
}

// with puts the flag at the end, in place of an earlier one. A switch has no value. Several values repeat the flag.
func (c commandLine) with(name string, value ...string) commandLine {
	c = c.without(name)
	if len(value) == 0 {
		c.flags = append(c.flags, givenFlag{name, "--" + name})
	}
	for _, word := range value {
		c.flags = append(c.flags, givenFlag{name, "--" + name + " " + quote(word)})
	}
	return c
}

// String returns the command as an indented paragraph.
func (c commandLine) String() string {
	words := []string{programName(), "up", quote(c.dir)}
	for _, f := range c.flags {
		words = append(words, f.text)
	}
	return "\n\n    " + strings.Join(words, " ") + "\n\n"
}

// programName returns the word that starts this program in any terminal.
func programName() string {
	program := os.Args[0]
	if abs, err := filepath.Abs(program); err == nil && strings.Contains(program, "/") {
		program = abs
	}
	return quote(program)
}
