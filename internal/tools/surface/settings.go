package surface

import (
	"regexp"
	"slices"
	"strings"
)

// settingRow matches a row of the reference: the key, its default, the values that it takes, and
// its traits.
var settingRow = regexp.MustCompile("(?m)^\\| `([^`]+)` \\| (.+?) \\| .* Wants (.+?)\\.((?: \\*\\*\\w+\\*\\*)*) \\|$")

// words matches a list of choices, such as "auto, required or off".
var words = regexp.MustCompile(`^[\w-]+((, [\w-]+)* or [\w-]+)?$`)

// Settings lists the keys of a node's configuration file, from their generated reference. The
// required keys share one line, because requiring one more would break existing files.
func Settings(reference string) []string {
	lines := map[string]bool{}
	var needed []string
	for _, row := range settingRow.FindAllStringSubmatch(reference, -1) {
		key, preset, wants, traits := row[1], strings.Trim(row[2], "`"), row[3], row[4]
		lines[key] = true
		switch preset {
		case "needed":
			needed = append(needed, key)
		case "none":
		default:
			lines[key+" = "+preset] = true
		}
		choices := []string{wants}
		if words.MatchString(wants) {
			choices = strings.Split(strings.ReplaceAll(wants, " or ", ", "), ", ")
		}
		for _, choice := range choices {
			lines[key+" takes "+choice] = true
		}
		if strings.Contains(traits, "reload") {
			lines[key+" is taken over on SIGHUP"] = true
		}
	}
	slices.Sort(needed)
	lines["needed: "+strings.Join(needed, ", ")] = true
	return sorted(lines)
}
