package main

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

const sumsName = "SHA256SUMS"

// publish writes the files and their checksums into out. They replace the previous
// build, so that a pattern such as *_amd64.deb matches one file.
func publish(out string, files map[string][]byte) error {
	if err := os.MkdirAll(out, 0o755); err != nil {
		return err
	}
	if err := removePrevious(out); err != nil {
		return err
	}
	names := slices.Sorted(maps.Keys(files))
	var sums []byte
	for _, name := range names {
		sums = fmt.Appendf(sums, "%x  %s\n", sha256.Sum256(files[name]), name)
	}
	// Write the checksums first. After an interrupted build they fail to verify, and tell the next build which files to delete.
	if err := os.WriteFile(filepath.Join(out, sumsName), sums, 0o644); err != nil {
		return err
	}
	for _, name := range names {
		if err := os.WriteFile(filepath.Join(out, name), files[name], 0o644); err != nil {
			return err
		}
		fmt.Println(filepath.Join(out, name))
	}
	return nil
}

// removePrevious deletes the files that the checksums in out list, and their signature.
func removePrevious(out string) error {
	list := filepath.Join(out, sumsName)
	sums, err := os.ReadFile(list)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	names := []string{signatureName}
	for line := range strings.Lines(string(sums)) {
		_, name, _ := strings.Cut(strings.TrimSpace(line), "  ")
		if !strings.HasPrefix(name, "cloakroom_") && !strings.HasPrefix(name, "cloakroom-client-") || name != filepath.Base(name) {
			return fmt.Errorf("%s lists files of something else: set DIST to another folder", list)
		}
		names = append(names, name)
	}
	for _, name := range names {
		if err := os.Remove(filepath.Join(out, name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}
