package main

import (
	"fmt"
	"go/build"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// goClient returns an archive of a Go module that has the packages for applications, what they import, and no requirement.
func (r *release) goClient() ([]byte, error) {
	source, files, top := os.DirFS(r.tree), folder{}, folder{}
	context := build.Default
	context.UseAllFiles, context.CgoEnabled = true, true // the files of every system and build tag
	names := []string{"LICENSE", "go.mod"}
	for i, dirs := 0, []string{"client", "client/sealed", "client/clienttest"}; i < len(dirs); i++ {
		p, err := context.ImportDir(filepath.Join(r.tree, dirs[i]), 0)
		if err != nil {
			return nil, err
		}
		for _, pattern := range slices.Concat(p.GoFiles, p.SFiles, p.HFiles, p.EmbedPatterns) {
			matches, _ := fs.Glob(source, path.Join(dirs[i], pattern)) // a bad pattern has no match
			if len(matches) == 0 {
				return nil, fmt.Errorf("%s has no file %s", dirs[i], pattern)
			}
			names = append(names, matches...)
		}
		for _, imported := range p.Imports {
			if first, dir, _ := strings.Cut(imported, "/"); first == "cloakroom" && !slices.Contains(dirs, path.Clean(dir)) {
				dirs = append(dirs, path.Clean(dir))
			} else if strings.Contains(first, ".") {
				return nil, fmt.Errorf("%s imports %s, but the client may need no other module", dirs[i], imported)
			}
		}
	}
	for _, name := range names {
		if err := files.readAll(source, name); err != nil {
			return nil, err
		}
	}
	goLine := regexp.MustCompile(`(?m)^go .*`).Find(files["go.mod"].data)
	files["go.mod"] = file{data: fmt.Appendf(nil, "// The Go client of Cloakroom %s.\nmodule cloakroom\n\n%s\n", r.version, goLine)}
	top.add("cloakroom-client", files)
	return compress(top.tar(r.date)), nil
}
