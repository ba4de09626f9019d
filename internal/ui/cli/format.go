package cli

import (
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"text/tabwriter"
	"unicode"
)

// PrintTable prints rows of cells in columns.
func PrintTable(w io.Writer, rows [][]string) error {
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	for _, row := range rows {
		for i := range row {
			row[i] = strings.Map(controlToSpace, row[i])
		}
		fmt.Fprintln(t, strings.Join(row, "\t"))
	}
	return t.Flush()
}

// controlToSpace maps control characters to spaces, so that a cell stays in its line and column.
// It keeps joiners and no-break spaces, which are part of many names.
func controlToSpace(r rune) rune {
	if isControl(r) {
		return ' '
	}
	return r
}

// PrintJSON prints v, indented, and with its control characters escaped.
func PrintJSON(w io.Writer, v any) error {
	encoder := json.NewEncoder(Escape(w))
	encoder.SetEscapeHTML(false)
	encoder.SetIndent("", "  ")
	return encoder.Encode(v)
}

// EscapeHTML returns a page without control characters. A browser shows direction marks and line breaks as before,
// and the other characters as escapes.
func EscapeHTML(page string) string {
	var safe strings.Builder
	for _, r := range page {
		switch {
		case !isControl(r) || r == '\n' || r == '\t':
			safe.WriteRune(r)
		case unicode.IsControl(r) && r != '\r':
			fmt.Fprintf(&safe, `\u%04x`, r)
		default:
			fmt.Fprintf(&safe, "&#x%x;", r)
		}
	}
	return safe.String()
}

// FormatBytes formats n with a binary unit, as in "1.5 MiB".
func FormatBytes(n int64) string {
	units := []string{"B", "KiB", "MiB", "GiB", "TiB"}
	v, u := float64(n), 0
	for v >= 1024 && u < len(units)-1 {
		v /= 1024
		u++
	}
	if u == 0 {
		return fmt.Sprintf("%d B", n)
	}
	return fmt.Sprintf("%.1f %s", v, units[u])
}

// ShellQuote quotes text if a shell would change it.
func ShellQuote(text string) string {
	if text != "" && !strings.ContainsAny(text, " \t\n!\"#$&'()*;<>?[\\]^`{|}~") {
		return text
	}
	return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'"
}
