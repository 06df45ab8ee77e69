#ifndef QUORATE_BLOBS_H
#define QUORATE_BLOBS_H

#include <sqlite3.h>

void quorate_blobs_begin(sqlite3 *db);

#endif
