package described

import (
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"testing"
)

// RecordVariable is the environment variable that names a folder. If it is set, each exchange whose answer a test checks
// is saved below that folder, so that it can be checked against the description of a release too.
const RecordVariable = "RECORD_EXCHANGES"

func (d *Document) record(t testing.TB, e *Exchange) {
	t.Helper()
	folder := os.Getenv(RecordVariable)
	if folder == "" {
		return
	}
	file, err := os.CreateTemp(folder, d.name+".*")
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(json.NewEncoder(file).Encode(e), file.Close()); err != nil {
		t.Fatal(err)
	}
}

// Recorded returns the exchanges that tests have saved in folder, for a description with the same file name.
func (d *Document) Recorded(t testing.TB, folder string) (list []*Exchange) {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(folder, d.name+".*"))
	if err != nil {
		t.Fatal(err)
	}
	for _, file := range files {
		text, err := os.ReadFile(file)
		e := new(Exchange)
		if err := errors.Join(err, json.Unmarshal(text, e)); err != nil {
			t.Fatal(err)
		}
		list = append(list, e)
	}
	return list
}
