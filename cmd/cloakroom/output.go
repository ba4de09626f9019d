package main

import (
	"fmt"

	"cloakroom/cmd/cloakroom/internal/wholefile"
)

// createOut opens the new file of --out. A command calls it before it changes anything,
// so that a wrong path loses nothing.
func (a *app) createOut(path string) (*wholefile.File, error) {
	file, err := unlessInterrupted(a.interrupted, func() (*wholefile.File, error) { return wholefile.Create(path) }) // a pipe waits for its reader
	if err != nil {
		return nil, fmt.Errorf("--out: %w", err)
	}
	return file, nil
}

// writeNew writes a new file that only its owner can read. It fails if the file exists.
func writeNew(path string, parts ...[]byte) error {
	file, err := wholefile.Create(path)
	if err != nil {
		return err
	}
	return file.CommitWith(parts...)
}
