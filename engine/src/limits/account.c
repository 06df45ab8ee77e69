/* The account of the process's memory: README.md.
 *
 * Linux grants memory that it does not have, and kills the process when that is used. So all that can grow claims its bytes here first,
 * and keeps the claim until they are filled. From then on the kernel's figure has them, until the heap really gives them back:
 *
 *     what can be claimed = what the kernel had left at the last look - the claims that were open then - all claims since */
#include "chores.h"
#include "limits/limits.h"
#include "requests/requests.h"

/* Only this fraction of the rest is given out without another look, for so many milliseconds. Other processes may take some. */
#define CREDIT_FRACTION 4
#define CREDIT_TIME 100
/* The milliseconds within which a large claim is usually filled. */
#define FILLING_TIME 10000
/* This stays for what nobody claims between two looks, and for the pages of files that are being written. */
#define UNCLAIMED (8 * MIB)
/* Connections that hold less together are not the cause of a shortage. */
#define LEAST_CROWD (8 * MIB)
/* Between two kinds of demand lies a fraction of what connections hold, up to so many bytes. */
#define MARGIN_FRACTION 12
#define WIDEST_MARGIN (4 * MIB)
/* A node frees what it can once less is left than this fraction of the memory, above what large work leaves. */
#define EARLY_FRACTION 8

/* `total` is the sum of all claims that were ever granted, and `base` what it was at the last look. It may reach each ceiling. */
static _Atomic int64_t open_claims, total, base, ceiling, ceiling_of_addresses, ceiling_of_bulk, size;
static _Atomic uint64_t next_look, filled_by;
/* `large` is what connections hold beyond their part of the crowd, and `passing` the log and the old pages. */
static _Atomic int64_t connections, crowd, large, passing;

/* What a demand has to leave for those that come before it. */
struct floor {
	int64_t pages, addresses;
};

/* A crowd leaves room for the data. Of that, `lent` is with work that will end, and so is no reason to refuse anybody. */
static int64_t floor_beside_crowd(enum demand demand, int64_t held, int64_t lent)
{
	int64_t room = quorate_room_for_data(), for_data = quorate_least(held, room - quorate_least(room, lent));
	int64_t margin = quorate_least(held / MARGIN_FRACTION, WIDEST_MARGIN);
	switch (demand) {
	case WORK_ON_DATA:
		return 2 * margin;
	case OTHER_WORK:
		return 2 * margin + for_data / 2;
	case NEW_CONNECTION:
		return 3 * margin + for_data;
	default:
		return margin;
	}
}

/* A floor of -UNLIMITED addresses is not looked at. */
static struct floor floor_of(enum demand demand)
{
	static const int64_t beyond_unclaimed[DEMANDS] = {
		[LAST_RESORT] = -6 * MIB,  [LONG_ANSWER] = 6 * MIB,  [MORE_DATA] = 10 * MIB,
		[LARGE_COMMIT] = 10 * MIB, [LARGE_WRITE] = 12 * MIB, [BULK] = 16 * MIB,
	};
	int64_t held = crowd + connections * PER_CONNECTION, own = UNCLAIMED + beyond_unclaimed[demand];
	if (demand >= LARGE_COMMIT) {
		return (struct floor){ own, demand == LARGE_COMMIT ? -UNLIMITED : 0 };
	}
	/* Whether a block fits the heap is best known by trying. */
	if (demand == LAST_RESORT) {
		return (struct floor){ own, -UNLIMITED };
	}
	if (held < LEAST_CROWD) {
		return (struct floor){ own, own };
	}
	/* The heap may not give lent addresses back. */
	return (struct floor){ own + floor_beside_crowd(demand, held, passing + large + open_claims),
			       own + floor_beside_crowd(demand, held, 0) };
}

/* Returns what may be claimed of the memory. */
static int64_t look(void)
{
	int64_t from = total, open = open_claims;
	struct memory_amounts amounts = quorate_measure_memory(connections);
	/* While a large claim is being filled, it is open and in the kernel's figure too. What was left before holds then. */
	int64_t left = amounts.left - open, before = quorate_now() < filled_by ? quorate_least(ceiling - from, amounts.left) : left;
	left = before > left ? before : left;
	ceiling = from + left;
	size = amounts.size;
	base = from;
	next_look = quorate_now() + CREDIT_TIME;
	return left;
}

static _Atomic int64_t *addresses_of(enum demand demand)
{
	return demand > LARGE_COMMIT ? &ceiling_of_bulk : &ceiling_of_addresses;
}

