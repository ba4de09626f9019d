// Package nodefile reads the configuration file of a node, which is one YAML document.
//
// [Read] returns a [File] with the defaults filled in, or [Faults] with all errors of the file and
// their lines. [File.Compare] lists the changes for a reload. One table in setting.go has every key
// with its default, description and parser. [Reference] generates docs/reference/configuration.md from it.
//
// A configuration file never holds tokens, shares or keys. The package only parses and checks
// values; the caller applies them. A File must not be changed while another goroutine reads it.
package nodefile

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"
)

// MaxBytes bounds a configuration file.
const MaxBytes = 64 << 10

// File is a parsed configuration file, with defaults filled in. [Parse] makes the paths in it absolute.
type File struct {
	Path string // of the file itself, as the caller gave it

	ZoneUnknown bool // the platform should have given the zone, and has not

	Node struct {
		Name, Zone string
		Data       string // folder
	}
	API struct {
		Listen    string   // host:port
		Advertise string   // URL or host:port for callers; may be empty
		TLS       string   // "internal" or ""; "" with a certificate, or without TLS
		Cert, Key string   // PEM files
		Names     []string // additional hosts in the internal certificate
		Linger    time.Duration

		KeepConnections bool
	}
	Browser struct {
		Listen    string // host:port; "": off
		Cert, Key string // PEM files; "" means the API's certificate
	}
	Operator struct {
		Listen string // host:port, or unix:/path
	}
	Cluster struct {
		Listen, Advertise string            // host:port
		Join              string            // host:port; see [File.JoinNames]
		Moved             map[string]string // host:port by node
		Replication       int
		Shards            int
		Installs          int // replicas that one node receives at the same time
		DeadAfter         time.Duration
		HandoverWindow    time.Duration
		ReadReplicas      bool
	}
	Recovery struct {
		Mode    string
		Backups string // folder, or s3://BUCKET/PREFIX/
	}
	Memory struct {
		Lock  string
		Limit int64 // bytes
	}
	Audit struct {
		File        string
		MaxSize     int64  // bytes; 0: no rotation
		Keep        int    // 0: all
		OnFailure   string // "deny" or "count"
		EachRequest bool
		Stdout      bool
	}
	Limits struct {
		Connections, Requests, Streams, StreamsEach int
	}
	Log struct {
		Level  string // "debug", "info", "warn" or "error"
		Format string // "text" or "json"
	}

	// Warnings name texts that are valid, but probably not meant literally, such as ~/ in a path.
	Warnings []Fault

	lines map[string]int // the line of each key that the file sets
}

// Given returns the line of a key such as "cluster.shards", and whether the file sets it. A joining
// node takes the cluster-wide settings that its file leaves out from the cluster.
func (f *File) Given(key string) (line int, given bool) {
	line, given = f.lines[key]
	return line, given
}

// TLSFiles reports whether api.tls names certificate files.
func (f *File) TLSFiles() bool { return f.API.Cert != "" }

// OperatorSocket returns the path of the operator port's unix socket, or "" if the port is TCP.
func (f *File) OperatorSocket() string { return socketOf(f.Operator.Listen) }

// Read reads and parses the file at path. The error is [Faults] if the file is readable but invalid.
func Read(path string) (*File, error) {
	text, err := ReadText(path)
	if err != nil {
		return nil, err
	}
	return Parse(path, text)
}

// ReadText returns the content of a configuration file of at most [MaxBytes].
func ReadText(path string) ([]byte, error) {
	in, err := os.Open(path)
	if err != nil {
		return nil, fmt.Errorf("read configuration: %w", err)
	}
	defer in.Close()
	text, err := io.ReadAll(io.LimitReader(in, MaxBytes+1))
	if err != nil {
		return nil, fmt.Errorf("read configuration: %w", err)
	}
	if len(text) > MaxBytes {
		return nil, fmt.Errorf("read configuration: %s has more than %d bytes", path, MaxBytes)
	}
	return text, nil
}

// Parse parses text as the content of the file at path. Relative paths in the text are resolved
// against that file's folder.
func Parse(path string, text []byte) (*File, error) {
	f := &File{Path: path, lines: map[string]int{}}
	p := &reader{file: f, settings: map[string]*setting{}, sections: map[string]bool{}}
	for _, s := range settings(f) {
		p.add(&s)
	}
	if p.document(text) {
		p.defaultZone()
		p.check()
	}
	if len(p.faults) > 0 {
		p.faults = append(p.faults, f.Warnings...)
		return nil, Faults{Path: path, List: p.sorted(), LogFormat: f.Log.Format}
	}
	if err := f.resolvePaths(); err != nil {
		return nil, fmt.Errorf("read configuration: %w", err)
	}
	return f, nil
}

// resolvePaths makes the paths absolute.
func (f *File) resolvePaths() error {
	folder, err := filepath.Abs(filepath.Dir(f.Path))
	if err != nil {
		return fmt.Errorf("find the folder of %s: %w", f.Path, err)
	}
	resolve := func(paths ...*string) {
		for _, path := range paths {
			if *path != "" && !filepath.IsAbs(*path) {
				*path = filepath.Join(folder, *path)
			}
		}
	}
	resolve(&f.Node.Data, &f.API.Cert, &f.API.Key, &f.Browser.Cert, &f.Browser.Key, &f.Audit.File)
	if !strings.Contains(f.Recovery.Backups, "://") {
		resolve(&f.Recovery.Backups)
	}
	return nil
}
