package main

import (
	"crypto/sha256"
	"fmt"
	"io/fs"
	"time"

	"github.com/distribution/reference"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/types"
)

// imageUser is the usual number of the user without rights in minimal images.
const imageUser = 65532

// classicImage is an entry of manifest.json, which Docker's classic store reads
// instead of index.json.
type classicImage struct {
	Config   string
	RepoTags []string
	Layers   []string
}

// image returns an archive in the OCI image layout, with one image for all programs.
func (r *release) image(programs []*program, m *manual) ([]byte, error) {
	name := "cloakroom:" + r.version
	// containerd stores the name as it is given, but Docker and Kubernetes look for its long form.
	long, err := reference.ParseNormalizedNamed(name)
	if err != nil {
		return nil, fmt.Errorf("name the image: %w", err)
	}
	layout := folder{"oci-layout": {data: []byte(`{"imageLayoutVersion":"1.0.0"}`)}}
	var manifests []v1.Descriptor
	var classic []classicImage
	for _, p := range programs {
		root := imageRoot(p, m).tar(r.date)
		layer := addBlob(layout, types.OCILayer, compress(root))
		config := addBlob(layout, types.OCIConfigJSON, marshal(r.imageConfig(p.arch, digest(root))))
		manifest := addBlob(layout, types.OCIManifestSchema1, marshal(v1.Manifest{
			SchemaVersion: 2, MediaType: types.OCIManifestSchema1,
			Config: config, Layers: []v1.Descriptor{layer}, Annotations: r.labels(),
		}))
		manifest.Platform = &v1.Platform{OS: "linux", Architecture: p.arch}
		manifests = append(manifests, manifest)
		classic = append(classic, classicImage{blobPath(config), []string{name + "-" + p.arch}, []string{blobPath(layer)}})
	}
	// In the classic store a name has one architecture. The first gets the plain name.
	classic[0].RepoTags = append(classic[0].RepoTags, name)
	layout["manifest.json"] = file{data: marshal(classic)}

	all := addBlob(layout, types.OCIImageIndex, index(manifests...))
	all.Annotations = map[string]string{"io.containerd.image.name": long.String(), "org.opencontainers.image.ref.name": r.version}
	layout["index.json"] = file{data: index(all)}
	return layout.tar(r.date), nil
}

func imageRoot(p *program, m *manual) folder {
	root := folder{
		"var/lib/cloakroom": {mode: fs.ModeDir | 0o700, owner: imageUser},
		"backups":           {mode: fs.ModeDir | 0o700, owner: imageUser}, // a new volume takes the owner of its mount point
		"keys":              {mode: fs.ModeDir | 0o700, owner: imageUser},
		"run/cloakroom":     {mode: fs.ModeDir | 0o700, owner: imageUser},
		"etc/cloakroom":     {mode: fs.ModeDir | 0o755},
		"etc/passwd":        {data: fmt.Appendf(nil, "root:x:0:0::/:/sbin/nologin\ncloakroom:x:%d:%[1]d::/var/lib/cloakroom:/sbin/nologin\n", imageUser)},
		"etc/group":         {data: fmt.Appendf(nil, "root:x:0:\ncloakroom:x:%d:\n", imageUser)},

		// Runtimes mount something on these.
		"dev":  {mode: fs.ModeDir | 0o755},
		"proc": {mode: fs.ModeDir | 0o755},
		"sys":  {mode: fs.ModeDir | 0o755},

		"tmp": {mode: fs.ModeDir | sticky | 0o777},

		docFolder + "/LICENSE": m.pages["LICENSE"],
	}
	root.add("usr/bin", p.executables())
	root.add(docFolder, p.legalFiles())
	return root
}

func (r *release) imageConfig(arch string, root v1.Hash) v1.ConfigFile {
	created := v1.Time{Time: r.date}
	return v1.ConfigFile{
		OS: "linux", Architecture: arch, Created: created,
		RootFS:  v1.RootFS{Type: "layers", DiffIDs: []v1.Hash{root}},
		History: []v1.History{{Created: created, CreatedBy: "make dist"}},
		Config: v1.Config{
			User:         fmt.Sprintf("%d:%[1]d", imageUser), // Kubernetes can check runAsNonRoot only with a number
			Entrypoint:   []string{"/usr/bin/cloakroom"},
			Cmd:          []string{"node", "run", "--config", "/etc/cloakroom/node.yaml"},
			Env:          []string{"PATH=/usr/bin"},
			WorkingDir:   "/",
			ExposedPorts: map[string]struct{}{"8200/tcp": {}, "8201/tcp": {}, "8202/tcp": {}},
			Labels:       r.labels(),
		},
	}
}

func (r *release) labels() map[string]string {
	const prefix = "org.opencontainers.image."
	labels := map[string]string{
		prefix + "title":       "Cloakroom",
		prefix + "description": summary,
		prefix + "version":     r.version,
		prefix + "created":     r.date.Format(time.RFC3339),
		prefix + "licenses":    "Apache-2.0",
	}
	if r.commit != "" {
		labels[prefix+"revision"] = r.commit
	}
	return labels
}

func index(manifests ...v1.Descriptor) []byte {
	return marshal(v1.IndexManifest{SchemaVersion: 2, MediaType: types.OCIImageIndex, Manifests: manifests})
}

func addBlob(layout folder, kind types.MediaType, data []byte) v1.Descriptor {
	blob := v1.Descriptor{MediaType: kind, Size: int64(len(data)), Digest: digest(data)}
	layout[blobPath(blob)] = file{data: data}
	return blob
}

func blobPath(blob v1.Descriptor) string { return "blobs/sha256/" + blob.Digest.Hex }

func digest(data []byte) v1.Hash {
	return v1.Hash{Algorithm: "sha256", Hex: fmt.Sprintf("%x", sha256.Sum256(data))}
}