static bool is_within(enum demand demand, struct floor floor, int64_t sum)
{
	return sum <= ceiling - floor.pages && (floor.addresses == -UNLIMITED || sum <= *addresses_of(demand) - floor.addresses);
}

/* A claim that cannot fit is never counted, so that it makes no other fail. */
static bool take(enum demand demand, struct floor floor, int64_t bytes)
{
	if (!is_within(demand, floor, total + bytes)) {
		return false;
	}
	open_claims += bytes;
	bool fits = is_within(demand, floor, total += bytes);
	open_claims -= fits ? 0 : bytes;
	return fits;
}

static bool take_after_look(enum demand demand, struct floor floor, int64_t bytes)
{
	int64_t from = total;
	if (look() < floor.pages + bytes && quorate_running != NULL && !quorate_is_on_loop(quorate_running)) {
		quorate_trim_heap();
		look();
	}
	/* Other claims have their addresses already, and the heap's answer is for this block alone. */
	bool is_bulk = demand > LARGE_COMMIT;
	int64_t left = is_bulk ? quorate_addresses_for_bulk(bytes) : quorate_addresses_left(floor.addresses + bytes, bytes);
	*addresses_of(demand) = from + left;
	*addresses_of(is_bulk ? LIGHT_WORK : BULK) = from + (is_bulk ? quorate_addresses_left(0, 0) : quorate_addresses_for_bulk(0));
	return (floor.addresses == -UNLIMITED || bytes <= left - floor.addresses) &&
	       take(demand, (struct floor){ floor.pages, -UNLIMITED }, bytes);
}

bool quorate_claim(int64_t *claim, enum demand demand, int64_t bytes)
{
	quorate_end_claim(claim);
	struct floor floor = floor_of(demand);
	int64_t from = base, since = total + bytes - from;
	bool has_credit = quorate_now() < next_look && is_within(demand, floor, from + CREDIT_FRACTION * since);
	bool fits = (has_credit && take(demand, floor, bytes)) || take_after_look(demand, floor, bytes);
	*claim = fits ? bytes : 0;
	if (*claim > LARGE_WORK) {
		filled_by = quorate_now() + FILLING_TIME;
	}
	return fits;
}

void quorate_set_claim(int64_t *claim, int64_t bytes)
{
	if (bytes != *claim) {
		open_claims += bytes - *claim;
		total += bytes > *claim ? bytes - *claim : 0;
		*claim = bytes;
	}
}

void quorate_end_claim(int64_t *claim)
{
	quorate_set_claim(claim, 0);
}

bool quorate_has_room(enum demand demand, int64_t bytes)
{
	int64_t claim = 0;
	bool fits = quorate_claim(&claim, demand, bytes);
	quorate_end_claim(&claim);
	return fits;
}

int64_t quorate_memory_left(void)
{
	if (quorate_now() >= next_look) {
		int64_t from = total;
		look();
		ceiling_of_addresses = from + quorate_addresses_left(0, 0);
		ceiling_of_bulk = from + quorate_addresses_for_bulk(0);
	}
	return quorate_least(ceiling, ceiling_of_addresses) - base;
}

int64_t quorate_known_memory_size(void)
{
	quorate_memory_left();
	return size;
}

bool quorate_is_short_of_memory(void)
{
	quorate_memory_left();
	return ceiling - base < floor_of(BULK).pages + size / EARLY_FRACTION;
}

void quorate_crowd_count(struct share *share, int64_t bytes)
{
	int64_t before = share->held, now = bytes / CROWD_STEP * CROWD_STEP;
	if (now != before) {
		int64_t more = quorate_least(now, LARGE_WORK) - quorate_least(before, LARGE_WORK);
		crowd += more;
		large += now - before - more;
		share->held = now;
	}
}

bool quorate_has_crowd(void)
{
	return crowd + connections * PER_CONNECTION >= LEAST_CROWD;
}

void quorate_count_passing(int64_t bytes)
{
	passing = bytes;
}

void quorate_count_connections(int more)
{
	connections += more;
}

void quorate_read_account(uint64_t figures[FIGURES])
{
	struct memory_amounts amounts = quorate_measure_memory(connections);
	int64_t addresses = (int64_t)quorate_address_size();
	figures[OF_LIMIT] = (uint64_t)quorate_least(amounts.size, addresses);
	figures[OF_KERNEL] = (uint64_t)(addresses < amounts.size ? addresses - quorate_addresses_left(0, 0) : amounts.used);
	figures[OF_CLAIMS] = (uint64_t)open_claims;
	figures[OF_CONNECTIONS] = (uint64_t)(connections * PER_CONNECTION);
}
