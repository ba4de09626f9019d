package main

import (
	"archive/tar"
	"archive/zip"
	"bytes"
	"cmp"
	"compress/gzip"
	"encoding/json"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strings"
	"time"
)

// A folder holds files in memory, by their relative paths. It knows no time, owner or
// mode of the machine that builds, so none can get into a release.
type folder map[string]file

type file struct {
	data  []byte
	mode  fs.FileMode // 0644 if zero; with fs.ModeDir for a folder
	owner int         // user and group
}

// sticky is the sticky bit in archives, which differs from fs.ModeSticky.
const sticky = 0o1000

func (f file) permissions() fs.FileMode { return cmp.Or(f.mode&^fs.ModeDir, 0o644) }

// add copies the files of other to the path below.
func (f folder) add(below string, other folder) {
	for name, file := range other {
		f[path.Join(below, name)] = file
	}
}

// read adds one file of source. A script becomes executable.
func (f folder) read(source fs.FS, name string) error {
	data, err := fs.ReadFile(source, name)
	if err != nil {
		return err
	}
	added := file{data: data}
	if bytes.HasPrefix(data, []byte("#!")) {
		added.mode = 0o755
	}
	f[name] = added
	return nil
}

// readAll adds a file of source, or all files below a folder. It skips hidden files, editors'
// backups and Python's caches.
func (f folder) readAll(source fs.FS, top string) error {
	return fs.WalkDir(source, top, func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() || strings.Contains("/"+name, "/.") || strings.Contains(name, "__pycache__/") || strings.HasSuffix(name, "~") {
			return err
		}
		return f.read(source, name)
	})
}

func (f folder) names() []string { return slices.Sorted(maps.Keys(f)) }

// tar returns an archive of the files and the folders above them.
func (f folder) tar(date time.Time) []byte {
	all := folder{}
	for name := range f {
		for above := path.Dir(name); above != "."; above = path.Dir(above) {
			all[above] = file{mode: fs.ModeDir | 0o755}
		}
	}
	all.add("", f)
	var out bytes.Buffer
	w := tar.NewWriter(&out)
	for _, name := range all.names() {
		file := all[name]
		if file.mode.IsDir() {
			name += "/"
		}
		inMemory(w.WriteHeader(&tar.Header{
			Name: name, Size: int64(len(file.data)), Mode: int64(file.permissions()),
			Uid: file.owner, Gid: file.owner, ModTime: date,
		}))
		_, err := w.Write(file.data)
		inMemory(err)
	}
	inMemory(w.Close())
	return out.Bytes()
}

// zip returns an archive of the files. The format has no dates before 1980.
func (f folder) zip(date time.Time) []byte {
	if date.Year() < 1980 {
		date = time.Date(1980, 1, 1, 0, 0, 0, 0, time.UTC)
	}
	var out bytes.Buffer
	w := zip.NewWriter(&out)
	for _, name := range f.names() {
		header := &zip.FileHeader{Name: name, Method: zip.Deflate, Modified: date}
		header.SetMode(f[name].permissions())
		entry, err := w.CreateHeader(header)
		inMemory(err)
		_, err = entry.Write(f[name].data)
		inMemory(err)
	}
	inMemory(w.Close())
	return out.Bytes()
}

// compress returns data in gzip format. Debian wants the highest level for manual
// pages. For the program it takes much longer and saves little.
func compress(data []byte) []byte {
	level := gzip.BestCompression
	if len(data) > 1<<20 {
		level = gzip.DefaultCompression
	}
	var out bytes.Buffer
	w, err := gzip.NewWriterLevel(&out, level)
	inMemory(err)
	_, err = w.Write(data)
	inMemory(err)
	inMemory(w.Close())
	return out.Bytes()
}

func marshal(value any) []byte {
	data, err := json.Marshal(value)
	inMemory(err)
	return data
}

// inMemory checks the result of encoding into memory, which only a bug can fail.
func inMemory(err error) {
	if err != nil {
		panic(err)
	}
}
