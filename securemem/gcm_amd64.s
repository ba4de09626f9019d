//go:build !purego && !stdaes

// AES-256-GCM (NIST SP 800-38D) for one to four whole blocks of text and 16 to 64 bytes of
// additional data. Branches and addresses depend only on lengths and on whether the tag is
// right. No function uses the stack, and each zeroes the vector registers that it used.
//
// GHASH is computed as POLYVAL of the reversed blocks (RFC 8452, appendix A). The k-th
// block from the end is multiplied by the k-th power of the hash key. So no product waits
// for another, and their sum is reduced once.
//
//	AX      *gcmKeys             X0      the mask of the tag, then the tag
//	BX      the nonce            X1-X4   the key stream
//	SI, DI  input, output        X5      the block to hash, or the hash
//	CX      bytes of text        X6, X7  scratch
//	R8, R9  additional data      X8-X10  the sum of products: low, middle, high
//	R10     the next power       X11     the shuffle that reverses a block

#include "go_asm.h"
#include "textflag.h"
#include "aes_amd64.h"

// x^127 + x^126 + x^121 + 1: the modulus of POLYVAL without x^128.
DATA modulus<>+0(SB)/8, $1
DATA modulus<>+8(SB)/8, $0xc200000000000000
GLOBL modulus<>(SB), RODATA|NOPTR, $16

// The shuffle at offset r takes the last r bytes of a block, pads them with zeros, and
// reverses the result.
DATA reverse<>+0(SB)/8, $0x8080808080808080
DATA reverse<>+8(SB)/8, $0x8080808080808080
DATA reverse<>+16(SB)/8, $0x08090a0b0c0d0e0f
DATA reverse<>+24(SB)/8, $0x0001020304050607
GLOBL reverse<>(SB), RODATA|NOPTR, $32

// A counter block with a nonce of zeros and the count 1.
DATA one<>+0(SB)/8, $0
DATA one<>+8(SB)/8, $0x0100000000000000
GLOBL one<>(SB), RODATA|NOPTR, $16

#define WIPE_ALL WIPE(X0, X1, X2, X3); WIPE(X4, X5, X6, X7); WIPE(X8, X9, X10, X11)

#define BEGIN_SUM \
	LEAQ gcmKeys_powers(AX), R10; \
	WIPE(X7, X8, X9, X10)

// MULTIPLY adds X5 times the next power to the sum.
#define MULTIPLY \
	VPCLMULQDQ $0x00, (R10), X5, X6; VPXOR X6, X8, X8; \
	VPCLMULQDQ $0x01, (R10), X5, X6; VPXOR X6, X9, X9; \
	VPCLMULQDQ $0x10, (R10), X5, X6; VPXOR X6, X9, X9; \
	VPCLMULQDQ $0x11, (R10), X5, X6; VPXOR X6, X10, X10; \
	ADDQ $16, R10

// FOLD adds low / x^64 to high: one step of a Montgomery reduction.
#define FOLD(low, high) \
	VPCLMULQDQ $0x10, modulus<>(SB), low, X6; \
	VPSHUFD $0x4e, low, X7; \
	VPXOR X7, high, high; \
	VPXOR X6, high, high

// REDUCE sets X5 to the sum / x^128.
#define REDUCE FOLD(X8, X9); FOLD(X9, X10); VMOVDQA X10, X5

// HASH_BLOCKS multiplies the DX bytes at from, the last block first.
#define HASH_BLOCKS(from, loop) \
loop: \
	VMOVDQU -16(from)(DX*1), X5; \
	VPSHUFB X11, X5, X5; \
	MULTIPLY; \
	SUBQ $16, DX; JNZ loop

// TAG adds the hash to X0. Backwards, it covers both lengths in bits, the ciphertext, the
// last 1 to 16 bytes of the additional data, and the whole blocks before those.
#define TAG(ciphertext) \
	VMOVDQU reverse<>+16(SB), X11; \
	BEGIN_SUM; \
	VMOVQ CX, X5; VPINSRQ $1, R9, X5, X5; VPSLLQ $3, X5, X5; \
	MULTIPLY; \
	MOVQ CX, DX; \
	HASH_BLOCKS(ciphertext, textBlocks); \
	LEAQ -1(R9), DX; ANDQ $-16, DX; \
	LEAQ reverse<>(SB), R11; SUBQ DX, R11; \
	VMOVDQU -16(R8)(R9*1), X5; \
	VPSHUFB (R11)(R9*1), X5, X5; \
	MULTIPLY; \
	TESTQ DX, DX; JZ hashed; \
	HASH_BLOCKS(R8, dataBlocks); \
