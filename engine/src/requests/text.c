/* Looks at SQL and at lists of names, without SQLite's parser. */
#include "requests/requests.h"

#include <string.h>

const char *quorate_skip_blanks(const char *sql)
{
	while (sql != NULL && *(sql += strspn(sql, " \t\n\f\r;")) != '\0') {
		if (strncmp(sql, "--", 2) == 0) {
			sql = strchr(sql, '\n');
		} else if (strncmp(sql, "/*", 2) == 0) {
			sql = strstr(sql + 2, "*/");
			sql = sql == NULL ? NULL : sql + 2;
		} else if (strncmp(sql, "\xef\xbb\xbf", 3) == 0) {
			/* SQLite takes a byte order mark for a blank. */
			sql += 3;
		} else {
			return sql;
		}
	}
	return "";
}

bool quorate_begins_with(const char *sql, const char *verbs)
{
	sql = quorate_skip_blanks(sql);
	for (size_t length; (length = strcspn(verbs, " ")) > 0; verbs += length + (verbs[length] == ' ')) {
		if (sqlite3_strnicmp(sql, verbs, (int)length) == 0) {
			return true;
		}
	}
	return false;
}

bool quorate_lists(const char *names, const char *name)
{
	for (size_t length; (length = strcspn(names, " ")) > 0; names += length + (names[length] == ' ')) {
		if (sqlite3_strnicmp(names, name, (int)length) == 0 && name[length] == '\0') {
			return true;
		}
	}
	return false;
}
