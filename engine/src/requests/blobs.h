#ifndef QUORATE_BLOBS_H
#define QUORATE_BLOBS_H

#include <sqlite3.h>

/* It reads no table, and so needs no newer snapshot than that of the blob. */
#define READ_OPEN_BLOB "SELECT quorate_blob_read(?, ?, ?)"

void quorate_blobs_begin(sqlite3 *db);

/* blob_rows.c */
void quorate_blob_rows_begin(sqlite3 *db);
/* The index of a savepoint counts from 0, and is -1 for one that has begun the transaction. */
void quorate_blob_rows_savepoint(sqlite3 *db, int operation, int index);
void quorate_blob_rows_roll_back(sqlite3 *db);
void quorate_blob_rows_commit(sqlite3 *db);

#endif
