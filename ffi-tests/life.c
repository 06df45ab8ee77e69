/* A database in a directory through the life of a process: each event, before and after the first open, with the node inside the
 * process and in its own. Each cell writes a row afterwards, or fails with an error that has the expected words.
 *
 *     life [EVENT] */
#include "test.h"

#include <errno.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <pthread.h>
#include <signal.h>
#include <stddef.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

/* The descriptor to which the last process of a cell writes a byte if all went well. */
#define VERDICT 3
#define PATIENCE_MS 60000

static char place[300];
static quorate_pool *pool;

static quorate_status write_row(int64_t timeout_ms)
{
    const char *sql = "CREATE TABLE IF NOT EXISTS t (a); INSERT INTO t VALUES (1)";
    quorate_status status = pool ? QUORATE_STATUS_OK : quorate_pool_open(TEXT(place), &pool, &error);
    return status ? status : quorate_pool_exec(pool, TEXT(sql), NULL, 0, timeout_ms, NULL, NULL, &error);
}

static void close_pool(void)
{
    if (pool) OK(quorate_pool_close(pool, PATIENCE_MS, &error));
    quorate_pool_free(pool);
    pool = NULL;
}

/* Returns in the child. */
static void go_on_in(pid_t child)
{
    CHECK(child >= 0);
    if (child > 0) {
        waitpid(child, NULL, 0);
        close_pool();
        _exit(0);
    }
    if (pool) EXPECT(FORKED, write_row(PATIENCE_MS));
    quorate_pool_free(pool);
    pool = NULL;
}

static void forks(void) { go_on_in(fork()); }

static void closes_descriptors(void)
{
    forks();
    for (int descriptor = VERDICT + 1; descriptor < 1024; descriptor++) close(descriptor);
}

/* The parent ends while the child has a pool of its own. */
static void daemonizes(void)
{
    int opened[2];
    char byte;
    pid_t parent = getpid();
    CHECK(pipe(opened) == 0);
    if (fork() != 0) _exit(close(opened[1]) || read(opened[0], &byte, 1) != 1);
    go_on_in(0);
    OK(write_row(PATIENCE_MS));
    CHECK(write(opened[1], "", 1) == 1);
    while (getppid() == parent) usleep(1000);
    /* Its connection may have ended with the parent. */
    OK(quorate_pool_reset(pool, &error));
}

/* The parent ends while a connection of the child waits to be accepted. */
static void outlives_parent(void)
{
    pid_t parent = getpid();
    if (fork() != 0) {
        raise(SIGSTOP);
        _exit(1);
    }
    go_on_in(0);
    if (fork() == 0) {
        usleep(400000);
        _exit(kill(parent, SIGKILL) != 0);
    }
    usleep(100000);
}

static void executes(void)
{
    execl("/proc/self/exe", "life", "--write", place, (char *)NULL);
    CHECK(false);
}

static void changes_directory(void) { CHECK(mkdir("other", 0700) == 0 && chdir("other") == 0); }

static void *write_and_close(void *is_cancelled)
{
    if (is_cancelled) pthread_cancel(pthread_self());
    OK(write_row(PATIENCE_MS));
    close_pool();
    /* Any other thread ends with its cancellation pending. */
    if (is_cancelled == place) pthread_testcancel();
    return NULL;
}

static void *on_thread(size_t stack, void *is_cancelled)
{
    pthread_attr_t attributes;
    pthread_t thread;
    void *result;
    size_t least = (size_t)sysconf(_SC_THREAD_STACK_MIN);
    CHECK(pthread_attr_init(&attributes) == 0 && pthread_attr_setstacksize(&attributes, stack < least ? least : stack) == 0);
    CHECK(pthread_create(&thread, &attributes, write_and_close, is_cancelled) == 0 && pthread_join(thread, &result) == 0);
    return result;
}

static void cancels_thread(void)
{
    CHECK(on_thread(1 << 20, place) == PTHREAD_CANCELED && pool == NULL);
    on_thread(1 << 20, &pool);
}

/* For the optimised library. Without optimisation, frames are several times as large. */
#ifndef STACK_KIB
#define STACK_KIB 64
#endif
static void has_small_stack(void) { on_thread(STACK_KIB << 10, NULL); }

/* A restriction is for the next start of the node. */
static void limits_descriptors(void)
{
    close_pool();
    CHECK(setrlimit(RLIMIT_NOFILE, &(struct rlimit){16, 16}) == 0);
}

static void deny(unsigned call)
{
    struct sock_filter steps[] = {
        BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr)),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, call, 0, 1),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ERRNO | EPERM),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
    };
    close_pool();
    CHECK(prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) == 0);
    CHECK(prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &(struct sock_fprog){4, steps}) == 0);
}

static void denies_memfd(void) { deny(SYS_memfd_create); }

static void denies_aio(void) { deny(SYS_io_setup); }

/* The child outlives the node. */
static void keeps_a_child(void)
{
    int ends[2];
    char byte;
    CHECK(pipe(ends) == 0);
    if (fork() == 0) {
        close(VERDICT);
        close(ends[1]);
        _exit(read(ends[0], &byte, 1) != 0);
    }
    close_pool();
}

