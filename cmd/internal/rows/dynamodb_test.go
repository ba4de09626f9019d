package rows

import "testing"

func TestDynamoDBTypesInAJSONFieldCauseAWarning(t *testing.T) {
	warning := []string{"warning: line 1, column address: " + warnTypeStored}
	for value, notes := range map[string][]string{
		`{"NULL":true}`:               warning,
		`{"M":{"city":{"S":"Ulm"}}}`:  warning,
		`{"city":{"S":"Ulm"}}`:        warning,
		`{"S":1,"M":2}`:               nil,
		`{"city":"Ulm","n":{"s":""}}`: nil,
		`{}`:                          nil,
	} {
		reading{value, `{"address":` + value + `}`, "1 : 2=" + value, notes}.check(t, config())
	}
}

func TestAValueOfAnotherDynamoDBTypeCausesAWarning(t *testing.T) {
	const file = `{"name":{"S":"Ada"}}
{"name":{"NULL":true}}
{"name":{"N":"7"}}`
	cfg := config()
	cfg.Columns = map[string]string{"display_name": "name.S"}
	warning := "warning: line 3, column name.S: " + warnOtherType
	reading{"one type", file, "1 : 0=Ada; 2 :; 3 :", []string{warning}}.check(t, cfg)

	cfg.Columns = map[string]string{"display_name": "{name.S}{name.N}"}
	reading{"both types", file, "1 : 0=Ada; 2 :; 3 : 0=7", nil}.check(t, cfg)
}
