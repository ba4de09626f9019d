package main

import (
	"debug/buildinfo"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"
)

// findPython is a line of shell that sets $python to the first Python with pip.
const findPython = `for python in $(which -a python3); do "$python" -c 'import pip' 2>/dev/null && break; done`

func TestTheNpmPackageInstalls(t *testing.T) {
	d := built(t)
	source, err := filepath.Abs("../../client/js")
	check(t, err)
	equal(t, sh(t, `cd "$1"; export npm_config_cache="$1/cache" npm_config_update_notifier=false
		echo {} >package.json
		npm install --offline --silent "$2"/cloakroom-client-*.tgz
		tar -xf "$(npm pack --silent "$3")"
		sed -i "s/^  \"version\": .*/  \"version\": \"$4\",/" package/package.json
		diff -r package node_modules/cloakroom-client
		node -e 'console.log(typeof require("cloakroom-client").Cloakroom)'
		node --input-type=module -e 'import { Cloakroom } from "cloakroom-client"; console.log(typeof Cloakroom)'`,
		t.TempDir(), d.dir, source, d.version), "function\nfunction")
}

func TestPythonWheelInstallsWithTheRightSourcesAndMetadata(t *testing.T) {
	d := built(t)
	source, err := filepath.Abs("../../client/python/src/cloakroom")
	check(t, err)
	equal(t, sh(t, `cd "$1"
		`+findPython+`
		"$python" -m pip install -qqq --disable-pip-version-check --no-index --no-compile --target site "$2"/cloakroom_client-*.whl
		diff -r -x __pycache__ "$3" site/cloakroom
		PYTHONPATH=site "$python" -c 'import cloakroom, importlib.metadata as m; print(cloakroom.Cloakroom.__name__, m.version("cloakroom-client"), m.metadata("cloakroom-client")["Requires-Python"], *m.requires("cloakroom-client"))'`,
		t.TempDir(), d.dir, source), "Cloakroom "+identity{version: d.version}.pythonVersion()+` >=3.10 httptools>=0.7; extra == "fast" cryptography>=48; extra == "sealed"`)
}

func TestBuildingTheWheelFailsOnUnsupportedPyprojectMetadata(t *testing.T) {
	_, _, err := new(release).wheel(fstest.MapFS{"pyproject.toml": {Data: []byte("[project]\ndependencies = ['x']\n")}})
	contains(t, fmt.Sprint(err), "project.dependencies")
}

// desktops lists the systems that have a command line in dist.
func (d dist) desktops(t *testing.T) (list []string) {
	for _, target := range allDesktops {
		if strings.Contains(read(t, d.dir, sumsName), strings.Replace(target, "/", "_", 1)) {
			list = append(list, target)
		}
	}
	return list
}

func TestTheCommandLinesForDesktopsAreMarkedAsNotRun(t *testing.T) {
	d := built(t)
	if len(d.desktops(t)) == 0 {
		t.Skip("DESKTOPS is empty")
	}
	for _, target := range d.desktops(t) {
		system, arch, _ := strings.Cut(target, "/")
		dir, name := t.TempDir(), d.path(system+"_"+arch+"_untested")
		program := filepath.Join(dir, filepath.Base(name), "cloakroom")
		if system == "windows" {
			sh(t, `python3 -m zipfile -e "$1.zip" "$2"`, name, dir)
			program += ".exe"
		} else {
			sh(t, `tar -xf "$1.tar.gz" -C "$2"; test -x "$3"`, name, dir, program)
		}
		info, err := buildinfo.ReadFile(program)
		check(t, err)
		contains(t, fmt.Sprint(info.Settings), "{GOOS "+system+"}", "{GOARCH "+arch+"}")
		contains(t, read(t, filepath.Dir(program), "UNTESTED.txt"), "never run")
		for _, module := range info.Deps {
			contains(t, read(t, filepath.Dir(program), "THIRD-PARTY-NOTICES"), module.Path+"@"+module.Version)
		}
	}
}
