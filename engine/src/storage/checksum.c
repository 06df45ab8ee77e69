/* The checksum of the log, eight bytes at a time ("slicing by 8"). dqlite computes it byte by byte, on the node's loop. */
#include "common.h"

#include "src/raft/byte.h"

/* The checksum of a byte that is followed by so many zeros. */
static uint32_t tables[8][256];

__attribute__((constructor)) static void fill_tables(void)
{
	for (unsigned zeros = 0; zeros < 8; zeros++) {
		for (unsigned byte = 0; byte < 256; byte++) {
			tables[zeros][byte] = byteCrc32((uint8_t[8]){ (uint8_t)byte }, zeros + 1, 0);
		}
	}
}

unsigned quorate_checksum(const void *data, size_t size, unsigned sum)
{
	const uint8_t *next = data;
	for (; size >= 8; size -= 8, next += 8) {
		sum = tables[7][next[0] ^ sum >> 24] ^ tables[6][next[1] ^ (sum >> 16 & 0xff)] ^ tables[5][next[2] ^ (sum >> 8 & 0xff)] ^
		      tables[4][next[3] ^ (sum & 0xff)] ^ tables[3][next[4]] ^ tables[2][next[5]] ^ tables[1][next[6]] ^ tables[0][next[7]];
	}
	return byteCrc32(next, size, sum);
}
