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

func TestPickingANamedAttributeByPositionIsBad(t *testing.T) {
	const (
		bad  = "line 1, column list.0.value: picks by position…pick by name, as in list.NAME…"
		good = "1 : 1=a@x"
	)
	for _, c := range []struct{ path, list, want string }{
		{"list.0.value", `{"Name":"Lovelace","Value":"a@x"}`, bad},
		{"list.0.value", `{"id":1,"value":"a@x"},{"id":0,"value":"b@x"}`, bad},
		{"list.0.value", `{"type":"work","value":"a@x"}`, good},
		{"list.0.value", `{"type":"home","value":"a@x"},{"type":"work","value":"b@x"}`, bad},
		{"list.0.value", `{"value":"a@x"}`, good},
		{"list.0.name", `{"name":"a@x"}`, good},
		{"list.work", `{"type":"home","value":"b@x"},{"type":"work","value":"a@x"}`, good},
		{"list.360017", `{"id":360017,"value":"a@x"}`, good},
		{"list.1", `"b@x","a@x",{"id":1,"value":"c@x"}`, good},
	} {
		cfg := config()
		cfg.Columns = map[string]string{"email": c.path}
		reading{c.list, `{"list":[` + c.list + "]}\n", c.want, nil}.check(t, cfg)
	}
}

func TestAValueWithoutANameIsBadIfTheWantedOneIsMissing(t *testing.T) {
	cfg := config()
	cfg.Columns = map[string]string{"email": "list.work"}
	const file = `{"list":[{"value":"b@x"},{"type":"work","value":"a@x"}]}
{"list":[{"type":"home","value":"b@x"}]}
{"list":[{"primary":true,"value":"b@x"}]}`
	reading{"SCIM", file, "1 : 1=a@x; 2 :; line 3, column list.work: is missing, and the list has…", nil}.check(t, cfg)
}