hashed: \
	REDUCE; \
	VPSHUFB X11, X5, X5; \
	VPXOR X5, X0, X0

#define ON_X0_TO_X2(op, at) op at(AX), X0, X0; op at(AX), X1, X1; op at(AX), X2, X2
#define ON_X3_AND_X4(op, at) op at(AX), X3, X3; op at(AX), X4, X4

// KEY_STREAM encrypts the counter blocks 1 to 3, and 4 and 5 if the text needs them.
#define KEY_STREAM \
	VMOVQ (BX), X0; VPINSRD $2, 8(BX), X0, X0; \
	VMOVDQU one<>(SB), X6; \
	VPADDB X6, X0, X0; VPADDB X6, X0, X1; VPADDB X6, X1, X2; VPADDB X6, X2, X3; VPADDB X6, X3, X4; \
	ROUNDS(ON_X0_TO_X2, VAESENC, VAESENCLAST); \
	CMPQ CX, $32; JBE streamed; \
	ROUNDS(ON_X3_AND_X4, VAESENC, VAESENCLAST); \
streamed:

// XOR_TEXT writes the input plus the key stream to the output.
#define XOR_TEXT \
	VPXOR (SI), X1, X1;   VMOVDQU X1, (DI);   CMPQ CX, $16; JE written; \
	VPXOR 16(SI), X2, X2; VMOVDQU X2, 16(DI); CMPQ CX, $32; JE written; \
	VPXOR 32(SI), X3, X3; VMOVDQU X3, 32(DI); CMPQ CX, $48; JE written; \
	VPXOR 48(SI), X4, X4; VMOVDQU X4, 48(DI); \
written:

// func hashPowers(k *gcmKeys)
TEXT ·hashPowers(SB), NOSPLIT, $0-8
	MOVQ    k+0(FP), AX
	VPXOR   X0, X0, X0
	ROUNDS(ON_X0, VAESENC, VAESENCLAST)
	VPSHUFB reverse<>+16(SB), X0, X0

	// Multiply by x: shift left, and add the modulus if the top bit was set.
	VPSHUFD $0xff, X0, X1
	VPSRAD  $31, X1, X1
	VPAND   modulus<>(SB), X1, X1
	VPSRLQ  $63, X0, X2
	VPSLLDQ $8, X2, X2
	VPSLLQ  $1, X0, X5
	VPXOR   X2, X5, X5
	VPXOR   X1, X5, X5
	MOVQ    $gcmKeys_powers, CX

power:
	VMOVDQU X5, (AX)(CX*1)
	BEGIN_SUM
	MULTIPLY
	REDUCE
	ADDQ    $16, CX
	CMPQ    CX, $gcmKeys__size
	JB      power
	WIPE_ALL
	RET

// func sealShort(k *gcmKeys, dst, nonce, src *byte, n int, ad *byte, adLen int)
TEXT ·sealShort(SB), NOSPLIT, $0-56
	MOVQ    k+0(FP), AX
	MOVQ    dst+8(FP), DI
	MOVQ    nonce+16(FP), BX
	MOVQ    src+24(FP), SI
	MOVQ    n+32(FP), CX
	MOVQ    ad+40(FP), R8
	MOVQ    adLen+48(FP), R9
	KEY_STREAM
	XOR_TEXT
	TAG(DI)
	VMOVDQU X0, (DI)(CX*1)
	WIPE_ALL
	RET

// func openShort(k *gcmKeys, dst, nonce, src *byte, n int, ad *byte, adLen int) (ok bool)
TEXT ·openShort(SB), NOSPLIT, $0-57
	MOVQ   k+0(FP), AX
	MOVQ   dst+8(FP), DI
	MOVQ   nonce+16(FP), BX
	MOVQ   src+24(FP), SI
	MOVQ   n+32(FP), CX
	MOVQ   ad+40(FP), R8
	MOVQ   adLen+48(FP), R9
	KEY_STREAM
	TAG(SI)
	VPXOR  (SI)(CX*1), X0, X0
	VPTEST X0, X0 // compares all 128 bits in one step
	SETEQ  ok+56(FP)
	JNE    refused
	XOR_TEXT

refused:
	WIPE_ALL
	RET
