package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
)

const signatureName = sumsName + ".sig"

// sign signs the checksums in out with an SSH key. The namespace keeps a signature that the key made
// for something else from counting as a release.
func sign(out, key string) error {
	cmd := exec.Command("ssh-keygen", "-q", "-Y", "sign", "-n", "cloakroom-release", "-f", key, filepath.Join(out, sumsName))
	cmd.Stderr = os.Stderr
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("sign the checksums with SIGNING_KEY: %w", err)
	}
	fmt.Println(filepath.Join(out, signatureName))
	return nil
}
