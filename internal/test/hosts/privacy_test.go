//go:build linux

package hosts

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// The page is entered as written. Where it shows no output, only the exit code counts.
func TestTheCommandsOfTheRightsGuideWorkAsWritten(t *testing.T) {
	t.Parallel()
	f := newFleet(t, nil)
	n1 := f.Bootstrap("n1")
	r := &guideReader{folder: f.Dir, local: strings.NewReplacer(), env: []string{
		"PATH=" + filepath.Dir(f.Program) + ":" + os.Getenv("PATH"), "HOME=" + f.Dir,
		"CLOAKROOM_ADDR=" + n1.URL(), "CLOAKROOM_OPERATOR_ADDR=" + n1.Place.Address(Operator), "CLOAKROOM_FINGERPRINT=" + f.Fingerprint,
	}}
	r.save(t, "state", "")
	for _, entry := range strings.Split("\n"+r.blocks(t, "govern/rights.md", "sh")["console"], "\n$ ")[1:] { // customer_call_test.go runs the others
		command, output := splitEntry(entry)
		if output == "" {
			output = ".*"
		}
		r.await(t, command, regexp.MustCompile("(?s)^"+output+"$"))
	}
}
