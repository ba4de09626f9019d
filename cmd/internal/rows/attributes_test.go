package rows

import "testing"

func TestNamedAttributesArePickedByName(t *testing.T) {
	cfg := config()
	cfg.IgnoreUnknown = true
	cfg.Key = "list.sub"
	cfg.Columns = map[string]string{"display_name": "list.custom:name"}
	const sub = `{"Name":"sub","Value":"s"}`
	for _, r := range []reading{
		{"Cognito", `{"Users":[{"list":[` + sub + `,{"Name":"custom:name","Value":"Ada"}]},` + "\n" +
			`{"list":[{"Name":"address","Value":"Lovelace"},` + sub + `]}]}`, "1 s: 0=Ada; 2 s:", nil},
		{"key and value", `{"list":[{"id":7,"value":"Ada","key":"custom:name"},` + sub + `]}`, "1 s: 0=Ada", nil},
		{"list of values", `{"list":[1,null,[],{},{"name":"custom:name","values":["Ada"]},` + sub + `]}`, "1 s: 0=Ada", nil},
		{"twice", `{"list":[{"name":"custom:name","value":"A"},{"name":"custom:name","value":"B"},` + sub + `]}`,
			"line 1, column list.custom:name: two members have this name: give the exact spelling with --field", nil},
	} {
		r.check(t, cfg)
	}
}

func TestPickingANamedAttributeByPositionCausesAWarning(t *testing.T) {
	warning := []string{"warning: line 1, column list.0.value: picks by position from a list of named attributes, " +
		"whose order can differ between people: pick by name, as in list.NAME"}
	for _, c := range []struct {
		path, list string
		notes      []string
	}{
		{"list.0.value", `{"Name":"Lovelace","Value":"a@x"}`, warning},
		{"list.0.value", `{"id":1,"value":"a@x"},{"id":0,"value":"b@x"}`, warning},
		{"list.0.value", `{"type":"work","value":"a@x"}`, nil},
		{"list.0.value", `{"type":"home","value":"a@x"},{"type":"work","value":"b@x"}`, warning},
		{"list.0.value", `{"value":"a@x"}`, nil},
		{"list.0.name", `{"name":"a@x"}`, nil},
		{"list.work", `{"type":"home","value":"b@x"},{"type":"work","value":"a@x"}`, nil},
		{"list.360017", `{"id":360017,"value":"a@x"}`, nil},
		{"list.1", `"b@x","a@x",{"id":1,"value":"c@x"}`, nil},
	} {
		cfg := config()
		cfg.Columns = map[string]string{"email": c.path}
		object := `{"list":[` + c.list + "]}\n"
		reading{c.list, object + object, "1 : 1=a@x; 2 : 1=a@x", c.notes}.check(t, cfg)
	}
}

func TestAValueWithoutANameCausesAWarningIfTheWantedOneIsMissing(t *testing.T) {
	cfg := config()
	cfg.Columns = map[string]string{"email": "list.work"}
	const file = `{"list":[{"value":"b@x"},{"type":"work","value":"a@x"}]}
{"list":[{"type":"home","value":"b@x"}]}
{"list":[{"primary":true,"value":"b@x"}]}`
	warning := "warning: line 3, column list.work: " + warnUnnamed
	reading{"SCIM", file, "1 : 1=a@x; 2 :; 3 :", []string{warning}}.check(t, cfg)
}
