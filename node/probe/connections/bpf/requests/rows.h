/* SPDX-License-Identifier: Apache-2.0 OR GPL-2.0-only */
/* The sums that user space reads. */

/* Maximum number of clients with public addresses that get their own rows between two reads. */
#define VISITORS_MAX 512

struct {
	NUMBER(type, HASH);
	NUMBER(map_flags, BPF_F_NO_PREALLOC);
	NUMBER(max_entries, ROWS_MAX);
	TYPE(key, struct key);
	TYPE(value, struct row);
} rows SECTION(".maps");

/* User space empties it. */
struct {
	NUMBER(type, HASH);
	NUMBER(max_entries, VISITORS_MAX);
	TYPE(key, u8[16]);
	TYPE(value, u32);
} visitors SECTION(".maps");

/* Its only element stays zero. A row is too large for the stack. */
struct {
	NUMBER(type, ARRAY);
	NUMBER(max_entries, 1);
	TYPE(key, u32);
	TYPE(value, struct row);
} empty_row SECTION(".maps");

struct {
	NUMBER(type, PERCPU_ARRAY);
	NUMBER(max_entries, COUNTERS);
	TYPE(key, u32);
	TYPE(value, u64);
} counters SECTION(".maps");

INLINE void count(u32 counter)
{
	u64 *value = bpf_map_lookup_elem(&counters, &counter);

	if (value)
		*value += 1;
}

INLINE u32 bucket_of(u64 nanoseconds)
{
	u64 value = nanoseconds / 16000, bucket = 1;

	if (value < 4)
		return 0;
#pragma clang loop unroll(full)
	for (int shift = 16; shift; shift /= 2) {
		/* Without a branch, so that the verifier has one path. */
		u64 step = (((8ULL << (shift - 1)) - 1 - value) >> 63) * shift;

		value >>= step;
		bucket += 4 * step;
	}
	return bucket + (value & 3);
}

INLINE void add(struct key *key, const struct event *event)
{
	u32 zero = 0;

	key->code = event->code;
	if (key->side == SERVER && !is_private(key->remote) && !bpf_map_lookup_elem(&visitors, key->remote) &&
	    bpf_map_update_elem(&visitors, key->remote, &zero, BPF_ANY))
		__builtin_memset(key->remote, 0, sizeof(key->remote));
	struct row *row = bpf_map_lookup_elem(&rows, key);

	if (!row) {
		struct row *empty = bpf_map_lookup_elem(&empty_row, &zero);

		if (empty)
			bpf_map_update_elem(&rows, key, empty, BPF_NOEXIST);
		row = bpf_map_lookup_elem(&rows, key);
	}
	if (!row) {
		count(LOST_ROWS);
		return;
	}
	u32 weight = event->is_sample ? SAMPLE_WEIGHT : 1;

	if (event->is_sample)
		row->counts[SAMPLED]++; /* not atomic, because only a change matters */
#pragma clang loop unroll(full)
	for (int outcome = 0; outcome < SAMPLED; outcome++)
		if (event->counts[outcome])
			__sync_fetch_and_add(&row->counts[outcome], event->counts[outcome] * weight);
	if (!event->waited_ns)
		return;
	u64 bucket = bucket_of(event->waited_ns);

	asm volatile("" : "+r"(bucket));
	if (bucket < BUCKETS)
		__sync_fetch_and_add(&row->buckets[bucket], weight);
	else
		__sync_fetch_and_add(&row->buckets[BUCKETS - 1], weight);
}

INLINE void add_to_tcp(tcp_end *tcp, u8 protocol, const struct event *event)
{
	struct key key = { .protocol = protocol };

	read_key(tcp, &key);
	add(&key, event);
}

#ifndef BASIC
INLINE void add_to_socket(struct __sk_buff *skb, u8 protocol, const struct event *event)
{
	tcp_end *tcp = tcp_socket(skb);

	if (tcp)
		add_to_tcp(tcp, protocol, event);
}
#endif
