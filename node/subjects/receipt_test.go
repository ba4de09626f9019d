package subjects

import (
	"bytes"
	"encoding/json"
	"os"
	"testing"
	"time"

	"cloakroom/client"
)

// Release 0.5.0 signed these receipts about files. A client still verifies them, and a node still writes the same bytes.
func TestTheGoldenReceiptsAboutBackups(t *testing.T) {
	read := func(name string) []byte {
		data, err := os.ReadFile("testdata/receipt-1-" + name + ".golden")
		if err != nil {
			t.Fatal(err)
		}
		return bytes.TrimSpace(data)
	}
	keys, err := client.ParseReceiptKeys(read("keys"))
	if err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]client.Receipt{
		"in-a-backup":  {Backups: "may be in a reported backup", BackupsUntil: time.Date(2027, 2, 13, 7, 53, 1, 0, time.UTC)},
		"in-no-backup": {Backups: "gone from the reported backups"},
	} {
		golden := read(name)
		if got, err := keys.Verify(golden); err != nil || got.Backups != want.Backups || !got.BackupsUntil.Equal(want.BackupsUntil) {
			t.Errorf("%s: got %+v, %v, want %q until %v", name, got, err, want.Backups, want.BackupsUntil)
		}
		var receipt signedReceipt
		if err := json.Unmarshal(golden, &receipt); err != nil || !bytes.Equal(mustJSON(receipt), golden) {
			t.Errorf("%s: got %s, %v, want %s", name, mustJSON(receipt), err, golden)
		}
	}
}
