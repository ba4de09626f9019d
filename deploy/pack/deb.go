package main

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/goreleaser/nfpm/v2"
	"github.com/goreleaser/nfpm/v2/deb"
	"github.com/goreleaser/nfpm/v2/files"
)

const (
	docFolder   = "usr/share/doc/cloakroom"
	shareFolder = "usr/share/cloakroom"

	description = summary + `
Cloakroom takes personal data and hands out a random UUID, the pseudonym.
Other systems store the pseudonym, and only Cloakroom turns it back. It
decides who may read which field, records who did, and erases a person with
one call.

This package holds the server, the command line and the manual.`

	copyright = `Cloakroom is licensed under the Apache License, Version 2.0.
The text is in /usr/share/common-licenses/Apache-2.0.

The program is linked statically. The copyright notices and licences of its
libraries are in /usr/share/doc/cloakroom/THIRD-PARTY-NOTICES.
`
)

// deb returns the Debian package.
func (r *release) deb(p *program, m *manual) ([]byte, error) {
	contents, err := r.stage(r.installed(p, m))
	if err != nil {
		return nil, err
	}
	debian := func(name string) string { return filepath.Join(r.tree, "deploy/debian", name) }
	contents = append(contents,
		&files.Content{Type: files.TypeDir, Destination: "etc/cloakroom"},
		&files.Content{
			Type: files.TypeConfig, Source: debian("needrestart.conf"),
			Destination: "etc/needrestart/conf.d/cloakroom.conf", FileInfo: &files.ContentFileInfo{Mode: 0o644},
		},
		&files.Content{
			Source:      debian("lintian-overrides"),
			Destination: "usr/share/lintian/overrides/cloakroom", FileInfo: &files.ContentFileInfo{Mode: 0o644},
		})
	for _, name := range exampleFolders { // the pages link to deploy/NAME
		contents = append(contents, &files.Content{
			Type: files.TypeSymlink, Source: "../../../cloakroom/" + name,
			Destination: docFolder + "/deploy/" + name, FileInfo: &files.ContentFileInfo{Mode: 0o777},
		})
	}
	var out bytes.Buffer
	err = deb.Default.Package(&nfpm.Info{
		Name:            "cloakroom",
		Version:         r.debianVersion(),
		Platform:        "linux",
		Arch:            p.arch,
		Section:         "database",
		Maintainer:      r.maintainer,
		Description:     description,
		MTime:           r.date,
		DisableGlobbing: true,
		Overridables: nfpm.Overridables{
			Depends:  []string{"passwd"},
			Contents: contents,
			Scripts:  nfpm.Scripts{PostInstall: debian("postinst"), PreRemove: debian("prerm"), PostRemove: debian("postrm")},
			Deb:      nfpm.Deb{Compression: "gzip:6"},
		},
	}, &out)
	return out.Bytes(), err
}

// installed returns the program and the manual at their places on a Debian system.
func (r *release) installed(p *program, m *manual) folder {
	changelog := fmt.Appendf(nil, "cloakroom (%s) unstable; urgency=medium\n\n  * CHANGELOG.md lists the changes.\n\n -- %s  %s\n",
		r.debianVersion(), r.maintainer, r.date.Format(time.RFC1123Z))
	root := folder{
		"usr/lib/systemd/system/cloakroom.service": m.pages[unitPath],

		"usr/lib/systemd/system/cloakroom-backup.service": m.pages[backupUnit+".service"],
		"usr/lib/systemd/system/cloakroom-backup.timer":   m.pages[backupUnit+".timer"],

		"usr/lib/systemd/system/cloakroom-continuous-backup.service": m.pages[continuousUnitPath],

		"usr/lib/systemd/system/cloakroom-gateway.service": m.pages[gatewayUnitPath],
		shareFolder + "/gateway.yaml":                      m.pages[gatewayConfigPath],

		"usr/share/bash-completion/completions/cloakroom":    m.completions["cloakroom.bash"],
		"usr/share/fish/vendor_completions.d/cloakroom.fish": m.completions["cloakroom.fish"],
		"usr/share/zsh/vendor-completions/_cloakroom":        m.completions["_cloakroom"],

		shareFolder + "/node.yaml":  m.pages[configPath],
		docFolder + "/copyright":    {data: []byte(copyright)},
		docFolder + "/changelog.gz": {data: compress(changelog)},
	}
	root.add(docFolder, m.pages)
	root.add("usr/bin", p.executables())
	root.add(docFolder, p.legalFiles())
	root.add(shareFolder, m.examples)
	for name, page := range m.man {
		root["usr/share/man/man1/"+name+".gz"] = file{data: compress(page.data)}
	}
	return root
}

// stage writes the files to disk, because nfpm reads them only from there.
func (r *release) stage(root folder) (files.Contents, error) {
	var contents files.Contents
	for _, name := range root.names() {
		source := filepath.Join(r.work, "deb", name)
		if err := os.MkdirAll(filepath.Dir(source), 0o700); err != nil {
			return nil, err
		}
		if err := os.WriteFile(source, root[name].data, 0o600); err != nil {
			return nil, err
		}
		contents = append(contents, &files.Content{
			Source: source, Destination: name, FileInfo: &files.ContentFileInfo{Mode: root[name].permissions()},
		})
	}
	return contents, nil
}
