/* Encodes rows for a native connection: each value as SQLite has it, and each column with its declared type. See PROTOCOL.md. */
#include "limits/limits.h"
#include "readers/readers.h"
#include "requests/requests.h"

#include <string.h>

#include "src/protocol.h"

/* SQLITE_MAX_COLUMN, which its header does not tell. */
#define MOST_COLUMNS 2000

WRAPPED(sqlite3_column_decltype);

/* What the declared type of a column makes of a value that fits it. */
enum meaning { AS_STORED, BOOLEAN, TIME };

static enum meaning meaning_of(const char *declared)
{
	if (sqlite3_stricmp(declared, "BOOLEAN") == 0) {
		return BOOLEAN;
	}
	bool is_time = sqlite3_stricmp(declared, "DATETIME") == 0 || sqlite3_stricmp(declared, "DATE") == 0 ||
		       sqlite3_stricmp(declared, "TIMESTAMP") == 0;
	return is_time ? TIME : AS_STORED;
}

bool quorate_row_fits(struct client *client, const struct buffer *buffer, size_t size)
{
	/* A local reader shows no error, and asks the node. */
	if (buffer->offset + size > (client->replica != NULL ? LARGEST_BLOCK : LARGEST_MESSAGE)) {
		client->request.has_lost_row = true;
		quorate_fail(client, FAILURE, OVER_LIMIT,
			     "a row of a result may have 1 GiB; select fewer columns, or parts of their values");
	} else if (buffer->offset + size > CROWD_STEP && client->replica == NULL &&
		   !quorate_has_room_for_row(client, buffer, (int64_t)size)) {
		client->request.has_lost_row = true;
		quorate_fail(client, FAILURE, OVER_LIMIT,
			     buffer->offset + size > LARGE_WORK ? "out of memory: " LACKS_MEMORY : "out of memory: " CROWDED);
	}
	return !client->request.has_lost_row;
}

/* Appends `size` bytes, and zeros up to the end of the word in which `least` bytes end. */
static void put(struct client *client, struct buffer *buffer, const void *bytes, size_t size, size_t least)
{
	size_t padded = (least + 7) / 8 * 8;
	char *place = quorate_row_fits(client, buffer, padded) ? buffer__advance(buffer, padded) : NULL;
	if (place == NULL) {
		client->request.has_lost_row = true;
		return;
	}
	memcpy(place, bytes, size);
	memset(place + size, 0, padded - size);
}

static void put_word(struct client *client, struct buffer *buffer, uint64_t word)
{
	char *place = buffer__advance(buffer, sizeof word);
	if (place == NULL) {
		client->request.has_lost_row = true;
		return;
	}
	uint64__encode(&word, &place);
}

static void put_text(struct client *client, struct buffer *buffer, const char *text)
{
	size_t size = text == NULL ? 0 : strlen(text);
	put(client, buffer, text == NULL ? "" : text, size, size + 1);
}

/* Returns the type with which the value was sent. */
static int put_bytes(struct client *client, struct buffer *buffer, sqlite3_value *value, int type, enum meaning meaning)
{
	const void *bytes = type == SQLITE_TEXT ? sqlite3_value_text(value) : sqlite3_value_blob(value);
	size_t size = bytes == NULL ? 0 : (size_t)sqlite3_value_bytes(value);
	if (bytes == NULL) {
		/* Only an empty blob has no bytes, unless SQLite lacks the memory to expand or convert a value. */
		client->request.has_lost_row |= sqlite3_value_type(value) != SQLITE_BLOB || sqlite3_value_bytes(value) > 0;
		bytes = "";
	}
	if (type == SQLITE_TEXT && memchr(bytes, 0, size) == NULL) {
		put(client, buffer, bytes, size, size + 1);
		/* A client takes an empty time for NULL. */
		return meaning == TIME && size > 0 ? DQLITE_ISO8601 : SQLITE_TEXT;
	}
	put_word(client, buffer, size);
	put(client, buffer, bytes, size, size);
	return type == SQLITE_TEXT ? TYPE_SIZED_TEXT : SQLITE_BLOB;
}

static int put_value(struct client *client, struct buffer *buffer, sqlite3_value *value, enum meaning meaning)
{
	int type = sqlite3_value_type(value);
	if (type == SQLITE_TEXT || type == SQLITE_BLOB) {
		return put_bytes(client, buffer, value, type, meaning);
	}
	uint64_t word = 0;
	if (type == SQLITE_FLOAT) {
		double real = sqlite3_value_double(value);
		memcpy(&word, &real, sizeof word);
	} else if (type == SQLITE_INTEGER) {
		word = (uint64_t)sqlite3_value_int64(value);
		type = meaning == TIME ? DQLITE_UNIXTIME : meaning == BOOLEAN && word <= 1 ? DQLITE_BOOLEAN : type;
	}
	put_word(client, buffer, word);
	return type;
}

/* A row has four bits for the type of each value, padded to a word, and then the values. */
static void put_row(struct client *client, sqlite3_stmt *statement, struct buffer *buffer, const uint8_t *meanings, int columns)
{
	size_t types = buffer->offset;
	put(client, buffer, "", 0, ((size_t)columns + 1) / 2);
	for (int i = 0; i < columns && !client->request.has_lost_row; i++) {
		int type = put_value(client, buffer, sqlite3_column_value(statement, i), meanings[i]);
		((uint8_t *)buffer->data)[types + (size_t)i / 2] |= (uint8_t)(type << (i % 2 * 4));
	}
}

static int encode(struct client *client, sqlite3_stmt *statement, struct buffer *buffer)
{
	/* The first step may prepare the statement again, with other columns. */
	int code = sqlite3_step(statement), columns = sqlite3_column_count(statement);
	if (code != SQLITE_ROW && code != SQLITE_DONE) {
		return code;
	}
	uint8_t meanings[MOST_COLUMNS];
	client->request.has_lost_row = columns > MOST_COLUMNS;
	columns = client->request.has_lost_row ? 0 : columns;
	put_word(client, buffer, (uint64_t)columns | HAS_DECLARED_TYPES);
	for (int i = 0; i < columns; i++) {
		put_text(client, buffer, sqlite3_column_name(statement, i));
	}
	for (int i = 0; i < columns; i++) {
		const char *declared = __real_sqlite3_column_decltype(statement, i);
		put_text(client, buffer, declared);
		meanings[i] = (uint8_t)(declared == NULL ? AS_STORED : meaning_of(declared));
	}
	/* Long names get as many bytes of rows. */
	size_t full = buffer->offset < buffer->page_size ? buffer->page_size : 2 * buffer->offset;
	/* Only under this mutex may the values of a row be read without a copy. */
	sqlite3_mutex_enter(sqlite3_db_mutex(client->db));
	for (; code == SQLITE_ROW && !client->parking.has_paused; code = sqlite3_step(statement)) {
		put_row(client, statement, buffer, meanings, columns);
		client->parking.rows++;
		if (client->request.has_lost_row || buffer->offset >= full) {
			break;
		}
	}
	sqlite3_mutex_leave(sqlite3_db_mutex(client->db));
	return code;
}

int quorate_encode_native_rows(struct client *client, sqlite3_stmt *statement, struct buffer *buffer)
{
	struct parking *parking = &client->parking;
	parking->encoded = statement;
	parking->has_paused = false;
	parking->rows = 0;
	int code = encode(client, statement, buffer);
	parking->encoded = NULL;
	return code;
}
