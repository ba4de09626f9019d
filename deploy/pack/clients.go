package main

import (
	"bytes"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/BurntSushi/toml"
)

// npmPackage returns the archive that `npm pack` would make of the JavaScript client, and its name.
func (r *release) npmPackage(source fs.FS) (name string, data []byte, err error) {
	var manifest struct {
		Name, Version string
		Files         []string
	}
	text, err := fs.ReadFile(source, "package.json")
	if err == nil {
		err = json.Unmarshal(text, &manifest)
	}
	if err != nil {
		return "", nil, fmt.Errorf("read package.json: %w", err)
	}
	files, top := folder{}, folder{}
	for _, entry := range append(manifest.Files, "package.json", "README.md", "LICENSE") {
		if err := files.readAll(source, path.Clean(entry)); err != nil {
			return "", nil, err
		}
	}
	files["package.json"] = file{data: bytes.Replace(text, marshal(manifest.Version), marshal(r.version), 1)}
	top.add("package", files)
	return manifest.Name + "-" + r.version + ".tgz", compress(top.tar(r.date)), nil
}

// pyproject has the keys of pyproject.toml that go into the wheel.
type pyproject struct {
	Project struct {
		Name, Version, Description, Readme string
		Python                             string `toml:"requires-python"`
		Classifiers                        []string
		Extras                             map[string][]string `toml:"optional-dependencies"`
	}
}

// wheel returns the Python client as a wheel, and its name. The format is that of
// https://packaging.python.org/en/latest/specifications/binary-distribution-format/.
func (r *release) wheel(source fs.FS) (name string, data []byte, err error) {
	var config pyproject
	keys, err := toml.DecodeFS(source, "pyproject.toml", &config)
	if err != nil {
		return "", nil, fmt.Errorf("read pyproject.toml: %w", err)
	}
	for _, key := range keys.Undecoded() {
		if key[0] == "project" {
			return "", nil, fmt.Errorf("pyproject.toml has %s, which the wheel would lack: add it to deploy/pack/clients.go", key)
		}
	}
	p, sources, docs := config.Project, folder{}, folder{}
	p.Version = r.pythonVersion()
	if err := errors.Join(sources.readAll(source, "src/cloakroom"), docs.read(source, p.Readme), docs.read(source, "LICENSE")); err != nil {
		return "", nil, err
	}
	files := folder{}
	for name, file := range sources {
		files[strings.TrimPrefix(name, "src/")] = file
	}
	metadata := fmt.Appendf(nil, "Metadata-Version: 2.1\nName: %s\nVersion: %s\nSummary: %s\nRequires-Python: %s\n", p.Name, p.Version, p.Description, p.Python)
	for _, classifier := range p.Classifiers {
		metadata = fmt.Appendf(metadata, "Classifier: %s\n", classifier)
	}
	for _, extra := range slices.Sorted(maps.Keys(p.Extras)) {
		metadata = fmt.Appendf(metadata, "Provides-Extra: %s\n", extra)
		for _, requirement := range p.Extras[extra] {
			metadata = fmt.Appendf(metadata, "Requires-Dist: %s; extra == %q\n", requirement, extra)
		}
	}
	name = strings.ReplaceAll(p.Name, "-", "_") + "-" + p.Version
	info := name + ".dist-info"
	files.add(info, folder{
		"METADATA": {data: fmt.Appendf(metadata, "Description-Content-Type: text/markdown\n\n%s", docs[p.Readme].data)},
		"WHEEL":    {data: []byte("Wheel-Version: 1.0\nGenerator: cloakroom-pack\nRoot-Is-Purelib: true\nTag: py3-none-any\n")},
		"LICENSE":  docs["LICENSE"],
	})
	var record bytes.Buffer
	for _, name := range files.names() {
		sum := sha256.Sum256(files[name].data)
		fmt.Fprintf(&record, "%s,sha256=%s,%d\n", name, base64.RawURLEncoding.EncodeToString(sum[:]), len(files[name].data))
	}
	files[info+"/RECORD"] = file{data: fmt.Appendf(record.Bytes(), "%s/RECORD,,\n", info)}
	return name + "-py3-none-any.whl", files.zip(r.date), nil
}
