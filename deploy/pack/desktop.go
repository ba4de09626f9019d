package main

import (
	"fmt"
	"slices"
	"strings"
)

var allDesktops = []string{"darwin/amd64", "darwin/arm64", "windows/amd64"}

const untestedNotice = `This program was built for this system, but the project has never run it here.

It is the command line, for calling a cluster. A node needs Linux: docs/operate/containers.md
starts one in a container.
`

func parseDesktops(list string) ([]string, error) {
	desktops := strings.Fields(strings.ReplaceAll(list, ",", " "))
	if slices.ContainsFunc(desktops, func(d string) bool { return !slices.Contains(allDesktops, d) }) {
		return nil, fmt.Errorf("DESKTOPS is %q: want some of %s, or none", list, strings.Join(allDesktops, " "))
	}
	return desktops, nil
}

// desktop returns the archive with the command line for macOS or Windows, and its name.
func (r *release) desktop(target string, m *manual) (name string, data []byte, err error) {
	system, arch, _ := strings.Cut(target, "/")
	p, err := r.program(system, arch)
	if err != nil {
		return "", nil, err
	}
	name = "cloakroom_" + r.version + "_" + system + "_" + arch + "_untested"
	top := folder{name + "/UNTESTED.txt": {data: []byte(untestedNotice)}}
	top.add(name, m.pages)
	top.add(name, p.legalFiles())
	top.add(name+"/deploy", m.examples)
	if system == "windows" {
		top[name+"/cloakroom.exe"] = file{data: p.binary, mode: 0o755}
		return name + ".zip", top.zip(r.date), nil
	}
	top[name+"/cloakroom"] = file{data: p.binary, mode: 0o755}
	return name + ".tar.gz", compress(top.tar(r.date)), nil
}
