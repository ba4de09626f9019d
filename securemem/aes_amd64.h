// ROUNDS runs the 14 rounds of AES-256 under the round keys at AX. EACH(op, at) applies one
// instruction to each block, so the processor works on the blocks at the same time.
// Round keys are memory operands: no register receives one.
#define ROUNDS(EACH, round, last) \
	EACH(VPXOR, 0); \
	EACH(round, 16); EACH(round, 32); EACH(round, 48); EACH(round, 64); \
	EACH(round, 80); EACH(round, 96); EACH(round, 112); EACH(round, 128); \
	EACH(round, 144); EACH(round, 160); EACH(round, 176); EACH(round, 192); \
	EACH(round, 208); \
	EACH(last, 224)

#define ON_X0(op, at) op at(AX), X0, X0

// WIPE zeroes four registers.
#define WIPE(a, b, c, d) VPXOR a, a, a; VPXOR b, b, b; VPXOR c, c, c; VPXOR d, d, d
