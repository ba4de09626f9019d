package kdf

import "testing"

func TestWeakCostsAreThoseBelowOWASPsMinimum(t *testing.T) {
	for cost, weak := range map[Cost]bool{
		{Argon2id, 46, 1}: false, {Argon2id, 45, 1}: true, {Argon2id, 19, 2}: false, {Argon2id, 18, 2}: true,
		{Argon2id, 12, 3}: false, {Argon2id, 11, 3}: true, {Argon2id, 9, 4}: false, {Argon2id, 8, 4}: true,
		{Scrypt, 64, 1}: true, {Scrypt, 64, 2}: false, {Scrypt, 32, 2}: true, {Scrypt, 32, 3}: false, {Scrypt, 16, 4}: true,
		{Scrypt, 8, 5}: false, // not weak, because it is refused as invalid
	} {
		if Weak(cost) != weak {
			t.Errorf("%v: weak is %t", cost, !weak)
		}
	}
}
