/* An extension of SQLite. If the file LIBRARY.hang exists, the next connection removes it, and its thread never returns. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <stdio.h>
#include <unistd.h>

static const char in_this_library;

int sqlite3_extension_init(void *connection, char **message, const void *functions)
{
	(void)connection, (void)message, (void)functions;
	Dl_info own;
	char mark[4096];
	if (dladdr(&in_this_library, &own) == 0) {
		return 1;
	}
	snprintf(mark, sizeof mark, "%s.hang", own.dli_fname);
	if (unlink(mark) == 0) {
		for (;;) {
			pause();
		}
	}
	return 0;
}
