package clustercmd

import (
	"regexp"
	"slices"
	"strings"

	"cloakroom/internal/ui/health"
)

// mergeFindings returns each finding once for all nodes that share it. It keeps the text about the first node, and
// adds the names of the others. The nodes write these texts, so their grammar is left alone.
func mergeFindings(findings []health.Finding) (merged []health.Finding) {
	others := map[int][]string{} // :: index in merged → further nodes
	for _, f := range findings {
		i := slices.IndexFunc(merged, func(first health.Finding) bool { return sameButForNode(first, f) })
		switch {
		case i < 0:
			merged = append(merged, f)
		case f.Text != merged[i].Text: // an identical text is not about the node that reports it
			others[i] = append(others[i], f.Node)
		}
	}
	for i, nodes := range others {
		merged[i].Text += " (the same for " + strings.Join(nodes, ", ") + ")"
	}
	return merged
}

var wordOrSign = regexp.MustCompile(`[\w.-]+|\S`)

// sameButForNode reports whether two findings differ only where each text names its own node. The actions must be
// equal, so that a command for one node is never left out.
func sameButForNode(a, b health.Finding) bool {
	sameAdvice := a.Code == b.Code && a.Note == b.Note && a.Action == b.Action
	if !sameAdvice {
		return false
	}
	wordsA := wordOrSign.FindAllString(a.Text, -1)
	wordsB := wordOrSign.FindAllString(b.Text, -1)
	return slices.EqualFunc(wordsA, wordsB, func(wordA, wordB string) bool {
		ownNames := wordA == a.Node && wordB == b.Node
		return ownNames || wordA == wordB
	})
}
