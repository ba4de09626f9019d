package node_test

import (
	"bytes"
	cryptorand "crypto/rand"
	"encoding/base64"
	"math"
	"math/rand/v2"
	"os"
	"slices"
	"testing"
	"time"

	"cloakroom/node"
	"cloakroom/node/internal/membership"
	"cloakroom/securemem"
)

// secretCheck is one of the node's checks of a secret.
type secretCheck struct {
	name    string
	right   []byte
	present func(secret []byte) []byte // what a caller with that secret sends
	accepts func(sent []byte) bool
}

// TestMeasureTokenTiming compares the time of refusing secrets that are wrong in their first and in their last byte,
// as in Reparaz et al., "Dude, is my code constant time?", 2017. It then adds a comparison that stops early, and must see it.
func TestMeasureTokenTiming(t *testing.T) {
	if os.Getenv("MEASURE") == "" {
		t.Skip("a measurement: set MEASURE=1, on a quiet machine")
	}
	const limit = 4.5 // of Welch's t; chance exceeds it once in 150,000 runs
	for _, c := range secretChecks(t) {
		t.Run(c.name, func(t *testing.T) {
			if !c.accepts(c.present(c.right)) {
				t.Fatal("the right one is refused")
			}
			for _, planted := range []bool{false, true} {
				usual, difference, stdErr := c.measure(t, planted)
				t.Logf("%d bytes, planted %t: %.0f ns; last − first %+.2f ns; t %+.1f; limit %.2f ns", len(c.right), planted, usual, difference, difference/stdErr, limit*stdErr)
				if planted && difference < limit*stdErr {
					t.Error("the planted early exit does not show")
				} else if !planted && math.Abs(difference) > limit*stdErr {
					t.Error("the times differ")
				}
			}
		})
	}
}

func secretChecks(t *testing.T) []secretCheck {
	token := []byte((cryptorand.Text() + cryptorand.Text())[:32]) // as long as the hash that the node compares
	h := mustStart(t, func(cfg *node.Config) {
		cfg.Principals = append(cfg.Principals, node.Principal{Name: "timed", Token: slices.Clone(token), Grant: cfg.Principals[0].Grant})
	})
	callers := h.node.APICallers()
	knowsToken := func(sent []byte) bool {
		_, err := callers.Authenticate(sent, "")
		return err == nil
	}

	const prefix = "ckg1_"
	grant, err := base64.RawURLEncoding.DecodeString(h.mint(toRead(h.deposit(ada).ID) + `,"ttl":"10m"`).Grant[len(prefix):])
	if err != nil {
		t.Fatal(err)
	}
	tagAt, origin := len(grant)-securemem.TagBytes, []byte(shopOrigin)
	grantText := func(grant []byte) []byte { return base64.RawURLEncoding.AppendEncode([]byte(prefix), grant) }
	opens := func(sent []byte) bool {
		_, err := callers.OpenGrant(sent, origin)
		return err == nil
	}

	var secret, bound [membership.JoinSecretBytes]byte
	cryptorand.Read(secret[:])
	const proofAt = 400 // about the size of a request to join
	sign := func(secret []byte) []byte {
		request := make([]byte, proofAt+membership.JoinSecretBytes)
		(&membership.JoinToken{Secret: [membership.JoinSecretBytes]byte(secret)}).Sign(bound, request)
		return request
	}
	request := sign(secret[:])
	signed := func(sent []byte) bool { return membership.JoinSigned(&secret, bound, sent) }

	return []secretCheck{
		{"bearer token", token, bytes.Clone, knowsToken},
		{"browser grant", grant, grantText, opens},
		{"tag of a browser grant", grant[tagAt:], func(tag []byte) []byte { return grantText(slices.Concat(grant[:tagAt], tag)) }, opens},
		{"secret of a join token", secret[:], sign, signed},
		{"proof of a join token", request[proofAt:], func(proof []byte) []byte { return slices.Concat(request[:proofAt], proof) }, signed},
	}
}

// measure times a million refusals, each of a random class. It returns their usual time in ns, by how much those with a wrong
// last byte take longer, and the standard error of that.
func (c secretCheck) measure(t *testing.T, planted bool) (usual, difference, stdErr float64) {
	const batches, size = 2000, 500
	var n, sum, squares [2]float64
	for range batches {
		// A batch is prepared first, so that nothing depends on the class between two readings of the clock.
		var class [size]int
		var wrong, sent [size][]byte
		var took [size]time.Duration
		for i := range size {
			class[i], wrong[i] = rand.N(2), slices.Clone(c.right)
			wrong[i][class[i]*(len(c.right)-1)] ^= 1 + rand.N[byte](255)
			sent[i] = c.present(wrong[i])
		}
		start := time.Now()
		for i := range size {
			before := time.Since(start)
			accepted := c.accepts(sent[i]) || planted && equalWithEarlyExit(c.right, wrong[i])
			took[i] = time.Since(start) - before
			if accepted {
				t.Fatalf("%s: a wrong one is accepted", c.name)
			}
		}
		// The slowest tenth has the interrupts and collections. Counting from the median removes the machine's drift.
		sorted := slices.Sorted(slices.Values(took[:]))
		usual += float64(sorted[size/2]) / batches
		for i, k := range class {
			if d := float64(took[i] - sorted[size/2]); took[i] <= sorted[size*9/10] {
				n[k], sum[k], squares[k] = n[k]+1, sum[k]+d, squares[k]+d*d
			}
		}
	}
	var variance float64
	for k := range n {
		variance += (squares[k] - sum[k]*sum[k]/n[k]) / (n[k] - 1) / n[k]
	}
	return usual, sum[1]/n[1] - sum[0]/n[0], math.Sqrt(variance)
}

//go:noinline
func equalWithEarlyExit(a, b []byte) bool {
	for i := range a {
		if a[i] != b[i] {
			return false
		}
	}
	return true
}
