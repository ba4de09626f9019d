package rows

import (
	"fmt"
	"strings"
	"testing"
)

// BenchmarkTable reads tables whose first cells take different ways through the search for a footer.
func BenchmarkTable(b *testing.B) {
	for _, table := range []struct{ name, header, row string }{
		{"keys", "no,display_name,email", "%[1]d,Ada Lovelace,ada%[1]d@example.org"},
		{"names", "display_name", "Ada Lovelace %d"},
		{"figures", "display_name,orders", "Ada Lovelace,%d"},
		{"streets", "display_name", "%d Elm Street"},
	} {
		var text strings.Builder
		text.WriteString(table.header + "\n")
		for i := range 100_000 {
			fmt.Fprintf(&text, table.row+"\n", i)
		}
		b.Run(table.name, func(b *testing.B) {
			file, err := Open(strings.NewReader(text.String()), reportConfig())
			if err != nil {
				b.Fatal(err)
			}
			for b.Loop() {
				if err := file.Preview(func(*Row) bool { return true }); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
