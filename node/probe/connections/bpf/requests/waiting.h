/* SPDX-License-Identifier: Apache-2.0 OR GPL-2.0-only */
/*
 * The requests that have no response yet, for user space. Each request passes through here, so this is an array and not a hash map. A
 * request whose slot is taken is left out, so that the old ones stay.
 */

struct {
	NUMBER(type, ARRAY);
	NUMBER(max_entries, WAITING_PAGES);
	TYPE(key, u32);
	TYPE(value, struct open_request[PAGE_SLOTS]);
} waiting SECTION(".maps");

struct {
	NUMBER(type, ARRAY);
	NUMBER(max_entries, 1);
	TYPE(key, u32);
	TYPE(value, u32);
} last_slot SECTION(".maps");

#define SLOTS (WAITING_PAGES * PAGE_SLOTS)

/* It is odd, so connections get all slots in turn. The streams of a connection use the slots in between. */
#define SLOT_STEP 61

/* A number for a new connection. Two CPUs can get the same slot, so a hash of the time tells their connections apart. */
INLINE u32 new_owner(u64 now, u32 side)
{
	u32 zero = 0;
	u32 *slot = bpf_map_lookup_elem(&last_slot, &zero);
	u32 hash = ((now + side) * 0x9e3779b97f4a7c15ULL >> 46) + 1;

	return hash * SLOTS + (slot ? (*slot += SLOT_STEP) % SLOTS : 0);
}

INLINE struct open_request *slot_of(u32 owner)
{
	u32 number = owner / PAGE_SLOTS % WAITING_PAGES;
	struct open_request *page = bpf_map_lookup_elem(&waiting, &number);

	return page ? &page[owner % PAGE_SLOTS] : 0;
}

INLINE void start_waiting(tcp_end *tcp, u32 owner, u8 protocol, u64 now)
{
	struct open_request *slot = slot_of(owner);
	struct key key = { .protocol = protocol };

	if (!slot || (slot->owner && slot->owner != owner))
		return;
	read_key(tcp, &key);
	slot->asked_ns = now;
	slot->key = key;
	slot->owner = owner;
}

INLINE void stop_waiting(u32 owner)
{
	struct open_request *slot = slot_of(owner);

	if (slot && slot->owner == owner)
		slot->owner = 0;
}
