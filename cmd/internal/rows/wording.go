package rows

import (
	"regexp"
	"slices"
	"strings"
)

// The labels of totals. Only the first two kinds can be left out.
var (
	totalWords = []string{"total(s|e|es| général| general)?", "grand totals?", "totaal",
		"gesamt(summe|ergebnis)?", "insgesamt", "summe"}
	subtotalWords = []string{"sub[- ]?total[se]?", "sous-total", "zwischensumme"}
	otherSumWords = []string{"sum(ma|a)?", "somme", "count", "total (.*:|for .+|records|rows|count)"}
)

// countText is a number of rows. On its own it must be in lower case, because "12 Row" can be an address.
const countText = `\d[\d.,]* (row|record)(s|\(s\))?`

var (
	// anyLabel matches the label of a total, also with a figure, as in "Total: 2" or the user name "total99".
	anyLabel = newPhrases(slices.Concat(totalWords, subtotalWords, otherSumWords),
		`\s*:?\s*(\(?\d[\d.,]*( \pL+)?\)?)?:?$`)
	totalLabel    = newPhrases(totalWords, `\s*:?( \(?`+countText+`\)?)?$`)
	subtotalLabel = newPhrases(subtotalWords, `\s*:?( \(?`+countText+`\)?)?$`)

	// amount and calculation match what stands beside the label of a total.
	amount      = regexp.MustCompile(`^\pL{0,3}[^\pL+]+(\pL{1,3}\.?| (?i:records?|rows?))?$`)
	calculation = regexp.MustCompile(`^(?i:count|sum|avg|average|anzahl):?$`)

	// groupHeading matches the end of a heading such as "Belgium (2)".
	groupHeading = regexp.MustCompile(` \(\d+\)$`)

	// labelledFigure matches words, a colon, and a number or a date, in any language.
	labelledFigure = regexp.MustCompile(`^\pL[\pL\pM\pZ.'’-]*[:：]\pZ*(\pL+\.? )?\pN[\pL\pN\pZ.,:/+-]*$`)

	// countLine matches what a database prints below a result.
	countLine = regexp.MustCompile(`^` + countText + `\.?$|^\((?i:` + countText + `)( \pL+)?\)$|` +
		`^(?i:` + countText + ` (affected|selected|returned|fetched|found|exported|in set))\b`)
	// rowWord matches the word after the number.
	rowWord = newPhrases([]string{"rows?", "records?"}, `\b`)

	// noticeStart matches lines that look like notices wherever they stand.
	noticeStart = newPhrases([]string{"copyright", "confidential", "strictly confidential", "vertraulich",
		"for internal use", "internal use", "end of report", `page \d+`, `seite \d+`,
		"report (generated|exported|printed|created|prepared)",
		"generated" + byWhom, "exported" + byWhom, "printed" + byWhom, "created" + byWhom, "prepared" + byWhom,
		"erstellt" + byWhom, "exportiert" + byWhom, "gedruckt" + byWhom}, `(\W|$)`)
	// noticeText matches lines that look like notices if they stand apart from the table. It lists the labels before
	// a colon, because a line such as "ERROR: …" shows that the export is incomplete.
	noticeText = regexp.MustCompile(`(?i)©|\b(copyright|rights reserved|confiden[tc]i[ae]l|vertraulich|` +
		`internal use|do not distribute)\b|` +
		`^(author|date|source|filters?|completion time|elapsed|datum|quelle|stand):|` +
		`^(mon|tues|wednes|thurs|fri|satur|sun)day, .*\d:\d\d|^p[aá]gina \d|^sql> |^[-=_]{3,}$`)
)

const byWhom = `(:| (by|on|at|from|am|von))`

// phrases matches texts that begin with one of several patterns, in upper or lower case.
type phrases struct {
	pattern *regexp.Regexp
	// starts has the first three letters of each pattern. With the regular expression alone, reading takes
	// two to five times as long in BenchmarkTable.
	starts [1 << 15]bool
}

// newPhrases takes patterns that begin with three ASCII letters, and the pattern of what follows each of them.
func newPhrases(patterns []string, after string) *phrases {
	p := &phrases{pattern: regexp.MustCompile(`^(?i:` + strings.Join(patterns, "|") + `)` + after)}
	for _, pattern := range patterns {
		p.starts[startOf([]byte(pattern))] = true
	}
	return p
}

func (p *phrases) match(text []byte) bool {
	return len(text) >= 3 && p.starts[startOf(text)] && p.pattern.Match(text)
}

// startOf packs the first three bytes of a text into a number that is the same for upper and lower case.
func startOf(text []byte) int { return int(text[0]&31)<<10 | int(text[1]&31)<<5 | int(text[2]&31) }
