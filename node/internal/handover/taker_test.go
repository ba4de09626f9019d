package handover

import "testing"

func TestANodeThatJoinedAnewDoesNotUnsealItself(t *testing.T) {
	if taker := (&Taker{rejoined: true}); taker.mayUnsealItself() {
		t.Error("it may try the keyring file from before its removal")
	}
}
