package surface_test

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"cloakroom/internal/tools/surface"
)

// Each kind of breaking change removes a line from the list. A pure addition removes none.
func TestBreakingChangesRemoveASurfaceLineAndAdditionsDoNot(t *testing.T) {
	for _, c := range [...]struct {
		what        string
		list        func(t *testing.T, text string) []string
		text        string
		old, new    string
		gone, added []string
	}{
		{"a field has another name", goNames, goText, "Addr string", "Address string",
			[]string{"pkg client, type Config struct, Addr string"}, []string{"pkg client, type Config struct, Address string"}},
		{"a field is new", goNames, goText, "Addr string", "Addr string; Zone string",
			nil, []string{"pkg client, type Config struct, Zone string"}},
		{"a function takes more", goNames, goText, "New(cfg Config)", "New(cfg Config, more ...int)",
			[]string{"pkg client, func New(Config) (*Client, error)"}, []string{"pkg client, func New(Config, ...int) (*Client, error)"}},
		{"a parameter has another name", goNames, goText, "New(cfg Config)", "New(c Config)", nil, nil},
		{"a limit is another", goNames, goText, "Most = 64", "Most = 32",
			[]string{"pkg client, const Most = 64"}, []string{"pkg client, const Most = 32"}},
		{"a method needs a pointer", goNames, goText, "(Client) Close", "(*Client) Close",
			[]string{"pkg client, method (Client) Close()"}, []string{"pkg client, method (*Client) Close()"}},
		{"an interface asks for more", goNames, goText, "Read()", "Read(); Seek()",
			[]string{"pkg client, type Store interface { Read }"},
			[]string{"pkg client, type Store interface { Read, Seek }", "pkg client, type Store interface, Seek()"}},
		{"a type of another package loses a field", goNames, goText, "Sync bool", "",
			[]string{"pkg node/audit, type Options struct, Sync bool"}, nil},

		{"a flag has another default", commands, helpText, `"auto"`, `"off"`,
			[]string{`cloakroom, flag --lock string = "auto"`}, []string{`cloakroom, flag --lock string = "off"`}},
		{"a flag loses its shorthand", commands, helpText, "-n, ", "    ",
			[]string{"cloakroom, flag --nodes, -n int"}, []string{"cloakroom, flag --nodes int"}},
		{"a flag is new", commands, helpText, "Flags:\n", "Flags:\n      --more   print more\n", nil, []string{"cloakroom, flag --more"}},
		{"a flag says more", commands, helpText, "how many", "the number of", nil, nil},
		{"an exit code means something else", commands, helpText, "2 wrong usage", "2 not now",
			[]string{"exit code 2 wrong usage"}, []string{"exit code 2 not now"}},

		{"a command prints less", outputs, programText, `"id": id, `, "", []string{"cloakroom get --json prints .id string"}, nil},
		{"a member has another name", outputs, programText, "json:\"at\"", "json:\"time\"",
			[]string{"cloakroom get --json prints .seen[].at number"}, []string{"cloakroom get --json prints .seen[].time number"}},

		{"a setting has another default", settings, settingText, "`info`", "`warn`", []string{"log.level = info"}, []string{"log.level = warn"}},
		{"a setting takes less", settings, settingText, "debug, info", "info", []string{"log.level takes debug"}, nil},
		{"a setting has to be there", settings, settingText, "`info`", "needed",
			[]string{"log.level = info", "needed: node.name"}, []string{"needed: log.level, node.name"}},

		{"a route is dropped", routes, routeText, "  /v1/keys: { get: { responses: { '200': { description: x } } } }\n", "",
			[]string{"api GET /v1/keys", "api GET /v1/keys answers 200"}, nil},
		{"an answer lacks a member", routes, routeText, "version: { type: string }", "edition: { type: string }",
			[]string{"api POST /v1/subjects answers 201 application/json .version string"},
			[]string{"api POST /v1/subjects answers 201 application/json .edition string"}},
		{"a request must have more", routes, routeText, "[fields]", "[fields, ttl]",
			[]string{"api takes Deposit needs fields"}, []string{"api takes Deposit needs fields, ttl"}},
		{"a request may have less", routes, routeText, "maxLength: 64", "maxLength: 32",
			[]string{"api takes Deposit .ttl maxLength 64"}, []string{"api takes Deposit .ttl maxLength 32"}},

		{"a metric loses a label", metrics, metricText, `shard="1",`, "", []string{"gauge roles, label shard"}, nil},
		{"a metric has another type", metrics, metricText, "roles gauge", "roles counter",
			[]string{"gauge roles", "gauge roles, label role", "gauge roles, label shard"},
			[]string{"counter roles", "counter roles, label role", "counter roles, label shard"}},
	} {
		t.Run(c.what, func(t *testing.T) {
			changed := strings.Replace(c.text, c.old, c.new, 1)
			if changed == c.text {
				t.Fatalf("there is no %q", c.old)
			}
			gone, added := surface.Compare(c.list(t, c.text), c.list(t, changed))
			if !slices.Equal(gone, c.gone) || !slices.Equal(added, c.added) {
				t.Errorf("gone %q, added %q; want %q and %q", gone, added, c.gone, c.added)
			}
		})
	}
}

