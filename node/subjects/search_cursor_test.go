package subjects

import (
	"math/rand/v2"
	"os"
	"testing"

	"cloakroom"
	"cloakroom/node/api"
	"cloakroom/node/subjects/internal/access"
	"cloakroom/node/subjects/internal/opaque"
	"cloakroom/node/subjects/internal/store"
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
	if err != nil || !c.incomplete || c.after != (store.Position{Shard: 5, Token: cloakroom.Token{7}}) || string(s.encryptCursor(&c)) != string(golden) {
		t.Errorf("got %+v, %v", c, err)
	}
}
