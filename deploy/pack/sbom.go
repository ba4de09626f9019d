package main

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"runtime/debug"
	"time"

	cdx "github.com/CycloneDX/cyclonedx-go"
	"github.com/google/uuid"
)

// sbom returns the program's bill of materials, in CycloneDX 1.6.
func (r *release) sbom(p *program, info *debug.BuildInfo, libraries []library) ([]byte, error) {
	var settings []cdx.Property
	for _, s := range info.Settings {
		settings = append(settings, cdx.Property{Name: "go:build:" + s.Key, Value: s.Value})
	}
	sum := sha256.Sum256(p.binary)
	top := cdx.Component{
		BOMRef: "cloakroom", Type: cdx.ComponentTypeApplication, Name: "cloakroom", Version: r.version,
		Description: summary, Licenses: spdx("Apache-2.0"), Properties: &settings,
		Hashes: &[]cdx.Hash{{Algorithm: cdx.HashAlgoSHA256, Value: fmt.Sprintf("%x", sum)}},
	}
	if p.node != nil {
		top.Components = &[]cdx.Component{{
			Type: cdx.ComponentTypeApplication, Name: "cloakroom-node", Version: r.version,
			Hashes: &[]cdx.Hash{{Algorithm: cdx.HashAlgoSHA256, Value: fmt.Sprintf("%x", sha256.Sum256(p.node))}},
		}}
	}
	var components []cdx.Component
	var refs []string
	for _, l := range libraries {
		purl := l.purl()
		c := cdx.Component{
			BOMRef: purl, PackageURL: purl, Type: cdx.ComponentTypeLibrary,
			Name: l.Path, Version: l.Version, Licenses: spdx(l.licences...),
		}
		if l.Sum != "" { // not among the hashes, because it is not the hash of a file
			c.Properties = &[]cdx.Property{{Name: "go:sum", Value: l.Sum}}
		}
		components, refs = append(components, c), append(refs, purl)
	}

	bom := cdx.NewBOM()
	bom.SerialNumber = uuid.NewSHA1(uuid.Nil, sum[:]).URN()
	bom.Metadata = &cdx.Metadata{Timestamp: r.date.Format(time.RFC3339), Component: &top}
	bom.Components = &components
	bom.Dependencies = &[]cdx.Dependency{{Ref: top.BOMRef, Dependencies: &refs}}
	var out bytes.Buffer
	err := cdx.NewBOMEncoder(&out, cdx.BOMFileFormatJSON).SetPretty(true).EncodeVersion(bom, cdx.SpecVersion1_6)
	return out.Bytes(), err
}

func spdx(ids ...string) *cdx.Licenses {
	var licences cdx.Licenses
	for _, id := range ids {
		licences = append(licences, cdx.LicenseChoice{License: &cdx.License{ID: id}})
	}
	return &licences
}
