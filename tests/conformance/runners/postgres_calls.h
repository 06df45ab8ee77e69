/* The calls of runner.c that only PostgreSQL has: COPY, LISTEN and notices. */

/* The notices since they were last asked for, as rows. */
static FILE *notices;
static char *notices_text;
static size_t notices_len;

static void print_text(FILE *reply, const char *text)
{
    print_hex(reply, " text:", text, text ? strlen(text) : 0);
}

static void keep_notice(void *unused, int32_t level, const quorate_error *notice)
{
    const char *severity = quorate_error_field(notice, QUORATE_FIELD_SEVERITY, NULL);
    (void)unused;
    require(IS(severity, "WARNING") == (level == QUORATE_LOG_LEVEL_WARN));
    if (!notices) notices = open_memstream(&notices_text, &notices_len);
    print_text(notices, severity);
    print_text(notices, quorate_error_sqlstate(notice, NULL));
    print_text(notices, quorate_error_message(notice, NULL));
    print_text(notices, quorate_error_detail(notice, NULL));
    fputs(" ;", notices);
}

static void print_notices(call *c)
{
    if (notices) fclose(notices);
    fprintf(c->reply, "rows%s", notices ? notices_text : "");
    free(notices_text);
    notices = NULL, notices_text = NULL;
}

static void copy_in(const quorate_connection *on, call *c, quorate_error **error)
{
    uint64_t rows;
    bool has_rows = IS(c->verb, "copyrows");
    if (has_rows) quorate_connection_copy_rows(on, c->text, c->text_len, c->timeout, c->cancel, NULL, error);
    else quorate_connection_copy(on, c->text, c->text_len, QUORATE_COPY_DIRECTION_IN, c->timeout, c->cancel, NULL, NULL, NULL, error);
    for (; !*error && c->count; read_values(c)) {
        quorate_bytes data = c->values[0].data.bytes;
        if (has_rows) quorate_connection_copy_write_rows(on, c->values, c->count, 1, c->timeout, c->cancel, error);
        else quorate_connection_copy_write(on, data.pointer, data.length, c->timeout, c->cancel, error);
    }
    if (*error) return;
    if (IS(c->verb, "copyabort")) quorate_connection_copy_abort(on, error);
    else if (quorate_connection_copy_finish(on, c->timeout, c->cancel, &rows, error) == OK) fprintf(c->reply, "changed %" PRIu64, rows);
}

static void copy_out(const quorate_connection *on, call *c, quorate_error **error)
{
    const uint8_t *data;
    size_t length;
    uint64_t rows;
    quorate_connection_copy(on, c->text, c->text_len, QUORATE_COPY_DIRECTION_OUT, c->timeout, c->cancel, NULL, NULL, NULL, error);
    fputs("rows text:", c->reply);
    while (!*error && quorate_connection_copy_read(on, c->timeout, c->cancel, &data, &length, error) == OK && length) {
        print_hex(c->reply, "", data, length);
    }
    if (!*error && quorate_connection_copy_finish(on, c->timeout, c->cancel, &rows, error) == OK) {
        fprintf(c->reply, " int64:%" PRIu64 " ;", rows);
    }
}

static void copy(scope on, call *c, quorate_error **error)
{
    quorate_connection *own = NULL;
    if (!on.connection && quorate_pool_acquire(pool, c->timeout, NULL, &own, error) != OK) return;
    (IS(c->verb, "copyout") ? copy_out : copy_in)(own ? own : on.connection, c, error);
    quorate_connection_free(own);
}

static void notification(const quorate_connection *on, call *c, quorate_error **error)
{
    quorate_notification *next;
    char *timeout = strndup(c->text, c->text_len);
    fputs("rows", c->reply);
    if (quorate_connection_wait_for_notification(on, atoll(timeout), c->cancel, &next, error) == OK && next) {
        require(quorate_notification_process_id(next) > 0);
        print_text(c->reply, quorate_notification_channel(next, NULL));
        print_text(c->reply, quorate_notification_payload(next, NULL));
        fputs(" ;", c->reply);
    }
    quorate_notification_free(next);
    free(timeout);
}

/* Returns false for another call. */
static bool run_on_postgres(scope on, call *c, quorate_error **error)
{
    if (strncmp(c->verb, "copy", 4) == 0) copy(on, c, error);
    else if (IS(c->verb, "listen")) quorate_connection_listen(on.connection, c->text, c->text_len, c->timeout, c->cancel, error);
    else if (IS(c->verb, "notification")) notification(on.connection, c, error);
    else if (IS(c->verb, "notices")) print_notices(c);
    else return false;
    return true;
}
