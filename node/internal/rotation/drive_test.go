package rotation

import (
	"encoding/json"
	"os"
	"testing"

	"cloakroom/cluster/directory"
)

// Nodes of different versions must be able to rotate the data key together, so the report's format is fixed.
func TestARotationReportMatchesItsGoldenFile(t *testing.T) {
	golden, err := os.ReadFile("testdata/report-1.json")
	if err != nil {
		t.Fatal(err)
	}
	got, err := json.Marshal(report{Step: 7, Seen: 9, Waits: "a snapshot", Holds: directory.Digest{1}, Records: 5})
	if err != nil || string(got) != string(golden) {
		t.Errorf("got %s, %v", got, err)
	}
}
