//go:build !purego

#include "textflag.h"

#define VECTOR(name, low, high) \
	DATA  name<>+0(SB)/8, low;  \
	DATA  name<>+8(SB)/8, high; \
	GLOBL name<>(SB), RODATA|NOPTR, $16

VECTOR(digits, $"01234567", $"89abcdef")
VECTOR(lastDecimal, $"99999999", $"99999999")
VECTOR(nines, $0x0909090909090909, $0x0909090909090909)
VECTOR(lowNibbles, $0x0f0f0f0f0f0f0f0f, $0x0f0f0f0f0f0f0f0f)
VECTOR(weights, $0x0110011001100110, $0x0110011001100110)

// UNHEX turns 16 characters into 8 words of one byte each. A nibble is the low half of its
// character, plus 9 for a letter. A character is valid if its nibble is written that way.
#define UNHEX(chars, words, valid) \
	MOVOU     chars, words; \
	PCMPGTB   X7, words;    \
	PAND      X8, words;    \
	PADDB     chars, words; \
	PAND      X9, words;    \
	MOVOU     X6, valid;    \
	PSHUFB    words, valid; \
	PCMPEQB   chars, valid; \
	PMADDUBSW X10, words

// func unhex(id *cloakroom.Pseudonym, text *Text) bool
TEXT ·unhex(SB), NOSPLIT, $0-17
	MOVQ  id+0(FP), DI
	MOVQ  text+8(FP), SI
	MOVOU digits<>(SB), X6
	MOVOU lastDecimal<>(SB), X7
	MOVOU nines<>(SB), X8
	MOVOU lowNibbles<>(SB), X9
	MOVOU weights<>(SB), X10

	// The groups begin at 0, 9, 14, 19 and 24.
	MOVQ   0(SI), X0
	PINSRD $2, 9(SI), X0
	PINSRD $3, 14(SI), X0
	MOVOU  20(SI), X1
	PINSRD $0, 19(SI), X1

	UNHEX(X0, X2, X4)
	UNHEX(X1, X3, X5)
	PACKUSWB X3, X2
	MOVOU    X2, (DI)

	PAND     X5, X4
	PMOVMSKB X4, AX
	CMPL     AX, $0xffff
	SETEQ    ret+16(FP)

	// The kernel saves registers where a dump can show them.
	PXOR X0, X0
	PXOR X1, X1
	PXOR X2, X2
	PXOR X3, X3
	RET

// func hex(text *Text, id *cloakroom.Pseudonym)
TEXT ·hex(SB), NOSPLIT, $0-16
	MOVQ  text+0(FP), DI
	MOVQ  id+8(FP), SI
	MOVOU lowNibbles<>(SB), X3

	// X0 gets the first 16 nibbles, X1 the others.
	MOVOU     (SI), X2
	MOVOU     X2, X0
	PSRLW     $4, X0
	PAND      X3, X0
	PAND      X3, X2
	MOVOU     X0, X1
	PUNPCKLBW X2, X0
	PUNPCKHBW X2, X1

	MOVOU  digits<>(SB), X2
	MOVOU  X2, X3
	PSHUFB X0, X2
	PSHUFB X1, X3

	MOVQ   X2, 0(DI)
	PEXTRD $2, X2, 9(DI)
	PEXTRD $3, X2, 14(DI)
	MOVOU  X3, 20(DI)
	PEXTRD $0, X3, 19(DI)

	PXOR X0, X0
	PXOR X1, X1
	PXOR X2, X2
	PXOR X3, X3
	RET
