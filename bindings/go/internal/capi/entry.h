// The way from a thread of the library into Go.

#ifndef QUORATE_GO_ENTRY_H
#define QUORATE_GO_ENTRY_H

#include "shim.h"

typedef enum {
	QG_BALANCE,
	QG_CLOSE_SOCKET,
	QG_CREDENTIALS,
	QG_DIAL,
	QG_FORGET,
	QG_LOG,
	QG_NOTICE,
	QG_REPORT,
	QG_ROLES,
	QG_STORE_GET,
	QG_STORE_SET,
	QG_VERIFY,
} qg_function;

// Calls an exported function with those of the arguments that it takes.
int64_t qg_call_go(qg_function function, void *user_data, const void *data, size_t length, int64_t number);
void qg_forget(void *user_data);

typedef struct qg_callback qg_callback;

// Has callbacks relayed until all packages are initialized. Returns 0, or the error of pthread_create.
int qg_begin_relay(void);
// Waits for a callback. Returns NULL once the relay has ended.
qg_callback *qg_next_callback(void);
void qg_run_callback(qg_callback *callback);

#endif
