package main

import (
	"errors"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
)

// The manual is what a release holds beside the program.
type manual struct {
	pages       folder // keyed by path in the source tree, so that links work
	examples    folder // keyed by path in deploy
	man         folder
	completions folder
}

const (
	unitPath   = "deploy/debian/cloakroom.service"
	backupUnit = "deploy/debian/cloakroom-backup" // a service and a timer
	configPath = "deploy/debian/node.yaml"

	continuousUnitPath = "deploy/debian/cloakroom-continuous-backup.service"

	gatewayUnitPath   = "deploy/debian/cloakroom-gateway.service"
	gatewayConfigPath = "deploy/debian/gateway.yaml"
)

var (
	// firstPages are packed with every file that they link to, directly or not.
	firstPages = []string{"README.md", "SECURITY.md", "CHANGELOG.md", "LICENSE", "docs/*.md", "docs/*/*.md", "docs/*.yaml", "deploy/README.md", unitPath, backupUnit + ".*", configPath,
		continuousUnitPath, gatewayUnitPath, gatewayConfigPath}

	exampleFolders = []string{"compose", "grafana", "haproxy", "kubernetes", "prometheus"}

	// Only these are packed. Trying an example can leave bearer tokens and shares in its folder.
	exampleTypes = []string{".cfg", ".json", ".md", ".sh", ".yaml", ".yml"}

	relativeLink = regexp.MustCompile(`\]\(([^):#\s]+)[#)]`)
)

// manual reads the tree's pages and examples. It builds and runs the program to get man pages and completions.
func (r *release) manual() (*manual, error) {
	m := &manual{pages: folder{}, examples: folder{}, man: folder{}, completions: folder{}}
	if err := m.read(os.DirFS(r.tree)); err != nil {
		return nil, err
	}
	native, err := r.compile(mainPackage, runtime.GOOS, runtime.GOARCH)
	if err != nil {
		return nil, err
	}
	return m, m.generate(native, r.work)
}

func (m *manual) read(tree fs.FS) error {
	for _, pattern := range firstPages {
		names, err := fs.Glob(tree, pattern)
		if err != nil || len(names) == 0 {
			return errors.New("the source tree has no " + pattern)
		}
		for _, name := range names {
			if err := m.readPage(tree, name); err != nil {
				return err
			}
		}
	}
	deploy, err := fs.Sub(tree, "deploy")
	if err != nil {
		return err
	}
	return fs.WalkDir(deploy, ".", func(name string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && entry.Name() == "testdata":
			return fs.SkipDir
		case entry.Type().IsRegular() && isExample("deploy/"+name) && slices.Contains(exampleTypes, path.Ext(name)):
			return m.examples.read(deploy, name)
		}
		return nil
	})
}

func (m *manual) readPage(tree fs.FS, name string) error {
	if _, done := m.pages[name]; done || isExample(name) {
		return nil
	}
	if err := m.pages.read(tree, name); err != nil || path.Ext(name) != ".md" {
		return err
	}
	for _, link := range relativeLink.FindAllSubmatch(m.pages[name].data, -1) {
		target := path.Join(path.Dir(name), string(link[1]))
		if info, err := fs.Stat(tree, target); err != nil || info.IsDir() {
			continue // a test reports links that lead nowhere
		}
		if err := m.readPage(tree, target); err != nil {
			return err
		}
	}
	return nil
}

func isExample(name string) bool {
	return slices.ContainsFunc(exampleFolders, func(dir string) bool { return strings.HasPrefix(name, "deploy/"+dir+"/") })
}

// generate runs the program to get its manual pages and shell completions.
func (m *manual) generate(program, work string) error {
	env := []string{} // variables such as CLOAKROOM_ADDR must not get into the pages
	for shell, name := range map[string]string{"bash": "cloakroom.bash", "fish": "cloakroom.fish", "zsh": "_cloakroom"} {
		script, err := output(work, env, program, "completion", shell)
		if err != nil {
			return err
		}
		m.completions[name] = file{data: script}
	}
	dir := filepath.Join(work, "man")
	if _, err := output(work, env, program, "man", dir); err != nil {
		return err
	}
	entries, err := os.ReadDir(dir)
	for _, entry := range entries {
		err = errors.Join(err, m.man.read(os.DirFS(dir), entry.Name()))
	}
	return err
}