// A type that moves and leaves an alias behind stays in the list.
func TestMovingATypeBehindAnAliasIsNotABreakingChange(t *testing.T) {
	moved := strings.NewReplacer(
		"type Config struct { Addr string; Audit audit.Options }", "type Config = audit.Moved",
		"type Options", "type Moved struct { Addr string; Audit Options }\ntype Options").Replace(goText)
	gone, _ := surface.Compare(goNames(t, goText), goNames(t, moved))
	if moved == goText || len(gone) > 0 {
		t.Errorf("gone: %q", gone)
	}
}

func TestAddMergesLinesInSortedOrderAndKeepsTheHeader(t *testing.T) {
	const before = "# What this is.\nb\nd\n"
	after := surface.Add(before, []string{"c", "a", "b"})
	if want := "# What this is.\na\nb\nc\nd\n"; after != want {
		t.Errorf("got %q, want %q", after, want)
	}
	if got := surface.Lines(after); !slices.Equal(got, []string{"a", "b", "c", "d"}) {
		t.Errorf("lines %q", got)
	}
}

const goText = `package client
import "cloakroom/node/audit"
const Most = 64
type Config struct { Addr string; Audit audit.Options }
type Client struct { hidden int }
func (Client) Close() {}
type Store interface { Read() }
func New(cfg Config) (*Client, error) { return nil, nil }
---
package audit
type Options struct { Sync bool }
`

// goNames lists the names of the two packages in text.
func goNames(t *testing.T, text string) []string {
	t.Helper()
	client, audit, _ := strings.Cut(text, "---\n")
	texts := map[string]string{"cloakroom/client": client, "cloakroom/node/audit": audit}
	loaded := map[string]*types.Package{}
	var load loader
	load = func(path string) (*types.Package, error) {
		if loaded[path] != nil {
			return loaded[path], nil
		}
		fset := token.NewFileSet()
		file, err := parser.ParseFile(fset, path, texts[path], 0)
		if err != nil {
			return nil, err
		}
		loaded[path], err = (&types.Config{Importer: load}).Check(path, fset, []*ast.File{file}, nil)
		return loaded[path], err
	}
	lines, err := surface.GoNames([]string{"cloakroom/client", "cloakroom/node/audit"}, load)
	if err != nil {
		t.Fatal(err)
	}
	return lines
}

type loader func(path string) (*types.Package, error)

func (l loader) Import(path string) (*types.Package, error) { return l(path) }

const helpText = `Cloakroom does it.

Exit codes: 0 done, 2 wrong usage.

Usage:
  cloakroom FILE [flags]

Flags:
  -h, --help          help for cloakroom
      --lock string   auto or off (default "auto")
  -n, --nodes int     how many
`

func commands(t *testing.T, text string) []string {
	t.Helper()
	lines, _, err := surface.Commands(func(command ...string) (string, error) {
		if len(command) > 0 {
			return "", fmt.Errorf("no command %q", command)
		}
		return text, nil
	})
	if err != nil {
		t.Fatal(err)
	}
	for i, line := range lines { // the test's only command is listed as "every command"
		lines[i] = strings.Replace(line, "every command", "cloakroom", 1)
	}
	slices.Sort(lines)
	return lines
}

const programText = `package main
type command struct { Short string; Run func(id string) }
type seen struct { At int ` + "`json:\"at\"`" + ` }
var cli struct { PrintJSON func(any) }
func get() command { return command{Short: "Get one", Run: show} }
func show(id string) { cli.PrintJSON(map[string]any{"id": id, "seen": []seen{}}) }
`

func outputs(t *testing.T, text string) []string {
	t.Helper()
	folder := t.TempDir()
	if err := os.WriteFile(filepath.Join(folder, "main.go"), []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	lines, err := surface.Outputs([]string{folder}, map[string]string{"Get one": "cloakroom get"}, nil)
	if err != nil {
		t.Fatal(err)
	}
	return lines
}

const settingText = "| key | default | what it is |\n|---|---|---|\n" +
	"| `node.name` | needed | Its name. Wants 1 to 64 letters. |\n" +
	"| `log.level` | `info` | What is logged. Wants debug, info or warn. **reload** |\n"

func settings(_ *testing.T, text string) []string { return surface.Settings(text) }

const routeText = `openapi: 3.1.0
info: { title: x, version: "1" }
paths:
  /v1/keys: { get: { responses: { '200': { description: x } } } }
  /v1/subjects:
    post:
      requestBody: { content: { application/json: { schema: { $ref: "#/components/schemas/Deposit" } } } }
      responses:
        "201":
          description: x
          content: { application/json: { schema: { type: object, properties: { version: { type: string } } } } }
components:
  schemas:
    Deposit: { type: object, required: [fields], properties: { fields: { type: object }, ttl: { type: string, maxLength: 64 } } }
`

func routes(t *testing.T, text string) []string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "openapi.yaml")
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	lines, err := surface.Routes("api", file)
	if err != nil {
		t.Fatal(err)
	}
	return lines
}

const metricText = "# HELP roles Who leads.\n# TYPE roles gauge\nroles{shard=\"1\",role=\"leader\"} 1\n"

func metrics(_ *testing.T, text string) []string { return surface.Metrics(text) }
