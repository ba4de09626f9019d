package dumptest

import (
	"bytes"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
)

// ErrNoRights means that this machine or user may not dump the process.
var ErrNoRights = errors.New("may not attach to the process")

// Dump writes a core file of the process into dir and returns its path. The process is stopped
// while gdb copies its memory. Regions marked MADV_DONTDUMP are included, because an attacker would
// include them, and secretmem must not depend on the flag. The file lacks unreadable regions, such
// as secretmem, and empty pages.
func Dump(ctx context.Context, pid int, dir, name string) (string, error) {
	prefix := filepath.Join(dir, name)
	out, err := exec.CommandContext(ctx, "gcore", "-a", "-o", prefix, strconv.Itoa(pid)).CombinedOutput()
	if bytes.Contains(out, []byte("ptrace: ")) || bytes.Contains(out, []byte("Could not attach")) {
		return "", fmt.Errorf("%w: %s", ErrNoRights, firstLine(out))
	}
	if err != nil {
		return "", fmt.Errorf("run gcore: %w: %s", err, firstLine(out))
	}
	core := prefix + "." + strconv.Itoa(pid)
	return core, shrink(core)
}

func firstLine(out []byte) string {
	line, _, _ := strings.Cut(strings.TrimSpace(string(out)), "\n")
	return line
}

// FindAESKeys runs aeskeyfind (Halderman et al., Lest we remember, 2008) over
// a core file. It recognises any key schedule of AES-128 or AES-256, so it also
// finds keys that the test does not know.
func FindAESKeys(ctx context.Context, core string) ([][]byte, error) {
	out, err := exec.CommandContext(ctx, "aeskeyfind", "-q", core).Output()
	if err != nil {
		return nil, fmt.Errorf("run aeskeyfind: %w", err)
	}
	var keys [][]byte
	for line := range strings.Lines(string(out)) {
		if line = strings.TrimSpace(line); line == "" {
			continue
		}
		key, err := hex.DecodeString(line)
		if err != nil {
			return nil, fmt.Errorf("read aeskeyfind: %w", err)
		}
		keys = append(keys, key)
	}
	return keys, nil
}
