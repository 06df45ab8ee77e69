/* Lets every thread but the first begin 0.7 s late, as on a very busy machine. To be loaded before the C library. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <unistd.h>

struct start {
    void *(*function)(void *);
    void *argument;
};

static void *begin_late(void *given)
{
    struct start start = *(struct start *)given;
    free(given);
    usleep(700000);
    return start.function(start.argument);
}

int pthread_create(pthread_t *thread, const pthread_attr_t *attributes, void *(*function)(void *), void *argument)
{
    static atomic_int threads;
    __typeof__(pthread_create) *real = dlsym(RTLD_NEXT, "pthread_create");
    if (threads++ == 0)
        return real(thread, attributes, function, argument);
    struct start *start = malloc(sizeof *start);
    *start = (struct start){function, argument};
    return real(thread, attributes, begin_late, start);
}
