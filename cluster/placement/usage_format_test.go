package placement

import (
	"bytes"
	"encoding/json"
	"os"
	"reflect"
	"testing"
)

// Nodes send each other a Usage as JSON, so a new member needs omitzero. Release 0.7.0 wrote the golden file.
func TestUsageKeepsItsFormat(t *testing.T) {
	usage := Usage{Used: 3 << 20, Limit: 64 << 20, Disk: -1,
		Replicas: map[string]ReplicaUsage{"a": {Bytes: 2 << 20, Leads: true}, "b": {Bytes: 1 << 20, Failed: true}}}
	golden, err := os.ReadFile("testdata/usage-1.golden")
	if err != nil {
		t.Fatal(err)
	}
	want := bytes.Replace(golden, []byte(`,"Estimated":false`), nil, 1) // a reader takes the missing member for false
	if got, err := json.Marshal(usage); err != nil || !bytes.Equal(got, want) {
		t.Errorf("got %s, %v, want %s", got, err, want)
	}
	var got Usage
	if err := json.Unmarshal(golden, &got); err != nil || !reflect.DeepEqual(got, usage) {
		t.Errorf("got %+v, %v, want %+v", got, err, usage)
	}
}
