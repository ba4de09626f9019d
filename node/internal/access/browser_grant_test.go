package access

import (
	"bytes"
	"reflect"
	"testing"
	"time"

	"cloakroom/node/internal/bearer"
	"cloakroom/node/internal/policy"
	"cloakroom/securemem"
	"cloakroom/securemem/securememtest"
)

func grantCipher(t testing.TB) *securemem.AEAD {
	cipher, err := securememtest.Open(t).NewXAEAD(make([]byte, securemem.KeyBytes))
	if err != nil {
		t.Fatal(err)
	}
	return cipher
}

var sampleGrant = BrowserGrant{Purpose: []byte("display"), Actor: []byte("staff-7"), GrantHeader: GrantHeader{Minter: [16]byte{1}, People: [16]byte{2},
	Origin: [8]byte{3}, Fields: policy.Fields{4, 5}, Minted: 1_800_000_000, Seconds: 600, Number: 1000, Kind: Read, Form: policy.Masked, Fresh: true}}

func isSample(g *BrowserGrant) bool {
	return g != nil && g.GrantHeader == sampleGrant.GrantHeader && reflect.DeepEqual([][]byte{g.Purpose, g.Actor}, [][]byte{sampleGrant.Purpose, sampleGrant.Actor})
}

// Nodes of different versions must be able to open each other's grants.
const goldenGrant = "ckg1_IXUL4na2ZOPjlpYNchw4le4R7xkhhA66eE9NuRJm2CKbe6-UiuvYJSSqZKOZPkBKOlVaHVLn9Vif5l6k_L_zua_JmTKXVP6LSa--dZYtSdVrqGE8zQAkcFdLijAokocXHNxpotf5zDTc_xRPUWA3irLMQ8u5II57YTHogCs"

func TestTheGoldenBrowserGrantStillDecrypts(t *testing.T) {
	cipher := grantCipher(t)
	if !isSample(DecryptBrowserGrant(cipher, []byte(goldenGrant))) || !isSample(DecryptBrowserGrant(cipher, sampleGrant.Encrypt(cipher))) {
		t.Errorf("the sample is sealed as %s", sampleGrant.Encrypt(cipher))
	}
	longest := BrowserGrant{Actor: bytes.Repeat([]byte("x"), MaxText)}
	if n := len(longest.Encrypt(cipher)); n > bearer.MaxTokenBytes {
		t.Errorf("the longest grant has %d bytes", n)
	}
}

func TestTheGoldenProvisionalBrowserGrantStillDecrypts(t *testing.T) {
	const golden = "ckg1_Pdwt2jPP4l9Hz0WDiWaDoseD32yyqXffPuH3uyiZ508Q6oQZ9lZsAIDpIOo6Ze_paZ0w17Jiw8Qdie61nJSz5Xd9gXysYOCrKvMyi7n-57YnKHX0aYLtTrxI-DqwYJCX3_Ar--ShDH5o4y2DMQ3AMrQ5IsRQIfDyMycyzXMABrIs"
	cipher, want := grantCipher(t), sampleGrant
	want.Kind, want.Provisional = Create, 86400
	if g := DecryptBrowserGrant(cipher, []byte(golden)); g == nil || g.GrantHeader != want.GrantHeader || !bytes.Equal(g.Actor, want.Actor) {
		t.Errorf("got %+v; the sample is encrypted as %s", g, want.Encrypt(cipher))
	}
}

func FuzzOpenGrant(f *testing.F) {
	cipher := grantCipher(f)
	f.Fuzz(func(t *testing.T, text []byte) {
		if g := DecryptBrowserGrant(cipher, text); g != nil && !isSample(g) {
			t.Errorf("a changed grant opens as %+v", g)
		}
	})
}

func TestGrantLimiterBoundsItsMemoryButKeepsLimitingAnActiveGrant(t *testing.T) {
	var l BrowserGrantLimiter
	for range writeBurst {
		_ = l.Admit([16]byte{15: 1}, true, time.Hour)
	}
	for i := range 10 * maxLimited {
		if err := l.Admit([16]byte{byte(i), byte(i >> 8), byte(i >> 16)}, false, time.Hour); err != nil {
			t.Fatal(err)
		}
		if i%(maxLimited/2) == 0 && l.Admit([16]byte{15: 1}, true, time.Hour+MaxGrantTTL) == nil {
			t.Fatal("a grant that keeps trying gets new attempts")
		}
	}
	if len(l.newer)+len(l.old) > 2*maxLimited {
		t.Errorf("%d and %d grants", len(l.newer), len(l.old))
	}
}
