/* SPDX-License-Identifier: Apache-2.0 OR GPL-2.0-only */
/*
 * Copies the DNS messages of this machine into a ring buffer, each with the network namespace of its socket:
 *
 *   - the queries that a socket sends, also to Docker's embedded resolver;
 *   - the responses that such a socket receives, from any port, because address translation can change it;
 *   - the queries that a server of the host gets from others, because it may pass them on as its own.
 *
 * Both programs run for each packet of each socket, and could drop it. So `observe` returns nothing, and they always return ALLOW.
 */

#include "kernel.h"
#include "headers.h"

char LICENSE[] SECTION("license") = "GPL";

/* Inode of the network namespace of the host. Set by the loader. */
volatile const u32 HOST_NETNS = 0;

/* It holds about 700 queries with their responses. */
#define RING_BYTES 262144

/* 127.0.0.11. A query to Docker's embedded resolver already has a translated port. */
#define EMBEDDED_RESOLVER 0x7f00000b

/* `dns_tap.rs` reads this struct, which the payload follows. */
struct message {
	u32 netns;
	u32 length; /* of the payload. A longer one is cut */
	u16 port;   /* of the socket */
	u8 is_tcp;
	u8 is_egress;
};

struct {
	NUMBER(type, RINGBUF);
	NUMBER(max_entries, RING_BYTES);
} messages SECTION(".maps");

/* The number of messages for which the ring buffer had no room. */
struct {
	NUMBER(type, ARRAY);
	NUMBER(max_entries, 1);
	TYPE(key, u32);
	TYPE(value, u64);
} dropped SECTION(".maps");

/* Marks the UDP sockets that have sent a query. */
struct {
	NUMBER(type, SK_STORAGE);
	NUMBER(map_flags, BPF_F_NO_PREALLOC);
	TYPE(key, int);
	TYPE(value, u32);
} clients SECTION(".maps");

/* `room` must be a constant power of two. Returns 0 if the ring buffer is full. */
INLINE int submit(struct __sk_buff *skb, const struct message *message, u32 offset, u32 room)
{
	struct message *copy = bpf_ringbuf_reserve(&messages, sizeof(*copy) + room, 0);
	u64 last = message->length - 1;

	if (!copy)
		return 0;
	*copy = *message;
	/* Hides the bound from clang, so that the mask stays. Linux 5.10 needs it. */
	asm volatile("" : "+r"(last));
	bpf_skb_load_bytes(skb, offset, copy + 1, (last & (room - 1)) + 1);
	bpf_ringbuf_submit(copy, 0);
	return 1;
}

/* Whether a message begins like a standard query, or like its response: with the opcode 0 and one question (RFC 1035, 4.1.1). */
INLINE int is_dns(struct __sk_buff *skb, u32 offset)
{
	u8 header[6];

	return !bpf_skb_load_bytes(skb, offset, header, sizeof(header)) && !(header[2] & 0x78) && header[4] == 0 && header[5] == 1;
}

/* Copies the payload, which begins at `offset`. Responses over UDP usually have at most 1,232 bytes. */
INLINE void copy_payload(struct __sk_buff *skb, struct bpf_sock *sk, u32 offset, u8 is_tcp, u8 is_egress)
{
	/* Over TCP, a message follows its length. */
	if (skb->len <= offset || !is_dns(skb, is_tcp ? offset + 2 : offset))
		return;
	u32 length = skb->len - offset, zero = 0;
	struct message message = {
		.netns = netns_of(sk),
		.length = length < 2048 ? length : 2048,
		.port = FIELD(sk->src_port),
		.is_tcp = is_tcp,
		.is_egress = is_egress,
	};
	int has_room = length <= 128 ? submit(skb, &message, offset, 128) :
		       length <= 512 ? submit(skb, &message, offset, 512) :
				       submit(skb, &message, offset, 2048);
	u64 *count = has_room ? 0 : bpf_map_lookup_elem(&dropped, &zero);

	if (count)
		__sync_fetch_and_add(count, 1);
}

INLINE void observe_tcp(struct __sk_buff *skb, const struct headers *headers, u8 is_egress)
{
	struct bpf_sock *sk = skb->sk;

	if (!sk || FIELD(sk->dst_port) != BIG16(DNS_PORT) || !has_bytes(skb, headers->transport, TCP_BYTES))
		return;
	u32 offset = headers->offset + (headers->transport[12] >> 4) * 4;

	sk = bpf_sk_fullsock(sk);
	if (sk)
		copy_payload(skb, sk, offset, 1, is_egress);
}

/* Whether a packet comes from a socket of its own network namespace. */
INLINE int is_local(struct __sk_buff *skb, const struct headers *headers)
{
	u32 addresses[8];

	if (headers->is_v4)
		return headers->ip[12] == 127 || *(u32 *)&headers->ip[12] == *(u32 *)&headers->ip[16];
	if (bpf_skb_load_bytes(skb, 8, addresses, sizeof(addresses)))
		return 1;
	return addresses[0] == addresses[4] && addresses[1] == addresses[5] && addresses[2] == addresses[6] &&
	       addresses[3] == addresses[7];
}

INLINE void observe_udp(struct __sk_buff *skb, const struct headers *headers, u8 is_egress)
{
	if (!has_bytes(skb, headers->transport, UDP_BYTES))
		return;
	int is_to_server = *(u16 *)&headers->transport[2] == BIG16(DNS_PORT);

	if (is_egress && !is_to_server && !(headers->is_v4 && *(u32 *)&headers->ip[16] == BIG32(EMBEDDED_RESOLVER)))
		return;
	struct bpf_sock *sk = full_socket(skb);

	if (!sk || FIELD(sk->type) != SOCK_DGRAM)
		return;
	if (bpf_sk_storage_get(&clients, sk, 0, is_egress ? BPF_SK_STORAGE_GET_F_CREATE : 0) ||
	    (!is_egress && is_to_server && !is_local(skb, headers) && netns_of(sk) == HOST_NETNS))
		copy_payload(skb, sk, headers->offset + UDP_BYTES, 0, is_egress);
}

INLINE void observe(struct __sk_buff *skb, u8 is_egress)
{
	struct headers headers;

	if (!find_headers(skb, &headers))
		return;
	if (headers.protocol == IPPROTO_TCP)
		observe_tcp(skb, &headers, is_egress);
	else if (headers.protocol == IPPROTO_UDP)
		observe_udp(skb, &headers, is_egress);
}

SECTION("cgroup_skb/ingress")
int ingress(struct __sk_buff *skb)
{
	observe(skb, 0);
	return ALLOW;
}

SECTION("cgroup_skb/egress")
int egress(struct __sk_buff *skb)
{
	observe(skb, 1);
	return ALLOW;
}
