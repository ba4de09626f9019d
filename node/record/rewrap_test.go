package record

import (
	"bytes"
	"errors"
	"testing"

	"cloakroom"
	"cloakroom/cluster/command"
)

func TestARewrapKeepsValueAndHeaderOfEveryField(t *testing.T) {
	codec, keys := newTestCodec(t, false)
	tok, header := cloakroom.RecordToken{1}, Header{Domain: 3, Expiry: 1_900_000_000, Fine: true, Written: 1_800_000_001, Collected: 1_800_000_000}
	values := map[cloakroom.FieldNumber][]byte{cloakroom.AliasField: {}, 7: []byte("Ada"), cloakroom.MaxFields + 1: make([]byte, MaxValueBytes)}
	stored := map[cloakroom.FieldNumber][]byte{}
	for f, value := range values {
		stored[f], _ = codec.SealAs(nil, tok, f, header, value)
	}
	if err := keys.Rotate(); err != nil {
		t.Fatal(err)
	}
	w := codec.Rewrapper()
	for f, old := range stored {
		field, err := w.Append(command.AppendRewrap(nil, old), &tok, old)
		if err != nil || len(field) > command.MaxRecordBytes {
			t.Fatalf("field %d: %d bytes, %v", f, len(field), err)
		}
		rec := field[command.TagBytes:]
		value, h, err := codec.Open(make([]byte, 0, len(rec)), tok, f, rec)
		if header.Epoch, header.Sealing = 2, h.Sealing; err != nil || h != header || !bytes.Equal(value, values[f]) || command.EpochOf(rec) != 2 {
			t.Errorf("field %d: got %+v, %v", f, h, err)
		}
		if out, err := w.Append(nil, &cloakroom.RecordToken{2}, old); !errors.Is(err, ErrRecord) || out != nil {
			t.Errorf("field %d under another token: %v", f, err)
		}
	}
}
