package main

import (
	"crypto/sha256"
	"debug/buildinfo"
	"debug/elf"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"

	cdx "github.com/CycloneDX/cyclonedx-go"
	"github.com/santhosh-tekuri/jsonschema/v6"
)

// unpack returns the top of the archive and the root of the package.
func (d dist) unpack(t *testing.T, arch string) (archive, deb string) {
	t.Helper()
	archive, deb = t.TempDir(), t.TempDir()
	sh(t, `tar -xf "$1" --strip-components 1 -C "$2"; dpkg-deb -x "$3" "$4"`, d.path("linux_"+arch+".tar.gz"), archive, d.path(arch+".deb"), deb)
	return archive, deb
}

func TestABuildElsewhereHasTheSameBytes(t *testing.T) {
	d := built(t)
	sh(t, `cd "$1"; sha256sum --check --strict SHA256SUMS`, d.dir)
	image := d.imageConfig(t, d.arches[0])
	elsewhere := filepath.Join(t.TempDir(), "another [folder]")
	sh(t, `umask 077; mkdir "$1"
		tar -C ../.. --exclude ./.git --exclude ./.cache --exclude ./bin --exclude ./dist --exclude node_modules --mtime 2011-11-11 -c . |
			tar -C "$1" --no-same-permissions --no-same-owner -x
		cd "$1"; shift; unset MAKEFLAGS DIST
		TZ=Asia/Kathmandu LC_ALL=C CLOAKROOM_ADDR=127.0.0.1:1 GOFLAGS=-tags=noerasure make dist "$@"`,
		elsewhere, "VERSION="+d.version, "ARCHES="+strings.Join(d.arches, " "), "DESKTOPS="+strings.Join(d.desktops(t), " "),
		"COMMIT="+image.Config.Labels["org.opencontainers.image.revision"], fmt.Sprint("SOURCE_DATE_EPOCH=", image.Created.Unix()))
	equal(t, read(t, elsewhere, "dist", sumsName), read(t, d.dir, sumsName))
}

func TestEveryFormatHasTheStaticProgramThatTheSBOMDescribes(t *testing.T) {
	d := built(t)
	schema := publishedSchema(t)
	for _, arch := range d.arches {
		archive, deb := d.unpack(t, arch)
		equal(t, sh(t, `dpkg-deb -f "$1" Architecture`, d.path(arch+".deb")), arch)
		sbom := d.path("linux_" + arch + ".cdx.json")
		for _, root := range []string{deb, d.unpackImage(t, arch)} {
			sh(t, `cd "$1"; cmp cloakroom "$2/usr/bin/cloakroom"; cmp cloakroom-node "$2/usr/bin/cloakroom-node"; cmp sbom.cdx.json "$3"
				for name in LICENSE THIRD-PARTY-NOTICES sbom.cdx.json; do cmp $name "$2/usr/share/doc/cloakroom/$name"; done`, archive, root, sbom)
		}

		binary := read(t, archive, "cloakroom")
		linked, err := elf.NewFile(strings.NewReader(binary))
		check(t, err)
		if slices.ContainsFunc(linked.Progs, func(p *elf.Prog) bool { return p.Type == elf.PT_INTERP }) {
			t.Errorf("the program for %s is not static", arch)
		}
		info, err := buildinfo.Read(strings.NewReader(binary))
		check(t, err)
		contains(t, fmt.Sprint(info.Settings), "{GOARCH "+arch+"}", "{GOEXPERIMENT runtimesecret}")

		check(t, schema.Validate(decode[any](t, read(t, sbom))))
		bom := decode[cdx.BOM](t, read(t, sbom))
		equal(t, (*bom.Metadata.Component.Hashes)[0].Value, fmt.Sprintf("%x", sha256.Sum256([]byte(binary))))
		equal(t, (*(*bom.Metadata.Component.Components)[0].Hashes)[0].Value, fmt.Sprintf("%x", sha256.Sum256([]byte(read(t, archive, "cloakroom-node")))))
		licences := map[string]string{}
		for _, c := range *bom.Components {
			licences[c.Name] = (*c.Licenses)[0].License.ID
		}
		equal(t, licences["stdlib"]+" "+licences["github.com/hashicorp/raft"], "BSD-3-Clause MPL-2.0")
		notices := read(t, archive, "THIRD-PARTY-NOTICES")
		contains(t, notices, ": NOTICE\n", ": z/LICENSE\n") // the second is of one package in a module
		contains(t, notices, "lit-html@")
		equal(t, licences["lit-html"], "BSD-3-Clause")
		for _, module := range info.Deps {
			contains(t, notices, module.Path+"@"+module.Version)
			contains(t, read(t, sbom), "pkg:golang/"+module.Path+"@", module.Sum)
		}
	}
}

// publishedSchema returns the schema of CycloneDX 1.6, which its makers ship in their module.
func publishedSchema(t *testing.T) *jsonschema.Schema {
	dir := sh(t, `go list -m -f {{.Dir}} github.com/CycloneDX/cyclonedx-go`)
	compiler := jsonschema.NewCompiler()
	compiler.AssertFormat()
	var id string
	for _, name := range []string{"spdx.schema.json", "jsf-0.82.schemax.json", "bom-1.6.schema.json"} {
		document := decode[map[string]any](t, read(t, dir, "schema", name))
		id = document["$id"].(string)
		check(t, compiler.AddResource(id, document))
	}
	schema, err := compiler.Compile(id)
	check(t, err)
	return schema
}

func TestTheLinksOfTheManualWork(t *testing.T) {
	archive, deb := built(t).unpack(t, runtime.GOARCH)
	for _, top := range []string{archive, deb} {
		links := 0
		check(t, filepath.WalkDir(top, func(page string, _ fs.DirEntry, err error) error {
			if err != nil || filepath.Ext(page) != ".md" {
				return err
			}
			for _, link := range relativeLink.FindAllStringSubmatch(read(t, page), -1) {
				links++
				if _, err := os.Stat(filepath.Dir(page) + "/" + link[1]); err != nil {
					t.Errorf("%s links to %s, which is not packed", page[len(top):], link[1])
				}
			}
			return nil
		}))
		if links < 100 {
			t.Errorf("the manual has only %d links", links)
		}
	}
}
