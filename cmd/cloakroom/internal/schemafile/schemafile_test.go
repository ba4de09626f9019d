package schemafile

import (
	"encoding/json"
	"reflect"
	"strings"
	"testing"

	"cloakroom/client"
)

const shop = `# the shop
fields:
  - name: display_name
    type: text
    purposes: [support, display]
    max_retention: 10y
  - name: email
    type: email
    purposes:
      - login
    unique: true
    max_retention: 2y
`

const shown = `{
	"epoch": 7,
	"fields": [
		{"number": 16, "name": "email", "type": "text", "purposes": null, "max_retention": "0s", "retired": true},
		{"number": 17, "name": "display_name", "type": "text", "purposes": ["display", "support"], "max_retention": "87600h0m0s"},
		{"number": 18, "name": "email", "type": "email", "purposes": ["login"], "max_retention": "17520h0m0s", "search": "exact", "unique": true, "unchecked": false}
	]
}`

func mustParse(t *testing.T, text string) *File {
	t.Helper()
	file, err := Parse([]byte(text))
	if err != nil {
		t.Fatal(err)
	}
	return file
}

func TestParseGivesTheSameFieldsForAnyEncodingLineEndOrWhitespace(t *testing.T) {
	want := mustParse(t, shop).fields
	for name, text := range map[string]string{
		"BOM": "\ufeff" + shop, "CRLF": strings.ReplaceAll(shop, "\n", "\r\n"), "JSON with tabs": "\t" + shown,
		"UTF-16":        "\xff\xfe" + strings.Join(strings.Split(shop, ""), "\x00") + "\x00",
		"trailing tabs": strings.ReplaceAll(shop, "\n", "\t\n"), "markers": "%YAML 1.2\n---\n" + shop + "...\n",
		"tab after colon": strings.ReplaceAll(shop, ": ", ":\t"),
	} {
		if file, err := Parse([]byte(text)); err != nil || !reflect.DeepEqual(file.fields, want) {
			t.Errorf("%s: got %+v, %v", name, file, err)
		}
	}
}

