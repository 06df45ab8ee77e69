#ifndef QUORATE_BLOBS_H
#define QUORATE_BLOBS_H

#include <sqlite3.h>

/* It reads no table, and so needs no newer snapshot than that of the blob. */
#define READ_OPEN_BLOB "SELECT quorate_blob_read(?, ?, ?)"

void quorate_blobs_begin(sqlite3 *db);

#endif
