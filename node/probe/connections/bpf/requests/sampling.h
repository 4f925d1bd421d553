/* SPDX-License-Identifier: Apache-2.0 OR GPL-2.0-only */
/*
 * The budget. If both a CPU and a connection have many requests, the programs follow only a random sample of the further requests on this
 * connection, and each of these counts several times. So quiet connections are always counted exactly, and the errors of busy ones stay
 * visible.
 */

/* The numbers of requests in a round that are counted exactly. A request counts at each of its two ends. */
#define EXACT_PER_CPU 20000
#define EXACT_PER_CONNECTION 32

/* One in this many further requests is followed. */
#define SAMPLE_WEIGHT 8

enum sampling {
	EXACT,
	IN_SAMPLE,
	SKIPPED,
};

/* The requests of a CPU or a connection in a round. */
struct allowance {
	u16 round;
	u16 used;
};

/* The number of the round. User space increases it each time it reads the rows, which is every two seconds. */
struct {
	NUMBER(type, ARRAY);
	NUMBER(max_entries, 1);
	TYPE(key, u32);
	TYPE(value, u32);
} rounds SECTION(".maps");

struct {
	NUMBER(type, PERCPU_ARRAY);
	NUMBER(max_entries, 1);
	TYPE(key, u32);
	TYPE(value, struct allowance);
} cpu_allowance SECTION(".maps");

/* Counts a request. Returns whether it exceeds the limit. */
INLINE int exceeds(struct allowance *allowance, u16 round, u16 limit)
{
	if (allowance->round != round)
		*allowance = (struct allowance){ .round = round };
	if (allowance->used >= limit)
		return 1;
	allowance->used++;
	return 0;
}

/* Decides how the next request of a connection counts. `random` is the state of its generator, at first 0. */
INLINE u8 sampling_of_next(struct allowance *of_connection, u32 *random)
{
	u32 zero = 0;
	u32 *round = bpf_map_lookup_elem(&rounds, &zero);
	struct allowance *of_cpu = bpf_map_lookup_elem(&cpu_allowance, &zero);

	if (!round || !of_cpu)
		return EXACT;
	int is_connection_busy = exceeds(of_connection, *round, EXACT_PER_CONNECTION);

	if (!exceeds(of_cpu, *round, EXACT_PER_CPU) || !is_connection_busy)
		return EXACT;
	/* A linear congruential generator (Numerical Recipes) saves the call of a helper. Only its high bits are random. */
	*random = (*random ?: bpf_get_prandom_u32()) * 1664525 + 1013904223;
	return *random <= ~0U / SAMPLE_WEIGHT ? IN_SAMPLE : SKIPPED;
}
