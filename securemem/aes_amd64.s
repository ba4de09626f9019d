//go:build !purego && !stdaes

// AES-256 (FIPS 197) on independent blocks. Branches and addresses depend on lengths only.
// No function uses the stack, and each zeroes the vector registers that it used.

#include "textflag.h"
#include "aes_amd64.h"

// NEXT_KEY turns key, the round key before the last, into the next one and stores it
// (section 5.2). Each word becomes the XOR of the words up to it and of one word made
// from last: pick 0xff takes SubWord(RotWord(w)) ^ rcon, and 0xaa takes SubWord(w).
#define NEXT_KEY(key, last, rcon, pick, at) \
	VAESKEYGENASSIST $rcon, last, X2; \
	VPSHUFD $pick, X2, X2; \
	VPSLLDQ $4, key, X3; VPXOR X3, key, key; \
	VPSLLDQ $8, key, X3; VPXOR X3, key, key; \
	VPXOR   X2, key, key; \
	VMOVDQU key, at(AX)

// func expandKey(enc *roundKeys, key *[32]byte)
TEXT ·expandKey(SB), NOSPLIT, $0-16
	MOVQ    enc+0(FP), AX
	MOVQ    key+8(FP), SI
	VMOVDQU (SI), X0
	VMOVDQU 16(SI), X1
	VMOVDQU X0, (AX)
	VMOVDQU X1, 16(AX)
	NEXT_KEY(X0, X1, 0x01, 0xff, 32);  NEXT_KEY(X1, X0, 0, 0xaa, 48)
	NEXT_KEY(X0, X1, 0x02, 0xff, 64);  NEXT_KEY(X1, X0, 0, 0xaa, 80)
	NEXT_KEY(X0, X1, 0x04, 0xff, 96);  NEXT_KEY(X1, X0, 0, 0xaa, 112)
	NEXT_KEY(X0, X1, 0x08, 0xff, 128); NEXT_KEY(X1, X0, 0, 0xaa, 144)
	NEXT_KEY(X0, X1, 0x10, 0xff, 160); NEXT_KEY(X1, X0, 0, 0xaa, 176)
	NEXT_KEY(X0, X1, 0x20, 0xff, 192); NEXT_KEY(X1, X0, 0, 0xaa, 208)
	NEXT_KEY(X0, X1, 0x40, 0xff, 224)
	WIPE(X0, X1, X2, X3)
	RET

// func invertKeys(dec, enc *roundKeys)
TEXT ·invertKeys(SB), NOSPLIT, $0-16
	MOVQ    dec+0(FP), DI
	MOVQ    enc+8(FP), AX
	VMOVDQU (AX), X0
	VMOVDQU X0, 224(DI)
	MOVQ    $208, CX

inner:
	ADDQ    $16, AX
	VAESIMC (AX), X0
	VMOVDQU X0, (DI)(CX*1)
	SUBQ    $16, CX
	JNZ     inner
	VMOVDQU 16(AX), X0
	VMOVDQU X0, (DI)
	VPXOR   X0, X0, X0
	RET

#define ON_X0_TO_X7(op, at) \
	op at(AX), X0, X0; op at(AX), X1, X1; op at(AX), X2, X2; op at(AX), X3, X3; \
	op at(AX), X4, X4; op at(AX), X5, X5; op at(AX), X6, X6; op at(AX), X7, X7

// BLOCKS takes CX bytes from SI to DI: eight blocks at a time, then the rest one by one.
#define BLOCKS(round, last) \
eight: \
	CMPQ CX, $128; JB one; \
	VMOVDQU (SI), X0;   VMOVDQU 16(SI), X1; VMOVDQU 32(SI), X2; VMOVDQU 48(SI), X3; \
	VMOVDQU 64(SI), X4; VMOVDQU 80(SI), X5; VMOVDQU 96(SI), X6; VMOVDQU 112(SI), X7; \
	ROUNDS(ON_X0_TO_X7, round, last); \
	VMOVDQU X0, (DI);   VMOVDQU X1, 16(DI); VMOVDQU X2, 32(DI); VMOVDQU X3, 48(DI); \
	VMOVDQU X4, 64(DI); VMOVDQU X5, 80(DI); VMOVDQU X6, 96(DI); VMOVDQU X7, 112(DI); \
	ADDQ $128, SI; ADDQ $128, DI; SUBQ $128, CX; \
	JMP eight; \
one: \
	CMPQ CX, $16; JB done; \
	VMOVDQU (SI), X0; \
	ROUNDS(ON_X0, round, last); \
	VMOVDQU X0, (DI); \
	ADDQ $16, SI; ADDQ $16, DI; SUBQ $16, CX; \
	JMP one; \
done: \
	WIPE(X0, X1, X2, X3); WIPE(X4, X5, X6, X7)

// func encryptBlocks(enc *roundKeys, dst, src *byte, n int)
TEXT ·encryptBlocks(SB), NOSPLIT, $0-32
	MOVQ enc+0(FP), AX
	MOVQ dst+8(FP), DI
	MOVQ src+16(FP), SI
	MOVQ n+24(FP), CX
	BLOCKS(VAESENC, VAESENCLAST)
	RET

// func decryptBlocks(dec *roundKeys, dst, src *byte, n int)
TEXT ·decryptBlocks(SB), NOSPLIT, $0-32
	MOVQ dec+0(FP), AX
	MOVQ dst+8(FP), DI
	MOVQ src+16(FP), SI
	MOVQ n+24(FP), CX
	BLOCKS(VAESDEC, VAESDECLAST)
	RET
