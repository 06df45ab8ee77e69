/* The names that a new database may have: those that a connection string can name (src/config/dqlite.rs), and of which `quorate dump`
 * and `quorate backup` can make the name of a file. */
#include "storage/storage.h"

#include <string.h>

/* Of the 255 bytes of a file's name, ".sqlite-journal" takes the rest. */
#define LONGEST_FILE_NAME 240

/* Takes one character of UTF-8 from the text. Returns -1 if there is none. */
static int32_t take_character(const unsigned char **text)
{
	static const int32_t least[] = { 0, 0x80, 0x800, 0x10000 };
	int32_t first = *(*text)++;
	int more = (first >= 0xc0) + (first >= 0xe0) + (first >= 0xf0);
	if (more == 0) {
		return first < 0x80 ? first : -1;
	}
	int32_t code = first & (0x7f >> more);
	for (int i = 0; i < more; i++) {
		if ((**text & 0xc0) != 0x80) {
			return -1;
		}
		code = code << 6 | (*(*text)++ & 0x3f);
	}
	return code < least[more] || code > 0x10ffff || (code >= 0xd800 && code <= 0xdfff) ? -1 : code;
}

static bool is_invisible(int32_t code)
{
	return code < 0x20 || (code >= 0x7f && code <= 0x9f) || (code >= 0x202a && code <= 0x202e) ||
	       (code >= 0x2060 && code <= 0x206f) || IN(code, 0xad, 0x200b, 0x200e, 0x200f, 0xfeff);
}

static bool is_blank(int32_t code)
{
	return (code >= 0x2000 && code <= 0x200a) || IN(code, ' ', 0xa0, 0x1680, 0x2028, 0x2029, 0x202f, 0x205f, 0x3000);
}

/* A backup writes other characters of ASCII as %XX. */
static bool is_plain(int32_t code, bool is_first)
{
	bool is_letter = code >= 0x80 || (code >= 'a' && code <= 'z') || (code >= 'A' && code <= 'Z');
	return is_letter || (code >= '0' && code <= '9') || IN(code, '-', '_') || (code == '.' && !is_first);
}

const char *quorate_fault_of_name(const char *name)
{
	if (strchr(name, '/') != NULL || strcmp(name, ".") == 0 || strcmp(name, "..") == 0) {
		return "the name of a database is a plain file name, without a path: choose another name";
	}
	if (strstr(name, ":memory:") != NULL || strstr(name, "mode=memory") != NULL) {
		return "this name asks for a database in memory, but a node stores each one: choose another name";
	}
	size_t length = strlen(name);
	for (const unsigned char *rest = (const unsigned char *)name; *rest != '\0';) {
		bool is_first = (const char *)rest == name;
		int32_t code = take_character(&rest);
		if (code < 0 || is_invisible(code) || (is_blank(code) && (is_first || *rest == '\0'))) {
			return "the name of a database is UTF-8, with no control character and no space at its ends: choose another name";
		}
		length += is_plain(code, is_first) ? 0 : 2;
	}
	if (length > LONGEST_FILE_NAME) {
		return "the name of a database has at most 240 bytes, where a space or a punctuation mark counts as 3: choose another name";
	}
	return NULL;
}