/* The library must leave these numbers to the program. */
static void closes_standard_descriptors(void)
{
    close_pool();
    int errors = dup(STDERR_FILENO);
    for (int descriptor = 0; descriptor <= STDERR_FILENO; descriptor++) close(descriptor);
    OK(write_row(PATIENCE_MS));
    struct stat file;
    for (int descriptor = 0; descriptor <= STDERR_FILENO; descriptor++) {
        CHECK(fstat(descriptor, &file) != 0 || S_ISCHR(file.st_mode));
        CHECK(dup2(errors, descriptor) == descriptor);
    }
}

/* Without the privilege, there is none to drop. */
static void drops_privileges(void)
{
    if (geteuid() == 0) CHECK(system("chown -R 65534:65534 .") == 0 && setgid(65534) == 0 && setuid(65534) == 0);
}

static void tell_verdict(void) { _exit(write(VERDICT, "", 1) != 1); }

/* The last thread of a process runs the handlers of exit. */
static void ends_main_thread(void)
{
    close_pool();
    OK(write_row(PATIENCE_MS));
    close_pool();
    /* A process whose other threads stay has no verdict. */
    timer_t timer;
    CHECK(timer_create(CLOCK_MONOTONIC, &(struct sigevent){.sigev_notify = SIGEV_SIGNAL, .sigev_signo = SIGKILL}, &timer) == 0);
    CHECK(timer_settime(timer, 0, &(struct itimerspec){.it_value.tv_sec = PATIENCE_MS / 1000}, NULL) == 0);
    CHECK(atexit(tell_verdict) == 0);
    pthread_exit(NULL);
}

static const struct event {
    const char *name;
    void (*happen)(void);
    /* What an error has to say. NULL if there must be none. */
    const char *words;
    bool has_port;
} EVENTS[] = {
    {"fork", forks, NULL, false},
    {"closefrom", closes_descriptors, NULL, false},
    {"child", keeps_a_child, NULL, false},
    {"stdio", closes_standard_descriptors, NULL, false},
    {"daemon", daemonizes, NULL, false},
    {"parent-killed", outlives_parent, NULL, false},
    {"daemon-with-port", daemonizes, NULL, true},
    {"exec", executes, NULL, false},
    {"exec-with-port", executes, NULL, true},
    {"chdir", changes_directory, NULL, false},
    {"pthread_cancel", cancels_thread, NULL, false},
    {"pthread_exit", ends_main_thread, NULL, false},
    {"setuid", drops_privileges, NULL, false},
    {"stack", has_small_stack, NULL, false},
    {"descriptors", limits_descriptors, "ulimit -n", false},
    {"memfd", denies_memfd, "allow memfd_create", false},
    {"aio", denies_aio, "allow io_setup", true},
};

static void finish(const char *words)
{
    /* Without a limit, the search for a leader would take all of the time. */
    if (words) strcat(place, "&retry_limit=2");
    quorate_status status = write_row(PATIENCE_MS);
    if (!status || !words || !strstr(quorate_error_text(error, NULL), words)) OK(status);
    close_pool();
    tell_verdict();
}

/* Starts a cell, and returns the descriptor of its verdict. */
static int start(const struct event *event, bool is_open, const char *process)
{
    static int cells;
    int ends[2], id = getpid(), port = 9300 + cells++;
    char folder[] = "life-XXXXXX";
    int length = snprintf(place, sizeof place, "dqlite://./data/app?node_process=%s", process);
    if (event->has_port) sprintf(place + length, "&node_linger=0&address=127.%d.%d.%d:%d", 1 + (id >> 16), id >> 8 & 255, id & 255, port);
    CHECK(pipe(ends) == 0);
    if (fork() == 0) {
        CHECK(mkdtemp(folder) && chdir(folder) == 0 && dup2(ends[1], VERDICT) == VERDICT);
        for (int descriptor = VERDICT + 1; descriptor < 64; descriptor++) close(descriptor);
        if (is_open) OK(write_row(PATIENCE_MS));
        event->happen();
        finish(event->words);
    }
    close(ends[1]);
    return ends[0];
}

/* Runs the four cells of an event at once, and returns how many pass. */
static int run(const struct event *event)
{
    const char *times[] = {"before", "after"}, *processes[] = {"caller", "separate"};
    int verdicts[4], passed = 0;
    char byte;
    for (int cell = 0; cell < 4; cell++) verdicts[cell] = start(event, cell % 2, processes[cell / 2]);
    for (int cell = 0; cell < 4; cell++) {
        bool has_passed = read(verdicts[cell], &byte, 1) == 1;
        if (!has_passed) fprintf(stderr, "failed: %s %s the first open, %s\n", event->name, times[cell % 2], processes[cell / 2]);
        passed += has_passed;
        close(verdicts[cell]);
        wait(NULL);
    }
    return passed;
}

int main(int count, char **arguments)
{
    if (count == 3) {
        snprintf(place, sizeof place, "%s", arguments[2]);
        finish(NULL);
    }
    const char *top = getenv("QUORATE_TEST_DIR"), *program = getenv("QUORATE_PROGRAM");
    /* The cells have other working directories. */
    if (program && (program = realpath(program, NULL))) setenv("QUORATE_PROGRAM", program, 1);
    CHECK(top && chdir(top) == 0);
    int cells = 0, passed = 0;
    for (size_t i = 0; i < sizeof EVENTS / sizeof *EVENTS; i++) {
        if (count == 2 && strcmp(arguments[1], EVENTS[i].name) != 0) continue;
        passed += run(&EVENTS[i]);
        cells += 4;
    }
    printf("%d of %d cells\n", passed, cells);
    return passed != cells;
}
