/* The checksum of the log, 64 bytes at a time with carry-less multiplication, or else eight ("slicing by 8"). dqlite computes it byte by
 * byte, on the node's loop. */
#include "common.h"

#include "src/raft/byte.h"

/* The checksum of a byte that is followed by so many zeros. */
static uint32_t tables[8][256];

AT_LOAD static void fill_tables(void)
{
	for (unsigned zeros = 0; zeros < 8; zeros++) {
		for (unsigned byte = 0; byte < 256; byte++) {
			tables[zeros][byte] = byteCrc32((uint8_t[8]){ (uint8_t)byte }, zeros + 1, 0);
		}
	}
}

static unsigned by_tables(const uint8_t *next, size_t size, unsigned sum)
{
	for (; size >= 8; size -= 8, next += 8) {
		sum = tables[7][next[0] ^ sum >> 24] ^ tables[6][next[1] ^ (sum >> 16 & 0xff)] ^ tables[5][next[2] ^ (sum >> 8 & 0xff)] ^
		      tables[4][next[3] ^ (sum & 0xff)] ^ tables[3][next[4]] ^ tables[2][next[5]] ^ tables[1][next[6]] ^ tables[0][next[7]];
	}
	return byteCrc32(next, size, sum);
}

#ifdef __x86_64__
#include <cpuid.h>
#include <tmmintrin.h>
#include <wmmintrin.h>

#define LANES 4
#define BLOCK (LANES * sizeof(__m128i))
/* These powers of x, modulo the polynomial. */
#define X_512 0xe6228b11
#define X_576 0x8833794c

static bool can_fold;

AT_LOAD static void ask_processor(void)
{
	unsigned features, other;
	can_fold = __get_cpuid(1, &other, &other, &features, &other) && (features & bit_PCLMUL) != 0 && (features & bit_SSSE3) != 0;
}

/* Folds one or more blocks into one with the same checksum: see src/embedded/node/storage/checksum.rs. */
__attribute__((target("pclmul,ssse3"))) static unsigned by_folding(const uint8_t *next, size_t blocks, unsigned sum)
{
	const __m128i reversal = _mm_set_epi8(0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15), powers = _mm_set_epi64x(X_576, X_512);
	__m128i lanes[LANES] = { 0 }, carried[LANES] = { _mm_set_epi32((int)sum, 0, 0, 0) };
	for (; blocks > 0; blocks--) {
#pragma GCC unroll 4
		for (unsigned i = 0; i < LANES; i++, next += sizeof *lanes) {
			lanes[i] = carried[i] ^ _mm_shuffle_epi8(_mm_loadu_si128((const void *)next), reversal);
			carried[i] = _mm_clmulepi64_si128(lanes[i], powers, 0x00) ^ _mm_clmulepi64_si128(lanes[i], powers, 0x11);
		}
	}
	for (unsigned i = 0; i < LANES; i++) {
		lanes[i] = _mm_shuffle_epi8(lanes[i], reversal);
	}
	return by_tables((const uint8_t *)lanes, BLOCK, 0);
}
#endif

unsigned quorate_checksum(const void *data, size_t size, unsigned sum)
{
	const uint8_t *bytes = data;
#ifdef __x86_64__
	if (can_fold && size >= 2 * BLOCK) {
		return by_tables(bytes + size - size % BLOCK, size % BLOCK, by_folding(bytes, size / BLOCK, sum));
	}
#endif
	return by_tables(bytes, size, sum);
}
