// Go holds back a call from a thread that it has not started until all packages are initialized (cgocallbackg1 in its runtime).
// A pool that is opened in an init function would wait for its own threads. So goroutines make their calls until then.

#define _XOPEN_SOURCE 700

#include "entry.h"
#include "_cgo_export.h"

#include <pthread.h>
#include <signal.h>

struct qg_callback {
	qg_function function;
	uintptr_t handle;
	void *data;
	size_t length;
	int64_t number, result;
	bool is_done;
	qg_callback *next;
};

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static pthread_cond_t changed = PTHREAD_COND_INITIALIZER;
static qg_callback *waiting;
static _Atomic bool is_relaying;

static int64_t call(const qg_callback *c)
{
	quorate_cancel *current = (quorate_cancel *)qg_current;
	switch (c->function) {
	case QG_BALANCE:
		return (int64_t)quorateGoBalance(c->handle, c->data, c->length);
	case QG_CREDENTIALS:
		return quorateGoCredentials(c->handle, c->data);
	case QG_DIAL:
		return quorateGoDial(c->handle, c->data, c->length, c->number, current);
	case QG_STORE_GET:
		return quorateGoStoreGet(c->handle, c->data, current);
	case QG_STORE_SET:
		return quorateGoStoreSet(c->handle, c->data);
	case QG_VERIFY:
		return quorateGoVerify(c->handle, c->data, c->length);
	case QG_CLOSE_SOCKET:
		quorateGoCloseSocket(c->handle);
		break;
	case QG_FORGET:
		quorateGoForget(c->handle);
		break;
	case QG_LOG:
		quorateGoLog(c->handle, (int32_t)c->number, c->data, c->length);
		break;
	case QG_NOTICE:
		quorateGoNotice(c->handle, (int32_t)c->number, c->data);
		break;
	case QG_REPORT:
		quorateGoReport(c->handle, c->data);
		break;
	case QG_ROLES:
		quorateGoRoles(c->handle, (uint64_t)c->number, c->data);
		break;
	}
	return 0;
}

// Go gives each of its threads a signal stack, and the library gives none.
static bool is_thread_of_go(void)
{
	stack_t stack;
	return sigaltstack(NULL, &stack) == 0 && (stack.ss_flags & SS_DISABLE) == 0;
}

int64_t qg_call_go(qg_function function, void *user_data, const void *data, size_t length, int64_t number)
{
	qg_callback callback = { function, (uintptr_t)user_data, (void *)data, length, number, 0, false, NULL };
	if (is_relaying && !is_thread_of_go()) {
		pthread_mutex_lock(&lock);
		if (is_relaying) {
			callback.next = waiting;
			waiting = &callback;
			pthread_cond_broadcast(&changed);
			while (!callback.is_done) {
				pthread_cond_wait(&changed, &lock);
			}
		}
		pthread_mutex_unlock(&lock);
	}
	return callback.is_done ? callback.result : call(&callback);
}

void qg_forget(void *user_data)
{
	qg_call_go(QG_FORGET, user_data, NULL, 0, 0);
}

static void *end_relay(void *unused)
{
	quorateGoAwaitInit();
	pthread_mutex_lock(&lock);
	is_relaying = false;
	pthread_cond_broadcast(&changed);
	pthread_mutex_unlock(&lock);
	return unused;
}

int qg_begin_relay(void)
{
	pthread_t thread;
	is_relaying = true;
	int code = pthread_create(&thread, NULL, end_relay, NULL);
	if (code == 0) {
		pthread_detach(thread);
	} else {
		is_relaying = false;
	}
	return code;
}

qg_callback *qg_next_callback(void)
{
	pthread_mutex_lock(&lock);
	while (waiting == NULL && is_relaying) {
		pthread_cond_wait(&changed, &lock);
	}
	qg_callback *callback = waiting;
	waiting = callback == NULL ? NULL : callback->next;
	pthread_mutex_unlock(&lock);
	return callback;
}

void qg_run_callback(qg_callback *callback)
{
	callback->result = call(callback);
	pthread_mutex_lock(&lock);
	callback->is_done = true;
	pthread_cond_broadcast(&changed);
	pthread_mutex_unlock(&lock);
}
