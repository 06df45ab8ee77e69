/* Decides when a thread polls for a moment before it sleeps. Waking it would take longer than a short call.
 *
 * Polling is in vain if the other side is slow, or has no processor of its own. So each failure in a row doubles the number of waits
 * without it. */
#ifndef QUORATE_POLLING_H
#define QUORATE_POLLING_H

#include "common.h"

/* Nanoseconds. The other side may have to wake up first. */
#define POLLING_TIME 50000
#define LONGEST_POLLING_PAUSE 255

struct polling {
	unsigned left_out, next_pause;
};

/* Reports whether `is_ready` has returned true. */
static inline bool quorate_poll_briefly(struct polling *polling, bool (*is_ready)(void *), void *context)
{
	if (polling->left_out > 0) {
		polling->left_out--;
		return false;
	}
	for (uint64_t end = uv_hrtime() + POLLING_TIME; uv_hrtime() < end;) {
		if (is_ready(context)) {
			polling->next_pause /= 2;
			return true;
		}
	}
	polling->left_out = polling->next_pause;
	polling->next_pause = (2 * polling->next_pause + 1) & LONGEST_POLLING_PAUSE;
	return false;
}

#endif
