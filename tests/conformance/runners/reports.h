/* The statement hook and the log of the runner in C, which includes this after its helpers. */

/* A row of `reports` or of `logged`, with its statement or message. */
typedef struct kept_row {
    const char *verb;
    char *text, *row;
    struct kept_row *next;
} kept_row;

static kept_row *kept;
static pthread_mutex_t kept_lock = PTHREAD_MUTEX_INITIALIZER;

static void keep(const char *verb, const char *text, size_t length, char *row)
{
    kept_row *one = malloc(sizeof *one), **end = &kept;
    require(one);
    *one = (kept_row){verb, strndup(text, length), row, NULL};
    pthread_mutex_lock(&kept_lock);
    while (*end) end = &(*end)->next;
    *end = one;
    pthread_mutex_unlock(&kept_lock);
}

static void keep_report(void *unused, const quorate_report *report)
{
    (void)unused;
    char *text;
    size_t length;
    FILE *row = open_memstream(&text, &length);
    quorate_bytes name = quorate_report_span(report)->name;
    print_hex(row, "text:", name.pointer, name.length);
    fprintf(row, " int64:%" PRIu64 " int64:%zu int64:%" PRIu64 " int64:%" PRId64 " int64:%" PRIu32 " int64:%d bool:%d",
            report->sets, report->params_len, report->rows_returned, report->rows_changed, report->retries,
            report->error ? (int)quorate_error_outcome(report->error) : -1 - report->is_settled, report->node.length > 0);
    fclose(row);
    keep("reports", report->sql.pointer, report->sql.length, text);
}

static void keep_message(void *unused, int32_t level, const char *message, size_t length)
{
    (void)unused;
    char *row;
    require(asprintf(&row, "int64:%d", level) > 0);
    keep("logged", message, length, row);
}

static void set_hook(const quorate_config *config)
{
    require(quorate_config_set_statement_hook(config, NULL, keep_report, NULL, NULL, NULL) == OK);
    require(quorate_config_set_log(config, keep_message, NULL, NULL, NULL) == OK);
}

static void take(call *c)
{
    fputs("rows", c->reply);
    pthread_mutex_lock(&kept_lock);
    for (kept_row **place = &kept, *one; (one = *place);) {
        if (!IS(one->verb, c->verb) || !memmem(one->text, strlen(one->text), c->text, c->text_len)) {
            place = &one->next;
            continue;
        }
        fprintf(c->reply, " %s ;", one->row);
        *place = one->next;
        free(one->text);
        free(one->row);
        free(one);
    }
    pthread_mutex_unlock(&kept_lock);
}
