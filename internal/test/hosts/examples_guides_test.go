//go:build linux

package hosts

import (
	"regexp"
	"strings"
	"testing"
)

func checkoutFile(t *testing.T, name string) string {
	t.Helper()
	return readText(t, "../../../"+name)
}

// splitGuide cuts a page at the heading "More calls". The blocks above it quote a shop in examples, and those below it
// run as they are. A page without that heading quotes no shop.
func splitGuide(page string) (quoted, runnable string) {
	quoted, runnable, found := strings.Cut(page, "\n## More calls\n")
	if !found {
		return "", page
	}
	return quoted, runnable
}

// The first line of a block names a file of the shop. A blank line in a block may stand for lines that are left out.
func TestTheGuidesQuoteTheExamples(t *testing.T) {
	indent := regexp.MustCompile(`(?m)^[ \t]+`)
	lines := func(text string) string { return "\n" + indent.ReplaceAllString(strings.TrimSpace(text), "") + "\n" }
	words := 0
	for _, shop := range []string{"node", "python", "go"} {
		page, _ := splitGuide(checkoutFile(t, "docs/use/"+shop+".md"))
		words += len(strings.Fields(page))
		for _, block := range fenced.FindAllStringSubmatch(page, -1) {
			if block[1] == "sh" {
				continue
			}
			head, code, _ := strings.Cut(block[2], "\n")
			name := "examples/" + shop + "/" + strings.TrimLeft(head, "#/ ")
			rest := lines(checkoutFile(t, name))
			for part := range strings.SplitSeq(code, "\n\n") {
				_, after, found := strings.Cut(rest, lines(part))
				if !found {
					t.Errorf("%s.md shows lines that %s lacks, or has in another order:\n%s", shop, name, part)
					break
				}
				rest = "\n" + after
			}
		}
		up := regexp.MustCompile(`(?m)^cloakroom up .*`).FindString(page)
		script := strings.NewReplacer("$SHOP_DATA", "..", `"`, "", "\\\n  ", "").Replace(checkoutFile(t, "examples/"+shop+"/with-node"))
		if up == "" || !strings.Contains(script, up) {
			t.Errorf("%s.md does not start its node as with-node does: %q", shop, up)
		}
	}
	if words > 3000 {
		t.Errorf("the guides have %d words about their shops, want at most 3000", words)
	}
}

func TestTheExamplesHaveOneStylesheet(t *testing.T) {
	for _, folder := range []string{"python", "go", "django/shop/templates"} {
		if checkoutFile(t, "examples/"+folder+"/style.css") != checkoutFile(t, "examples/node/style.css") {
			t.Errorf("examples/%s/style.css differs from examples/node/style.css", folder)
		}
	}
}

// Each shop has its own copy of the script, so that it works outside the checkout.
func TestTheExamplesStartTheirNodesAlike(t *testing.T) {
	for _, shop := range []string{"python", "go", "django"} {
		if checkoutFile(t, "examples/"+shop+"/with-node") != checkoutFile(t, "examples/node/with-node") {
			t.Errorf("examples/%s/with-node differs from examples/node/with-node", shop)
		}
	}
}
