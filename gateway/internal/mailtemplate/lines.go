package mailtemplate

import "strings"

// toCRLF makes each line break a CRLF. Ruby's mail library encodes a further carriage return before each.
var toCRLF = strings.NewReplacer("\r\r\n", "\r\n", "\r\n", "\r\n", "\r", "\r\n", "\n", "\r\n")

// displayedLines returns the decoded text of a part with the lines that a mail program shows, each ending in CRLF.
func (p *part) displayedLines(decoded string) string {
	decoded = toCRLF.Replace(decoded)
	if p.mediaType != "text/plain" || !strings.EqualFold(p.parameters["format"], "flowed") {
		return decoded
	}
	return unflow(decoded, strings.EqualFold(p.parameters["delsp"], "yes"))
}

// unflow joins the lines that format=flowed has wrapped (RFC 3676, section 4).
// It must come before the search for markers, because a wrapped line can continue a URL.
func unflow(s string, deleteSpace bool) string {
	var out strings.Builder
	flows := false // the line before this one was wrapped
	lastDepth := -1
	for line := range strings.SplitSeq(s, "\r\n") {
		unquoted := strings.TrimLeft(line, ">")
		depth := len(line) - len(unquoted)
		content := strings.TrimPrefix(unquoted, " ")
		signature := content == "-- "
		if !flows || depth != lastDepth || signature {
			if lastDepth >= 0 {
				out.WriteString("\r\n")
			}
			if depth > 0 {
				out.WriteString(line[:len(line)-len(content)])
			}
		}
		flows = strings.HasSuffix(content, " ") && !signature
		if flows && deleteSpace {
			content = content[:len(content)-1]
		}
		out.WriteString(content)
		lastDepth = depth
	}
	return out.String()
}