func TestAFaultNamesLineAndCause(t *testing.T) {
	edit := func(old, new string) string { return strings.Replace(shop, old, new, 1) }
	for text, want := range map[string]string{
		"": "empty", "# nothing\n": "empty", "fields:\n": "line 1: \"fields\": want a list", "fields: []": "declares no fields",
		edit("    type: text", "\ttype: text"):      "line 4: this is not YAML (found a tab character",
		edit("type: text", "type:\u00a0text"):       "line 4 has a no-break space",
		edit("unique", "uniqe"):                     `line 11: "uniqe": unknown key`,
		edit("true", "yes"):                         "line 11: \"unique\": want one of true, false",
		edit("name: email", "name: display_name"):   "line 7: the field display_name is already declared in line 3",
		edit("  - name: email", "    name: email"):  `line 7: "name" is there twice`,
		edit("10y", "6m"):                           "line 6: max_retention of display_name: 6m means 6 minutes: write 182d",
		edit("10y", "3650"):                         "line 6: max_retention of display_name: want a duration",
		edit("[support, display]", "*a"):            "line 5: aliases",
		edit("[support, display]", "display, mail"): "line 5: \"purposes\": want a list",
		edit("    max_retention: 2y\n", ""):         "line 7: the field email needs max_retention",
		shop + "---\n" + shop:                       "second document",
		strings.Repeat("[", 100_000):                "line 1: is nested more than 16",
		strings.Repeat("#", maxBytes+1):             "too large to be a schema: want at most 256 KiB",
	} {
		if _, err := Parse([]byte(text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestAHalfWrittenFileChangesNothing(t *testing.T) {
	var current client.Schema
	if err := json.Unmarshal([]byte(shown), &current); err != nil {
		t.Fatal(err)
	}
	for _, text := range []string{shop, shown} {
		for n := range len(text) + 1 {
			file, err := Parse([]byte(text[:n]))
			if err != nil {
				continue
			}
			if plan, err := file.Merge(current, nil); err != nil || len(plan.Changes) > 0 {
				t.Errorf("%q: got %v, %v", text[:n], plan.Changes, err)
			}
		}
	}
}

func TestMergeRetiresOnlyOnRequest(t *testing.T) {
	var current, next client.Schema
	if err := json.Unmarshal([]byte(shown), &current); err != nil {
		t.Fatal(err)
	}
	file := mustParse(t, `fields:
- {name: company, type: text, purposes: [display], max_retention: 2w}
- {name: email, type: email, purposes: [login, mail], max_retention: 1y, unique: true}`)
	plan, err := file.Merge(current, nil)
	want := []string{"add company: text, for display, kept 14d", "change email: purposes from [login] to [login, mail]", "change email: max_retention from 2y to 1y"}
	if err != nil || !reflect.DeepEqual(plan.Changes, want) || !reflect.DeepEqual(plan.Unlisted, []string{"display_name"}) {
		t.Fatalf("got %q, %q, %v", plan.Changes, plan.Unlisted, err)
	}
	if err := json.Unmarshal(plan.Document, &next); err != nil || next.Epoch != 7 || len(next.Fields) != 3 || next.Fields[1].Number != 18 {
		t.Errorf("got %s, %v", plan.Document, err)
	}
	if plan, err = file.Merge(current, []string{"display_name"}); err != nil || strings.Contains(string(plan.Document), "display_name") {
		t.Errorf("got %s, %v", plan.Document, err)
	}
	for _, name := range []string{"email", "nobody"} {
		if _, err := file.Merge(current, []string{name}); err == nil {
			t.Errorf("%s is retired", name)
		}
	}
}

func FuzzParse(f *testing.F) {
	f.Add([]byte(shop))
	f.Add([]byte(shown))
	f.Fuzz(func(t *testing.T, text []byte) {
		file, err := Parse(text)
		if err != nil || len(file.fields) == 0 {
			return
		}
		plan, err := file.Merge(client.Schema{}, nil)
		if err != nil {
			t.Fatal(err)
		}
		document := strings.ReplaceAll(string(plan.Document), `"compare":""`, `"compare":"none"`)
		if again, err := mustParse(t, document).Merge(client.Schema{}, nil); err != nil || !reflect.DeepEqual(again, plan) {
			t.Errorf("got %s, %v, want %s", again.Document, err, plan.Document)
		}
	})
}

// A node of 0.12.0 has other defaults, turns an omitted compare off, and knows no compare: none.
func TestAPlanSpellsOutTheDefaultsAndKeepsStoredSettings(t *testing.T) {
	var current, next client.Schema
	if err := json.Unmarshal([]byte(shown), &current); err != nil {
		t.Fatal(err)
	}
	current.Fields[2].Compare = "canonical"
	plan, err := mustParse(t, shop+`  - {name: login, type: text, purposes: [display], max_retention: 1y, unique: true}
  - {name: code, type: text, purposes: [display], max_retention: 1y, unique: true, compare: none, retention_from: collection}
`).Merge(current, nil)
	if err != nil {
		t.Fatal(err)
	}
	if err := json.Unmarshal(plan.Document, &next); err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, f := range next.Fields {
		got = append(got, f.RetentionFrom+"/"+f.Compare)
	}
	if want := []string{"/", "/canonical", "last_write/canonical", "collection/"}; !reflect.DeepEqual(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestAPrintedSchemaGivesAnotherClusterTheSameComparison(t *testing.T) {
	printed, err := ForFile([]byte(shown))
	if err != nil {
		t.Fatal(err)
	}
	plan, err := mustParse(t, string(printed)).Merge(client.Schema{}, nil)
	if err != nil || !strings.Contains(string(plan.Document), `"unique":true,"compare":""`) {
		t.Errorf("got %s, %v", plan.Document, err)
	}
}
