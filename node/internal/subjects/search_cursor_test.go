package subjects

import (
	"math/rand/v2"
	"os"
	"testing"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/directory/directorytest"
	"cloakroom/internal/fieldtype"
	"cloakroom/node/internal/access"
	"cloakroom/node/internal/api"
	"cloakroom/node/internal/subjects/internal/opaque"
	"cloakroom/node/internal/subjects/internal/store"
	"cloakroom/securemem/keyring"
	"cloakroom/securemem/securememtest"
)

// A search can continue at a node of another version.
func TestTheGoldenSearchCursor(t *testing.T) {
	golden, err := os.ReadFile("testdata/search-cursor-1.golden")
	if err != nil {
		t.Fatal(err)
	}
	keys, err := keyring.New(keyring.Config{Memory: securememtest.Open(t), Cluster: [16]byte{1}, Rand: rand.NewChaCha8([32]byte{}),
		NextSealingNumber: func() (cloakroom.SealingNumber, error) { return 1, nil }})
	if err != nil {
		t.Fatal(err)
	}
	defer keys.Close()
	s, field := &Service{keys: keys, opaque: opaque.Codec{Keys: keys}}, &access.Field{}
	field.Number = 3
	r := &read{caller: &access.Caller{Principal: "web"}, domain: 2}
	c, err := s.decryptCursor(r, field, &api.Search{Text: []byte("ada"), Contains: true, Cursor: golden})
	if err != nil || !c.incomplete || c.after != (store.Position{Shard: 5, Token: cloakroom.RecordToken{7}}) || string(s.encryptCursor(&c)) != string(golden) {
		t.Errorf("got %+v, %v", c, err)
	}

	golden, err = os.ReadFile("testdata/search-cursor-1-sorted.golden")
	if err != nil {
		t.Fatal(err)
	}
	r.caller.Rules = rulesWithAName(t)
	name := [][]byte{[]byte("name")}
	c, err = s.decryptCursor(r, field, &api.Search{Text: []byte("ada"), Contains: true, Also: name, Order: -1, OrderBy: name, Locale: []byte("sv"), Cursor: golden})
	if err != nil || c.row.Shard != 5 || string(c.row.Encrypted) != "row" || string(s.encryptCursor(&c)) != string(golden) {
		t.Errorf("sorted: got %+v, %v", c, err)
	}
}

func rulesWithAName(t *testing.T) *access.Rules {
	w := directorytest.New(1, 1, func(int) int { return 0 })
	if got := w.Apply(&directory.Command{SetSchema: &directory.SetSchema{Fields: []directory.Field{{Name: "name", Type: fieldtype.Text}}}}); got.Code != directory.Done {
		t.Fatal(got)
	}
	rules, field := &access.Rules{View: w.View()}, w.View().Schema.Fields[0]
	rules.ByNumber[field.Number] = &access.Field{Field: field}
	return rules
}
