/* SPDX-License-Identifier: Apache-2.0 OR GPL-2.0-only */
/* DNS over UDP. The code is the RCODE. */

/* User space removes the queries that get no response. */
struct {
	NUMBER(type, HASH);
	NUMBER(map_flags, BPF_F_NO_PREALLOC);
	NUMBER(max_entries, QUERIES_MAX);
	TYPE(key, struct query_key);
	TYPE(value, struct open_request);
} queries SECTION(".maps");

/* Pairs the queries and responses of DNS by their ids (RFC 768, RFC 1035 section 4.1.1). */
INLINE void observe_udp(struct __sk_buff *skb, u32 offset, u32 is_egress, int is_v4)
{
	struct bpf_sock *sk = full_socket(skb);
	u8 head[12];

	if (!sk || bpf_skb_load_bytes(skb, offset, head, sizeof(head)))
		return;
	u32 ports = big32_at(head), is_query = !(head[10] & 0x80);

	/* The storage marks the sockets of DNS, because address translation can change the port of a response. */
	if ((is_query && (ports & 0xffff) != DNS_PORT) ||
	    !bpf_sk_storage_get(&connections, sk, 0, is_query ? BPF_SK_STORAGE_GET_F_CREATE : 0))
		return;
	u32 side = is_query == is_egress ? CLIENT : SERVER, own_port = sk->src_port;
	struct open_request query = {
		.asked_ns = bpf_ktime_get_ns(),
		.key = { .port = BIG16(DNS_PORT), .side = side, .protocol = DNS },
	};

	read_udp_owner(sk, &query.key);
	struct query_key id = {
		.netns = query.key.netns,
		.cgroup = query.key.cgroup,
		.side = side,
		.client_port = side == CLIENT ? own_port : is_query ? ports >> 16 : ports,
		.id = head[8] << 8 | head[9],
	};

	if (is_v4) {
		query.key.remote[10] = query.key.remote[11] = 0xff;
		bpf_skb_load_bytes(skb, is_egress ? 16 : 12, &query.key.remote[12], 4);
	} else {
		bpf_skb_load_bytes(skb, is_egress ? 24 : 8, query.key.remote, 16);
	}
	if (is_query) {
		if (bpf_map_update_elem(&queries, &id, &query, BPF_NOEXIST) == -E2BIG)
			count(LOST_ROWS);
		return;
	}
	struct open_request *open = bpf_map_lookup_elem(&queries, &id);

	if (!open)
		return;
	struct event event = {
		.waited_ns = query.asked_ns - open->asked_ns,
		.code = head[11] & 0xf,
		.counts[RESPONSE] = 1,
	};

	if (!bpf_map_delete_elem(&queries, &id))
		add(&query.key, &event);
}
