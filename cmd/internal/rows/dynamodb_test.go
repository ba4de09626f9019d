package rows

import "testing"

func TestDynamoDBTypesInAJSONFieldAreBad(t *testing.T) {
	for _, value := range []string{`{"NULL":true}`, `{"M":{"city":{"S":"Ulm"}}}`, `{"city":{"S":"Ulm"}}`} {
		reading{value, `{"address":` + value + `}`, "line 1, column address: has DynamoDB's types…", nil}.check(t, config())
	}
	for _, value := range []string{`{"S":1,"M":2}`, `{"city":"Ulm","n":{"s":""}}`, `{}`} {
		reading{value, `{"address":` + value + `}`, "1 : 2=" + value, nil}.check(t, config())
	}
}

func TestAValueOfAnotherDynamoDBTypeIsBad(t *testing.T) {
	const file = `{"name":{"S":"Ada"}}
{"name":{"NULL":true}}
{"name":{"N":"7"}}`
	cfg := config()
	cfg.Columns = map[string]string{"display_name": "name.S"}
	reading{"one type", file, "1 : 0=Ada; 2 :; line 3, column name.S: has a value of another DynamoDB type…", nil}.check(t, cfg)

	cfg.Columns = map[string]string{"display_name": "{name.S}{name.N}"}
	reading{"both types", file, "1 : 0=Ada; 2 :; 3 : 0=7", nil}.check(t, cfg)
}
