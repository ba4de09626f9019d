package subjects

import (
	"bytes"
	"reflect"
	"testing"
	"time"

	"cloakroom/node/api"
	"cloakroom/node/policy"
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

var sampleGrant = browserGrant{purpose: []byte("display"), actor: []byte("staff-7"), grantHeader: grantHeader{minter: [16]byte{1}, people: [16]byte{2},
	origin: [8]byte{3}, fields: policy.Fields{4, 5}, minted: 1_800_000_000, seconds: 600, number: 1000, kind: grantRead, form: policy.Masked, fresh: true}}

func isSample(g *browserGrant) bool {
	return g != nil && g.grantHeader == sampleGrant.grantHeader && reflect.DeepEqual([][]byte{g.purpose, g.actor}, [][]byte{sampleGrant.purpose, sampleGrant.actor})
}

// Nodes of two versions open each other's grants.
const goldenGrant = "ckg1_IXUL4na2ZOPjlpYNchw4le4R7xkhhA66eE9NuRJm2CKbe6-UiuvYJSSqZKOZPkBKOlVaHVLn9Vif5l6k_L_zua_JmTKXVP6LSa--dZYtSdVrqGE8zQAkcFdLijAokocXHNxpotf5zDTc_xRPUWA3irLMQ8u5II57YTHogCs"

func TestTheFormatOfAGrantStays(t *testing.T) {
	cipher := grantCipher(t)
	if !isSample(openGrant(cipher, []byte(goldenGrant))) || !isSample(openGrant(cipher, sampleGrant.seal(cipher))) {
		t.Errorf("the sample is sealed as %s", sampleGrant.seal(cipher))
	}
	longest := browserGrant{actor: bytes.Repeat([]byte("x"), maxGrantText)}
	if n := len(longest.seal(cipher)); n > api.MaxTokenBytes {
		t.Errorf("the longest grant has %d bytes", n)
	}
}

func FuzzOpenGrant(f *testing.F) {
	cipher := grantCipher(f)
	f.Fuzz(func(t *testing.T, text []byte) {
		if g := openGrant(cipher, text); g != nil && !isSample(g) {
			t.Errorf("a changed grant opens as %+v", g)
		}
	})
}

func TestGrantLimitsForgetInBoundedMemory(t *testing.T) {
	var l grantLimits
	for range writeBurst {
		_ = l.admit([16]byte{15: 1}, true, time.Hour)
	}
	for i := range 10 * maxLimited {
		if err := l.admit([16]byte{byte(i), byte(i >> 8), byte(i >> 16)}, false, time.Hour); err != nil {
			t.Fatal(err)
		}
		if i%(maxLimited/2) == 0 && l.admit([16]byte{15: 1}, true, time.Hour+api.MaxGrantTTL) == nil {
			t.Fatal("a grant that keeps trying gets new attempts")
		}
	}
	if len(l.newer)+len(l.old) > 2*maxLimited {
		t.Errorf("%d and %d grants", len(l.newer), len(l.old))
	}
}
