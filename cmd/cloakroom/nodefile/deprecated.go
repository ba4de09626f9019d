// Package nodefile keeps the names of an earlier release.
//
// Deprecated: the package is internal to the programs.
package nodefile

import "cloakroom/internal/nodefile"

// Deprecated: MaxBytes is internal.
const MaxBytes = nodefile.MaxBytes

// Deprecated: these types are internal.
type (
	Fault  = nodefile.Fault
	Faults = nodefile.Faults
	File   = nodefile.File
)

// Deprecated: Meant is internal.
func Meant(key string, known []string) string { return nodefile.Meant(key, known) }

// Deprecated: Parse is internal.
func Parse(path string, text []byte) (*File, error) { return nodefile.Parse(path, text) }

// Deprecated: Read is internal.
func Read(path string) (*File, error) { return nodefile.Read(path) }

// Deprecated: ReadText is internal.
func ReadText(path string) ([]byte, error) { return nodefile.ReadText(path) }

// Deprecated: Reference is internal.
func Reference() []byte { return nodefile.Reference() }

// Deprecated: Shared is internal.
func Shared(key string) bool { return nodefile.Shared(key) }

// Deprecated: ValidHost is internal.
func ValidHost(host string) bool { return nodefile.ValidHost(host) }
