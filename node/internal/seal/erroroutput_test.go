package seal

import (
	"encoding/base64"
	"encoding/hex"
	"strings"
	"testing"
)

func FuzzRedact(f *testing.F) {
	const secret = "q3Zk-VbT9wLxYc0aHn_RfUeJ7mPdGs2KoIi5NtAyWvBh8XlEr1uMzOjC4gQpSD"
	f.Fuzz(func(t *testing.T, before, after string) {
		if strings.Contains(before+after, "q3Zk") {
			return
		}
		share := []byte("cloakroom-share-1." + secret)
		for _, form := range []string{secret, base64.RawStdEncoding.EncodeToString(share), hex.EncodeToString(share)} {
			if part := form[len(form)-24:]; strings.Contains(redact([]byte(before+form+after)), part) && !strings.Contains(before+after, part) {
				t.Errorf("the share is shown between %q and %q", before, after)
			}
		}
	})
}
