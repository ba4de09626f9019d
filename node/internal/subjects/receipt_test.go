package subjects

import (
	"bytes"
	"encoding/json"
	"os"
	"slices"
	"testing"
	"time"

	"cloakroom/client"
)

func readGoldenReceipt(t *testing.T, name string) []byte {
	data, err := os.ReadFile("testdata/receipt-1-" + name + ".golden")
	if err != nil {
		t.Fatal(err)
	}
	return bytes.TrimSpace(data)
}

// Release 0.12.0 signed this receipt about fields.
func TestTheGoldenReceiptThatNamesARetiredField(t *testing.T) {
	keys, err := client.ParseReceiptKeys(readGoldenReceipt(t, "retired-keys"))
	if err != nil {
		t.Fatal(err)
	}
	golden := readGoldenReceipt(t, "retired")
	if got, err := keys.Verify(golden); err != nil || !slices.Equal(got.RetiredNotErased, []string{"email.3"}) {
		t.Errorf("got %+v, %v, want the retired field email.3", got, err)
	}
	var receipt signedReceipt
	if err := json.Unmarshal(golden, &receipt); err != nil || !bytes.Equal(mustJSON(receipt), golden) {
		t.Errorf("got %s, %v, want %s", mustJSON(receipt), err, golden)
	}
}

// Release 0.5.0 signed these receipts about files. A client still verifies them, and a node still writes the same bytes.
func TestTheGoldenReceiptsAboutBackups(t *testing.T) {
	keys, err := client.ParseReceiptKeys(readGoldenReceipt(t, "keys"))
	if err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]client.Receipt{
		"in-a-backup":  {Backups: "may be in a reported backup", BackupsUntil: time.Date(2027, 2, 13, 7, 53, 1, 0, time.UTC)},
		"in-no-backup": {Backups: "gone from the reported backups"},
	} {
		golden := readGoldenReceipt(t, name)
		if got, err := keys.Verify(golden); err != nil || got.Backups != want.Backups || !got.BackupsUntil.Equal(want.BackupsUntil) {
			t.Errorf("%s: got %+v, %v, want %q until %v", name, got, err, want.Backups, want.BackupsUntil)
		}
		var receipt signedReceipt
		if err := json.Unmarshal(golden, &receipt); err != nil || !bytes.Equal(mustJSON(receipt), golden) {
			t.Errorf("%s: got %s, %v, want %s", name, mustJSON(receipt), err, golden)
		}
	}
}
