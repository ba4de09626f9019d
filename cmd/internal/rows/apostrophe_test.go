package rows

import "testing"

func TestAnApostropheIsRemovedBeforeANumberAndOtherwiseKept(t *testing.T) {
	removed := []string{"line 2, column display_name: the apostrophe before a number is removed"}
	kept := []string{"warning: line 2, column display_name: begins with an apostrophe, which is stored"}
	for _, c := range []struct {
		cell, want string
		notes      []string
	}{
		{"'02134", "02134", removed},
		{"'02134-1234", "02134-1234", removed},
		{"'+1 (617) 555-0142", "+1 (617) 555-0142", removed},
		{"'t Hooft", "'t Hooft", nil},
		{"'s-Gravesande", "'s-Gravesande", nil},
		{"O'Brien", "O'Brien", nil},
		{`="'007"`, "'007", nil},
		{"'69", "'69", kept},
		{"'69-70", "'69-70", kept},
		{"'90s kid", "'90s kid", kept},
		{"'1012 AB", "'1012 AB", kept},
		{"'@Lovelace", "'@Lovelace", kept},
		{"'Lovelace", "'Lovelace", kept},
		{"'1.23457E+11", "'1.23457E+11", kept},
	} {
		row := c.cell + ",a@x\n"
		rows := "2 : 0=" + c.want + " 1=a@x; 3 : 0=" + c.want + " 1=a@x"
		reading{c.cell, "display_name,email\n" + row + row, rows, c.notes}.check(t, config())
	}
}

func TestANumberAfterAnApostropheIsAStringInJSON(t *testing.T) {
	cfg := config()
	cfg.Columns = map[string]string{"address": "zip"}
	reading{"zip", "email,zip\na@x,'90210\nb@x,90210", `2 : 1=a@x 2="90210"; 3 : 1=b@x 2=90210`, []string{"removed"}}.check(t, cfg)
}

func TestKeysSourcesAndContextsKeepTheirApostropheWithAWarning(t *testing.T) {
	const file = "no,email\n'7310,a@x\n"
	warning := []string{"warning: line 2, column no: begins with an apostrophe, which stays"}
	cfg := config()
	cfg.Key = "no"
	reading{"key", file, "2 '7310: 1=a@x", warning}.check(t, cfg)
	cfg.KeyIsID = true
	reading{"pseudonym", file, "2 '7310: 1=a@x", nil}.check(t, cfg)
	cfg = config()
	cfg.Subject = "no"
	reading{"source", file, "2 : 1=a@x", warning}.check(t, cfg)
	cfg = config()
	cfg.Context = "no"
	reading{"context", file, "2 : 1=a@x", warning}.check(t, cfg)
}

func TestAnExportLosesOnlyTheApostropheThatItAdded(t *testing.T) {
	cfg := config()
	cfg.Key = PseudonymColumn
	const top = "pseudonym,display_name\n"
	for _, r := range []reading{
		{"formula", top + "p,'+4930\nq,''+4930\nr,'=A1", "2 p: 0=+4930; 3 q: 0='+4930; 4 r: 0==A1", nil},
		{"number", top + "p,'02134", "2 p: 0='02134", []string{"which is stored"}},
	} {
		r.check(t, cfg)
	}
}

func TestApostrophesUsedAsQuotesCauseAWarning(t *testing.T) {
	notes := []string{"Every text cell", "warning: line 2, column display_name: ends with an apostrophe"}
	reading{"quotes", "display_name\n'Lovelace'\n", "2 : 0=Lovelace'", notes}.check(t, config())
}
