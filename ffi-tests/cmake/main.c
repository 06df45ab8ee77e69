// Opens a pool, which takes most of the library and a thread, but no server.
#include <quorate.h>

int main(void)
{
    quorate_pool *pool = NULL;
    quorate_status status = quorate_pool_open(QUORATE_TEXT("dqlite://127.0.0.1:1/main"), &pool, NULL);
    quorate_pool_free(pool);
    return status != QUORATE_STATUS_OK;
}
