package surface

import (
	"fmt"
	"regexp"
	"strings"
)

// Commands lists the program's commands with their arguments and flags, as its help shows them.
// help returns the output of `cloakroom help NAME…`. hidden names the commands that no help
// lists. withJSON maps the short description of each command that has --json to that command.
func Commands(help func(command ...string) (string, error), hidden ...string) (list []string, withJSON map[string]string, err error) {
	lines, flags, shorts := map[string]bool{}, map[string][]string{}, map[string]string{} // flag → its commands, command → its text
	waiting := []string{""}
	for _, name := range hidden {
		waiting = append(waiting, " "+name)
	}
	for i := 0; i < len(waiting); i++ {
		text, err := help(strings.Fields(waiting[i])...)
		if err != nil {
			return nil, nil, err
		}
		name, h := "cloakroom"+waiting[i], readHelp(text)
		if len(h.usage) == 0 {
			return nil, nil, fmt.Errorf("the help of %s has no usage", name)
		}
		lines[name] = true
		for _, usage := range h.usage {
			arguments := strings.TrimSpace(strings.TrimSuffix(strings.TrimPrefix(usage, name), "[flags]"))
			if arguments != "" && arguments != "[command]" {
				lines[name+", arguments "+arguments] = true
			}
		}
		for _, flag := range h.flags {
			flags[flag] = append(flags[flag], name)
		}
		for _, code := range h.codes {
			lines["exit code "+code] = true
		}
		for _, sub := range h.commands {
			waiting = append(waiting, waiting[i]+" "+sub[0])
			shorts[name+" "+sub[0]] = sub[1]
		}
	}
	withJSON = map[string]string{}
	for _, command := range flags["--json"] {
		withJSON[shorts[command]] = command
	}
	for flag, commands := range flags {
		if len(commands) == len(waiting) {
			commands = []string{"every command"}
		}
		for _, command := range commands {
			lines[command+", flag "+flag] = true
		}
	}
	return sorted(lines), withJSON, nil
}

// help is the parsed help of a command.
type help struct {
	usage, flags, codes []string
	commands            [][2]string // name and short text
}

var (
	flagLine  = regexp.MustCompile(`^ +(?:-(\w), )?--([\w-]+)(?:\[=true\|false\]| (\w+))?(?:   .*?(?:\(default (.*)\))?)?$`)
	codesText = regexp.MustCompile(`(?s)Exit codes: (.*?)\.\n`)
)

func readHelp(text string) help {
	var h help
	if found := codesText.FindStringSubmatch(text); found != nil {
		h.codes = strings.Split(strings.ReplaceAll(found[1], "\n", " "), ", ")
	}
	section := ""
	for line := range strings.Lines(text) {
		line = strings.TrimRight(line, " \n")
		if !strings.HasPrefix(line, " ") {
			section = line
			continue
		}
		switch section {
		case "Usage:":
			h.usage = append(h.usage, strings.TrimSpace(line))
		case "Flags:", "Global Flags:":
			if flag := readFlag(line); flag != "" {
				h.flags = append(h.flags, flag)
			}
		case "Aliases:", "Examples:":
		default: // after the usage, any other section is a group of commands
			if name, short, _ := strings.Cut(strings.TrimSpace(line), " "); len(h.usage) > 0 {
				h.commands = append(h.commands, [2]string{name, strings.TrimSpace(short)})
			}
		}
	}
	return h
}

// readFlag returns a flag with its shorthand, type and default. A flag without a default in the
// help has the zero value, and a flag without a type is boolean.
func readFlag(line string) string {
	found := flagLine.FindStringSubmatch(line)
	if found == nil || found[2] == "help" {
		return ""
	}
	shorthand, name, kind, preset := found[1], found[2], found[3], found[4]
	text := "--" + name
	if shorthand != "" {
		text += ", -" + shorthand
	}
	if kind != "" {
		text += " " + kind
	}
	if preset != "" {
		text += " = " + preset
	}
	return text
}
