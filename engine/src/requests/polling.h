/* Decides when a thread polls for a moment before it sleeps. Waking it would take longer than a short call.
 *
 * Polling is in vain if the other side is slow, or has no processor of its own. So each failure in a row doubles the number of waits
 * without it. */
#ifndef QUORATE_POLLING_H
#define QUORATE_POLLING_H

#include "common.h"

#define LONGEST_POLLING_PAUSE 255
/* Reading the clock takes longer than a look. */
#define LOOKS_PER_TIME 32

struct polling {
	unsigned left_out, next_pause;
};

/* Leaves the core to its other hardware thread, which may be the one that is awaited. */
static inline void quorate_relax(void)
{
#if defined(__x86_64__) || defined(__i386__)
	__builtin_ia32_pause();
#elif defined(__aarch64__)
	__asm__ volatile("yield");
#endif
}

/* Reports whether `is_ready` has returned true. */
static inline bool quorate_poll_briefly(struct polling *polling, bool (*is_ready)(void *), void *context)
{
	if (polling->left_out > 0) {
		polling->left_out--;
		return false;
	}
	for (uint64_t end = uv_hrtime() + POLLING_TIME; uv_hrtime() < end;) {
		for (int i = 0; i < LOOKS_PER_TIME; i++, quorate_relax()) {
			if (is_ready(context)) {
				polling->next_pause /= 2;
				return true;
			}
		}
	}
	polling->left_out = polling->next_pause;
	polling->next_pause = (2 * polling->next_pause + 1) & LONGEST_POLLING_PAUSE;
	return false;
}

#endif
