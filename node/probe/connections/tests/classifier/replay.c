/* SPDX-License-Identifier: Apache-2.0 OR GPL-2.0-only */
/*
 * Runs requests.bpf.c on the host, with the helpers of the kernel as functions.
 *
 * The input is a capture in the format pcap, with frames of Ethernet, IPv4 and TCP. The lower port of a connection is that of its server.
 * The program shows each packet to both ends, and then prints one line for each row and for each request that waits:
 *
 *   row SIDE PROTOCOL CODE COUNT... TIMED
 *   waiting SIDE PROTOCOL
 *
 * With FUZZER defined, it is a target of libFuzzer instead.
 */

#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "../../bpf/requests.bpf.c"

#define SOCKETS_MAX 512
#define INPUT_BYTES_MAX (1 << 22)

#define PCAP_HEADER_BYTES 24
#define RECORD_HEADER_BYTES 16
#define ETHERNET_BYTES 14

struct end {
	struct bpf_sock socket; /* first, so that both have one address */
	struct tcp_sock tcp;
	u32 ports;
	struct connection connection;
	struct streams streams;
};

static struct {
	u64 now;
	const u8 *packet;
	u32 packet_bytes;
	size_t ends, rows;
} replay;

static struct end ends[SOCKETS_MAX];
static struct key keys[ROWS_MAX];
static struct row sums[ROWS_MAX];
static struct open_request open_requests[WAITING_PAGES * PAGE_SLOTS];

void *bpf_map_lookup_elem(void *map, const void *key)
{
	static struct row zero_row;
	static u64 ignored;
	static u32 slot;

	if (map == &last_slot)
		return &slot;
	if (map == &waiting)
		return &open_requests[*(u32 *)key * PAGE_SLOTS];
	for (size_t i = 0; map == &rows && i < replay.rows; i++)
		if (!memcmp(&keys[i], key, sizeof(*keys)))
			return &sums[i];
	return map == &empty_row ? (void *)&zero_row : map == &counters ? &ignored : NULL;
}

long bpf_map_update_elem(void *map, const void *key, const void *value, UNUSED u64 flags)
{
	if (map == &rows && replay.rows < ROWS_MAX) {
		memcpy(&keys[replay.rows], key, sizeof(*keys));
		memcpy(&sums[replay.rows++], value, sizeof(*sums));
	}
	return 0;
}

long bpf_map_delete_elem(UNUSED void *map, UNUSED const void *key)
{
	return 0;
}

/* Without a map `cpu_allowance`, the programs take no samples. */
u32 bpf_get_prandom_u32(void)
{
	return 0;
}

u64 bpf_ktime_get_ns(void)
{
	return replay.now;
}

long bpf_skb_load_bytes(UNUSED const void *skb, u32 offset, void *to, u32 size)
{
	int is_outside = (u64)offset + size > replay.packet_bytes;

	if (is_outside)
		memset(to, 0, size);
	else
		memcpy(to, replay.packet + offset, size);
	return -is_outside;
}

struct bpf_sock *bpf_sk_fullsock(struct bpf_sock *sk)
{
	return sk;
}

void *bpf_sk_storage_get(void *map, void *sk, UNUSED void *value, UNUSED u64 flags)
{
	struct end *end = sk;

	return map == &connections ? (void *)&end->connection : &end->streams;
}

long bpf_probe_read_kernel(void *to, u32 size, const void *from)
{
	memcpy(to, from, size);
	return 0;
}

u64 bpf_sk_cgroup_id(UNUSED void *sk)
{
	return 1;
}

struct tcp_sock *bpf_skc_to_tcp_sock(void *sk)
{
	return &((struct end *)sk)->tcp;
}

static struct end *end_of(u16 own_port, u16 other_port)
{
	static struct net net;
	u32 ports = (u32)own_port << 16 | other_port;

	for (size_t i = 0; i < replay.ends; i++)
		if (ends[i].ports == ports)
			return &ends[i];
	if (replay.ends == SOCKETS_MAX)
		return NULL;
	struct end *end = &ends[replay.ends++];
	struct sock *socket = &end->tcp.inet_conn.icsk_inet.sk;

	*end = (struct end){ .ports = ports };
	socket->sk_max_ack_backlog = own_port < other_port;
	socket->__sk_common.skc_net.net = &net;
	return end;
}

static void take_packet(const u8 *packet, u32 bytes)
{
	if (bytes < 24 || packet[0] != 0x45 || packet[9] != IPPROTO_TCP)
		return;
	u32 ports = big32_at(packet + 20);
	struct end *sender = end_of(ports >> 16, ports), *receiver = end_of(ports, ports >> 16);

	if (!sender || !receiver)
		return;
	/* The kernel aligns the headers too. */
	u32 headers[(60 + TCP_BYTES + 3) / 4];
	u32 header_bytes = bytes < sizeof(headers) ? bytes : sizeof(headers);
	struct __sk_buff sent = { .len = bytes, .data = (unsigned long)headers, .sk = &sender->socket };

	memcpy(headers, packet, header_bytes);
	sent.data_end = sent.data + header_bytes;
	struct __sk_buff received = sent;

	received.sk = &receiver->socket;
	replay.packet = packet;
	replay.packet_bytes = bytes;
	if (egress(&sent) != ALLOW || ingress(&received) != ALLOW)
		abort();
}

int LLVMFuzzerTestOneInput(const u8 *capture, size_t size)
{
	size_t at = PCAP_HEADER_BYTES;

	replay.ends = replay.rows = 0;
	while (at + RECORD_HEADER_BYTES <= size) {
		const u8 *record = capture + at;
		size_t bytes = little32_at(record + 8);

		at += RECORD_HEADER_BYTES + bytes;
		replay.now = 1000 * (1000000ULL * little32_at(record) + little32_at(record + 4));
		if (at <= size && bytes > ETHERNET_BYTES)
			take_packet(record + RECORD_HEADER_BYTES + ETHERNET_BYTES, bytes - ETHERNET_BYTES);
	}
	return 0;
}

#ifndef FUZZER
int main(void)
{
	static u8 capture[INPUT_BYTES_MAX];

	LLVMFuzzerTestOneInput(capture, fread(capture, 1, sizeof(capture), stdin));
	for (size_t i = 0; i < replay.rows; i++) {
		u32 timed = 0;

		printf("row %u %u %u", keys[i].side, keys[i].protocol, keys[i].code);
		for (int outcome = 0; outcome < OUTCOMES; outcome++)
			printf(" %u", sums[i].counts[outcome]);
		for (int bucket = 0; bucket < BUCKETS; bucket++)
			timed += sums[i].buckets[bucket];
		printf(" %u\n", timed);
	}
	for (size_t i = 0; i < WAITING_PAGES * PAGE_SLOTS; i++)
		if (open_requests[i].owner)
			printf("waiting %u %u\n", open_requests[i].key.side, open_requests[i].key.protocol);
	return 0;
}
#endif
