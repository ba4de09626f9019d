package rows

import "testing"

func TestDoubtfulValuesAreBad(t *testing.T) {
	const (
		column  = "line 2, column display_name: "
		null    = column + "is a program's word for a missing value: give --null null…"
		joined  = column + "has several values joined…"
		floated = column + "ends in .0…"
	)
	for _, r := range []reading{
		{"null", "display_name\nnull\n", null, nil},
		{"null in JSON", "\n" + `{"display_name":"null"}`, null, nil},
		{"a name", "display_name\nNull\n", "2 : 0=Null", nil},
		{"JSON's null", "display_name,address\nAda,null\n", "2 : 0=Ada", nil},
		{"joined", "display_name\nLovelace ::: Eve\n", joined, nil},
		{"empty first", "display_name\n ::: Eve\n", joined, nil},
		{"joined in JSON", "\n" + `{"display_name":"A ::: B"}`, joined, nil},
		{"other colons", "display_name\nA:::B\n", "2 : 0=A:::B", nil},
		{"floated", "display_name\n1067.0\n", floated, nil},
		{"a number of JSON", "address\n1067.0\n", "2 : 2=1067.0", nil},
	} {
		r.check(t, config())
	}
	cfg := config()
	cfg.Columns = map[string]string{"address.city": "city"}
	reading{"member", "city\nnull\n1067.0\n", "line 2, column city: is a program's…; line 3, column city: ends in .0…", nil}.check(t, cfg)
	cfg.Null = []string{"null"}
	reading{"no value", "city\nnull\n", "2 :", nil}.check(t, cfg)
	cfg.Null = []string{""}
	reading{"kept", "city\nnull\n", `2 : 2={"city":"null"}`, nil}.check(t, cfg)
}

func TestTheFormOfTheAPITakesAnyValue(t *testing.T) {
	for _, text := range []string{"null", "A ::: B", "1067.0", "'69", "#N/A", "A***"} {
		reading{text, `{"fields":{"display_name":"` + text + `"}}`, "1 : 0=" + text, nil}.check(t, config())
	}
	reading{"backslash", `{"fields":{"display_name":"\\N"}}`, `1 : 0=\N`, nil}.check(t, config())
	reading{"size", `{"fields":{"address":{"S":1}}}`, `1 : 2={"S":1}`, nil}.check(t, config())
}

func TestADoubtfulKeyIsKeptWithOneWarning(t *testing.T) {
	cfg := config()
	cfg.Key = "no"
	warning := []string{"warning: line 2, column no: ends in .0"}
	const rows = "2 1.0: 1=a@x; 3 2.0: 1=b@x"
	reading{"CSV", "no,email\n1.0,a@x\n2.0,b@x", rows, warning}.check(t, cfg)
	reading{"JSON", "\n" + `{"no":1.0,"email":"a@x"}` + "\n" + `{"no":2.0,"email":"b@x"}`, rows, warning}.check(t, cfg)
}

func TestTextInJSONIsNoNullOfADatabaseAndInAnExportHasNoDoubt(t *testing.T) {
	reading{"flat", `{"display_name":"\\N"}`, `1 : 0=\N`, nil}.check(t, config())
	cfg := config()
	cfg.Key = PseudonymColumn
	for _, text := range []string{"null", "A ::: B"} {
		reading{text, `{"display_name":"` + text + `","pseudonym":"p"}`, "1 p: 0=" + text, nil}.check(t, cfg)
	}
	reading{"size", `{"pseudonym":"p","address":{"S":1}}`, `1 p: 2={"S":1}`, nil}.check(t, cfg)
	reading{"key", `{"pseudonym":"\\N","email":"a@x"}`, "line 1, column pseudonym: the member is missing…", nil}.check(t, cfg)
}

func TestAKeyThatIsAWordForNoValueIsKeptWithAWarning(t *testing.T) {
	cfg := config()
	cfg.Key = "no"
	warning := []string{"warning: line 2, column no: is a program's word for a missing value"}
	for _, key := range []string{"null", "NULL", "NaN", "nan"} {
		reading{key, "no,email\n" + key + ",a@x", "2 " + key + ": 1=a@x", warning}.check(t, cfg)
		reading{key, "\n" + `{"no":"` + key + `","email":"a@x"}`, "2 " + key + ": 1=a@x", warning}.check(t, cfg)
	}
}
