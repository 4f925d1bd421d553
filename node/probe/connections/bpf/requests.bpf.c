/* SPDX-License-Identifier: Apache-2.0 OR GPL-2.0-only */
/*
 * Counts the requests of all TCP connections and the DNS queries of this machine, and measures the time until each response.
 *
 * The first bytes of a packet show the protocol and the status. They never leave the kernel: user space reads only sums and error codes.
 *
 * Both programs run for each packet of each socket, and could drop it. So `observe` returns nothing, and they always return ALLOW.
 *
 * With BASIC defined, the programs need no BTF: they read no struct of the kernel (socket.h), and have no SEPARATE functions, whose
 * context the verifier recognizes only with BTF. The loader uses that object if the kernel has no BTF, or refuses the other.
 * tests/classifier/replay.c compiles this file for the host.
 */

#include "kernel.h"
#include "headers.h"
#include "requests/shared.h"
#include "requests/packet.h"
#include "requests/socket.h"
#include "requests/sampling.h"
#include "requests/rows.h"
#include "requests/waiting.h"
#include "requests/protocols.h"
#include "requests/turns.h"

char LICENSE[] SECTION("license") = "GPL";

struct {
	NUMBER(type, SK_STORAGE);
	NUMBER(map_flags, BPF_F_NO_PREALLOC);
	TYPE(key, int);
	TYPE(value, struct connection);
} connections SECTION(".maps");

#include "requests/dns.h"

/* Reads the header of TCP (RFC 9293). Returns 0 unless the packet has data, FIN or RST. */
INLINE int parse(struct __sk_buff *skb, const struct headers *headers, struct packet *packet)
{
	const u8 *tcp = headers->transport;

	if (!has_bytes(skb, tcp, TCP_BYTES))
		return 0;
	packet->flags = tcp[13];
	packet->offset = headers->offset + (tcp[12] >> 4) * 4;
	packet->length = skb->len > packet->offset ? skb->len - packet->offset : 0;
	packet->seq = BIG32(*(const u32 *)&tcp[4]);
	packet->ack = BIG32(*(const u32 *)&tcp[8]);
	return !(packet->flags & SYN) && (packet->length || packet->flags & (FIN | RST));
}

#ifndef BASIC
/* `is_first`: this packet has shown the protocol. */
INLINE void observe_http2(struct __sk_buff *skb, struct connection *connection, const struct packet *packet, u32 side, u64 now,
			  int is_first)
{
	/* A server can send its settings before the preface arrives. */
	u32 of_server = connection->has_sent[SERVER] ? connection->next_seq[SERVER] : packet->ack;

	if (packet->word == WORD('P', 'R', 'I', ' ')) {
		http2_begin(skb, packet->seq + PREFACE_BYTES, of_server);
	} else if (is_first) {
		/* Its turns so far were no requests, and its place is unknown. */
		struct event nothing = {};

		add_to_socket(skb, MULTIPLEXED, &nothing);
	}
	if (packet->length)
		http2_packet(skb, packet->offset, packet->seq, side, now);
	if (packet->flags & (FIN | RST))
		http2_forget(skb, 0);
}
#endif

/* Calls of helpers are the main cost. A bare ACK needs none, and a packet that tells nothing needs two. */
INLINE void observe_tcp(struct __sk_buff *skb, const struct headers *headers, u32 is_egress)
{
	struct packet packet = {};

	if (!parse(skb, headers, &packet))
		return;
	struct bpf_sock *sk = full_socket(skb);

	if (!sk || sk->state == TCP_LISTEN)
		return;
	struct connection *connection = bpf_sk_storage_get(&connections, sk, 0, BPF_SK_STORAGE_GET_F_CREATE);

	if (!connection || !is_counted(connection->protocol))
		return;
	int is_first = !connection->has_sent[CLIENT] && !connection->has_sent[SERVER];

	if (!is_first && tells_nothing(connection, &packet, connection->own_side ^ !is_egress))
		return;
	tcp_end *tcp = end_of_tcp(skb, sk, headers->is_v4);

	if (!tcp)
		return;
	u32 own_side = connection->own_side = side_of(tcp);
	u64 side = own_side ^ !is_egress;
	struct event event = { .is_sample = connection->sampling == IN_SAMPLE };
	u64 now = bpf_ktime_get_ns();
	int has_turns = connection->protocol != HTTP2;

	asm volatile("" : "+r"(side));
	side &= 1;
	if (has_turns && packet.length) {
		int has_missed = is_first && own_side == SERVER && has_received(tcp, sk);

		sends(skb, connection, &packet, &event, side, now, has_missed);
	}
#ifndef BASIC
	if (connection->protocol == HTTP2) {
		observe_http2(skb, connection, &packet, side, now, has_turns);
		return;
	}
#endif
	if (packet.flags & (FIN | RST))
		closes(connection, &packet, &event, side, now);
	note_waiting(tcp, connection, now);
	if (event.waited_ns || event.needs_row || event.counts[RESPONSE] || event.counts[UNANSWERED] || event.counts[OUT_OF_TURN] ||
	    event.counts[FAILED_HANDSHAKE])
		add_to_tcp(tcp, connection->protocol, &event);
}

INLINE void observe(struct __sk_buff *skb, u32 is_egress)
{
	struct headers headers;

	count(is_egress ? EGRESS_RUNS : INGRESS_RUNS);
	if (!find_headers(skb, &headers))
		return;
	if (headers.protocol == IPPROTO_TCP)
		observe_tcp(skb, &headers, is_egress);
	else if (headers.protocol == IPPROTO_UDP)
		observe_udp(skb, headers.offset, is_egress, headers.is_v4);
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

/* A socket can be closed without a packet, for example after a timeout. Its requests then wait no longer. */
SECTION("cgroup/sock_release")
int release(struct bpf_sock *sk)
{
	struct connection *connection = bpf_sk_storage_get(&connections, sk, 0, 0);

	if (connection) {
		/* Its FIN follows. */
		connection->is_released = 1;
		stop_waiting(connection->owner);
	}
#ifndef BASIC
	struct streams *streams = bpf_sk_storage_get(&http2_streams, sk, 0, 0);

	if (streams)
		forget_streams(streams, ~0U);
#endif
	return ALLOW;
}
