package bench

import (
	"bytes"
	"fmt"
	"regexp"
	"strings"
)

// originsSection is the name of the section that says whether all tables of a page come from one build and one machine.
const originsSection = "origins"

// originLine matches what [Part.origin] writes. Its groups are the build with the machine, and the scenario.
var originLine = regexp.MustCompile("(?m)^Measured on \\S+ with (build .*), by `make bench ARGS=\"-only (\\w+)")

// describeOrigins returns the text of originsSection. It reads the page and not the saved parts, because the page keeps
// the tables of earlier runs.
func describeOrigins(page []byte) []byte {
	var origins []string
	scenarios := map[string][]string{}
	for _, found := range originLine.FindAllSubmatch(page, -1) {
		origin := string(found[1])
		if scenarios[origin] == nil {
			origins = append(origins, origin)
		}
		scenarios[origin] = append(scenarios[origin], "`"+string(found[2])+"`")
	}
	var b bytes.Buffer
	if len(origins) == 1 {
		fmt.Fprintf(&b, "\nAll scenarios were measured with %s.\n", origins[0])
		return b.Bytes()
	}
	b.WriteString("\n**The tables come from different builds or machines.**\n")
	b.WriteString("\n| scenarios | measured with |\n|---|---|\n")
	for _, origin := range origins {
		line(&b, strings.Join(scenarios[origin], ", "), origin)
	}
	return b.Bytes()
}
