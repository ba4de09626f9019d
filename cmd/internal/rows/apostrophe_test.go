package rows

import "testing"

func TestAnApostropheIsRemovedBeforeANumberAndKeptInAName(t *testing.T) {
	for cell, want := range map[string]string{
		"'02134":             "02134",
		"'02134-1234":        "02134-1234",
		"'+1 (617) 555-0142": "+1 (617) 555-0142",
		"'t Hooft":           "'t Hooft",
		"'s-Gravesande":      "'s-Gravesande",
		"O'Brien":            "O'Brien",
		`="'007"`:            "'007",
	} {
		reading{cell, "display_name,email\n" + cell + ",a@x", "2 : 0=" + want + " 1=a@x", nil}.check(t, config())
	}
}

const strayApostrophe = "line 2, column display_name: begins with an apostrophe…"

func TestAnyOtherApostropheIsBad(t *testing.T) {
	for _, cell := range []string{"'69", "'69-70", "'90s kid", "'1012 AB", "'@Lovelace", "'Lovelace", "'1.23457E+11"} {
		reading{cell, "display_name,email\n" + cell + ",a@x", strayApostrophe, nil}.check(t, config())
	}
}

func TestANumberAfterAnApostropheIsAStringInJSON(t *testing.T) {
	cfg := config()
	cfg.Columns = map[string]string{"address": "zip"}
	reading{"zip", "email,zip\na@x,'90210\nb@x,90210", `2 : 1=a@x 2="90210"; 3 : 1=b@x 2=90210`, nil}.check(t, cfg)
}

func TestKeysSourcesAndContextsKeepTheirApostropheWithAWarning(t *testing.T) {
	const file = "no,email\n'7310,a@x\n"
	warning := []string{"warning: line 2, column no: begins with an apostrophe"}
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
		{"number", top + "p,'02134", strayApostrophe, nil},
		{"a guard", top + "p,\"\t''69\"", "2 p: 0='69", nil},
		{"another program's tab", top + "p,\"\t'69\"\nq,\"\t't Hooft\"\nr,Ada", strayApostrophe + "; 3 q: 0='t Hooft; 4 r: 0=Ada", nil},
	} {
		r.check(t, cfg)
	}
}

func TestApostrophesUsedAsQuotesAreBad(t *testing.T) {
	const fault = "line 2, column display_name: ends with an apostrophe…"
	reading{"quotes", "display_name\n'Lovelace'\n", fault, []string{"Every text cell"}}.check(t, config())
}
