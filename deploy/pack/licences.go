package main

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"os"
	"path"
	"regexp"
	"runtime/debug"
	"slices"
	"strings"

	"github.com/google/licensecheck"
)

// A library is a module that is linked into the program, or an npm package that it embeds.
type library struct {
	debug.Module
	npm      bool
	texts    folder   // the library's licences and notices
	licences []string // SPDX identifiers of the licences
}

var licenceName = regexp.MustCompile(`(?i)^((un)?licen[cs]e|copying|copyright|notice|patents)(-\w+)?(\.txt|\.md)?$`)

// libraries returns Go's standard library, the modules that the binary names, and the scripts that it
// embeds. It fails if one of them has no known licence.
func (r *release) libraries(system, arch string, info *debug.BuildInfo) ([]library, error) {
	list, err := output(r.tree, buildEnvironment(system, arch), r.goCommand, "list", "-deps",
		"-f", "{{if .Module}}{{.ImportPath}} {{.Module.Path}} {{.Module.Dir}}{{end}}", mainPackage)
	if err != nil {
		return nil, err
	}
	texts := map[string]folder{}
	for line := range strings.Lines(string(list)) {
		words := strings.SplitN(strings.TrimSpace(line), " ", 3)
		imported, module, dir := words[0], words[1], words[2]
		if texts[module] == nil {
			texts[module] = folder{}
		}
		if err := readLicences(texts[module], os.DirFS(dir), path.Join(".", imported[len(module):])); err != nil {
			return nil, err
		}
	}

	// Distributions move Go's licence out of GOROOT. The x modules have the same text.
	goVersion, _, _ := strings.Cut(strings.TrimPrefix(info.GoVersion, "go"), "-")
	libraries := []library{{Module: debug.Module{Path: "stdlib", Version: "v" + goVersion}, texts: texts["golang.org/x/sys"]}}
	for _, module := range info.Deps {
		libraries = append(libraries, library{Module: *cmp.Or(module.Replace, module), texts: texts[module.Path]})
	}
	scripts, err := embeddedScripts(os.DirFS(r.tree))
	if err != nil {
		return nil, err
	}
	libraries = append(libraries, scripts...)
	for i := range libraries {
		l := &libraries[i]
		l.licences = recognize(l.texts)
		if len(l.licences) == 0 {
			return nil, fmt.Errorf("%s has no known licence, so it cannot be distributed", l.Path)
		}
	}
	return libraries, nil
}

const consoleFolder = "console"

// litVersion finds the version under which lit-html registers itself in a page.
var litVersion = regexp.MustCompile(`litHtmlVersions[^"]{0,40}"(\d+\.\d+\.\d+)"`)

// embeddedScripts returns the npm packages in the console. Earlier releases have no console.
func embeddedScripts(source fs.FS) ([]library, error) {
	if _, err := fs.Stat(source, consoleFolder); errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	script, err := fs.ReadFile(source, consoleFolder+"/static/lit-html.js")
	if err != nil {
		return nil, err
	}
	version := litVersion.FindSubmatch(script)
	if version == nil {
		return nil, errors.New("lit-html.js does not name its version")
	}
	licence, err := fs.ReadFile(source, consoleFolder+"/LICENSE.lit-html")
	if err != nil {
		return nil, err
	}
	return []library{{Module: debug.Module{Path: "lit-html", Version: string(version[1])}, npm: true, texts: folder{"LICENSE": {data: licence}}}}, nil
}

// purl returns the library's package URL.
func (l *library) purl() string {
	kind := "golang"
	if l.npm {
		kind = "npm"
	}
	return "pkg:" + kind + "/" + l.Path + "@" + url.QueryEscape(l.Version)
}

// readLicences reads the licence files in a package's folder and in every folder above it.
func readLicences(into folder, module fs.FS, dir string) error {
	entries, err := fs.ReadDir(module, dir)
	if err != nil {
		return err
	}
	for _, entry := range entries {
		if !entry.IsDir() && licenceName.MatchString(entry.Name()) {
			if err := into.read(module, path.Join(dir, entry.Name())); err != nil {
				return err
			}
		}
	}
	if dir == "." {
		return nil
	}
	return readLicences(into, module, path.Dir(dir))
}

func recognize(texts folder) []string {
	var ids []string
	for name, text := range texts {
		if path.Base(name) == "PATENTS" { // a grant that has no SPDX identifier
			continue
		}
		for _, match := range licensecheck.Scan(text.data).Match {
			if !match.IsURL {
				ids = append(ids, match.ID)
			}
		}
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

func notices(libraries []library) []byte {
	out := []byte(`The program cloakroom contains Go's standard library and the Go modules below,
unchanged. The program cloakroom-node contains some of them.
"go mod download MODULE@VERSION" fetches the source code of a module.
`)
	for _, l := range libraries {
		if l.npm {
			out = fmt.Appendf(out, "The console contains the npm package %s.\n", l.Path)
		}
	}
	for _, l := range libraries {
		for _, name := range l.texts.names() {
			out = fmt.Appendf(out, "\n%s\n%s@%s: %s\n%[1]s\n\n%[5]s\n",
				strings.Repeat("=", 80), l.Path, l.Version, name, bytes.Trim(l.texts[name].data, "\r\n"))
		}
	}
	return out
}
