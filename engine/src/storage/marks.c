/* Marks each batch of an open segment, so that a start can tell a torn write from damage. The reader, and the argument, are in
 * src/embedded/node/storage/torn.rs.
 *
 * The mark has the three bytes behind the type of the first entry, which dqlite neither sets nor reads. */
#include "common.h"

#include <string.h>

#include "src/raft/byte.h"

enum {
	/* The least that a disk writes as a whole, in bytes. */
	SECTOR = 512,
	/* The layout of a batch: two checksums, the number of entries, and a head for each. */
	DATA_CHECKSUM = 4,
	COUNT = 8,
	HEADS = 16,
	HEAD_SIZE = 16,
	MARK = HEADS + 9,
	MARK_SIZE = 3,
	/* The checksum of zeros is zero, and zeros must not pass for a mark. */
	SALT = 0xa5,
};

void quorate_mark_batch(void *blocks, size_t start, size_t end, unsigned entries, bool continues_write)
{
	static const uint8_t zeros[SECTOR];
	uint8_t *bytes = blocks;
	uint8_t *batch = bytes + start;
	/* An entry has less than 2 GiB, so that the count fits. */
	uint32_t mark = continues_write;
	for (size_t from = start; from < end;) {
		size_t next = from - from % SECTOR + SECTOR;
		size_t to = next < end ? next : end;
		mark += memcmp(bytes + from, zeros, to - from) == 0 ? 2 : 0;
		from = to;
	}
	for (unsigned byte = 0; byte < MARK_SIZE; byte++) {
		batch[MARK + byte] = (uint8_t)(mark >> 8 * byte) ^ batch[DATA_CHECKSUM + byte] ^ SALT;
	}
	void *checksum = batch;
	bytePut32(&checksum, byteCrc32(batch + COUNT, HEADS - COUNT + (size_t)entries * HEAD_SIZE, 0));
}
