package importer

import (
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"cloakroom/internal/wholefile"
)

// The seed file, format 1, is one line of text:
//
//	cloakroom import 1 <64 hex digits>
const (
	seedHead  = "cloakroom import 1 "
	seedBytes = 32
	seedFile  = len(seedHead) + 2*seedBytes + 1
)

// loadSeed reads the seed of an unfinished import, or creates a new seed and syncs it to disk.
func loadSeed(path string, random io.Reader) (seed []byte, resumed bool, err error) {
	text, err := os.ReadFile(path)
	switch {
	case errors.Is(err, os.ErrNotExist):
	case err != nil:
		return nil, false, err
	case len(text) < seedFile: // the file was never complete, so nothing was sent with that seed
	default:
		digits, ok := strings.CutPrefix(strings.TrimSuffix(string(text), "\n"), seedHead)
		seed, err := hex.DecodeString(digits)
		if !ok || err != nil || len(seed) != seedBytes {
			return nil, false, fmt.Errorf("%s was not written by this program: move it away", path)
		}
		return seed, true, nil
	}
	seed = make([]byte, seedBytes)
	if _, err := io.ReadFull(random, seed); err != nil {
		return nil, false, fmt.Errorf("draw seed: %w", err)
	}
	return seed, false, wholefile.Replace(path, 0o600, []byte(seedHead+hex.EncodeToString(seed)+"\n"))
}
