//go:build linux

package hosts

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"maps"
	"net/http"
	"net/http/httptest"
	"reflect"
	"slices"
	"strings"
	"testing"
)

// typedFields adds the other types to the schema of use/http-api.md.
const typedFields = `  - {name: phone, type: phone, purposes: [display], max_retention: 10y}
  - {name: born, type: date, purposes: [display], max_retention: 10y}
  - {name: settings, type: json, purposes: [display], max_retention: 10y}
  - {name: diagnosis, type: sealed, purposes: [display], max_retention: 10y}
`

// checkTypes lets the site read a value of every type and store it again.
func (c *siteChecks) checkTypes(t *testing.T) {
	sealed := make([]byte, 124) // one reader, and a message of 112 bytes
	copy(sealed, "\x01\x01reader's\x00\x70")
	for _, settings := range []string{
		`{}`, `[]`, `false`, `0`, `1.0`, `""`, `"12"`, `[{},[],null,[{}]]`,
		`{"channels":{},"floors":{"0":"lobby","1":{}},"":null,"7":[true],"json_class":"String"}`,
		`{"\u0000":"\u0000\u2028😀/"}`,
		`[9007199254740993,-9223372036854775808,0.1,0.30000000000000004,-2.0]`,
		strings.Repeat(`{"a":`, 31) + `{}` + strings.Repeat(`}`, 31),
	} {
		fields := siteForm{
			"display_name": "007",
			"phone":        "+14155550123",
			"born":         "0984-03-07",
			"settings":     json.RawMessage(settings),
			"diagnosis":    base64.StdEncoding.EncodeToString(sealed),
		}
		body, err := json.Marshal(siteForm{"fields": fields})
		must(t, err)
		id := c.askNode(t, http.MethodPost, "/v1/subjects", body)["id"].(string)
		names := slices.Sorted(maps.Keys(fields))
		path := "/v1/subjects/" + id + "?fields=" + strings.Join(names, ",")
		before := c.askNode(t, http.MethodGet, path, nil)
		if err := c.page("/save-again", siteForm{"id": id, "fields": names}, nil); err != nil {
			t.Errorf("%s: %v", settings, err)
			continue
		}
		after := c.askNode(t, http.MethodGet, path, nil)
		if !reflect.DeepEqual(after["fields"], before["fields"]) {
			t.Errorf("got %v, want %v", after["fields"], before["fields"])
		}
	}
}

// askNode calls the node without the site. The answer's numbers keep their digits.
func (c *siteChecks) askNode(t *testing.T, method, path string, body []byte) map[string]any {
	t.Helper()
	request := httptest.NewRequestWithContext(t.Context(), method, c.shop.URL+path, bytes.NewReader(body))
	request.Header.Set("Authorization", "Bearer "+c.shop.Token)
	request.Header.Set("Content-Type", "application/json")
	request.Header.Set("Cloakroom-Purpose", "display")
	response := httptest.NewRecorder()
	c.node.ServeHTTP(response, request)
	if response.Code >= http.StatusMultipleChoices {
		t.Fatalf("%s %s: status %d: %s", method, path, response.Code, response.Body)
	}
	var answer map[string]any
	decoder := json.NewDecoder(response.Body)
	decoder.UseNumber()
	must(t, decoder.Decode(&answer))
	return answer
}
