/* SPDX-License-Identifier: Apache-2.0 OR GPL-2.0-only */
/*
 * Whose socket a packet belongs to. This needs the structs of the kernel, and so BTF.
 *
 * The BASIC programs use only the stable interface of linux/bpf.h, which does not name the network namespace. So their keys have the
 * namespace 0, and a cgroup for servers too. User space looks up the namespace of this cgroup.
 */

#ifndef BASIC

/* One end of a connection. This is a macro, because the loader would look for the name of a typedef in the kernel. */
#define tcp_end struct tcp_sock

INLINE tcp_end *end_of_tcp(UNUSED struct __sk_buff *skb, struct bpf_sock *sk, UNUSED int is_v4)
{
	return bpf_skc_to_tcp_sock(sk);
}

INLINE tcp_end *tcp_socket(struct __sk_buff *skb)
{
	struct bpf_sock *sk = full_socket(skb);

	return sk ? bpf_skc_to_tcp_sock(sk) : 0;
}

/* An accepted socket inherits the backlog of its listener. This also works for connections that are older than the programs. */
INLINE u32 side_of(tcp_end *tcp)
{
	return tcp->inet_conn.icsk_inet.sk.sk_max_ack_backlog ? SERVER : CLIENT;
}

INLINE int has_received(tcp_end *tcp, UNUSED struct bpf_sock *sk)
{
	return tcp->bytes_received != 0;
}

/* Fills in all fields except the protocol and the code. */
INLINE void read_key(tcp_end *tcp, struct key *key)
{
	struct sock_common *socket = &tcp->inet_conn.icsk_inet.sk.__sk_common;
	u32 *remote = (u32 *)key->remote;
	u16 ports[2] = { socket->skc_dport, tcp->inet_conn.icsk_inet.inet_sport };
	u32 v4 = socket->skc_daddr;

	/* Both fields are read, because the verifier accepts only one offset for each instruction. */
	asm volatile("" : "+r"(ports[0]), "+r"(ports[1]), "+r"(v4));
	key->side = side_of(tcp);
	key->netns = socket->skc_net.net->ns.inum;
	key->cgroup = key->side == CLIENT ? bpf_sk_cgroup_id(tcp) : 0;
	key->port = key->side == SERVER ? ports[1] : ports[0];
	if (socket->skc_family == AF_INET6) {
#pragma clang loop unroll(full)
		for (int i = 0; i < 4; i++)
			remote[i] = socket->skc_v6_daddr.in6_u.u6_addr32[i];
	} else {
		remote[2] = BIG32(0xffff);
		remote[3] = v4;
	}
}

/* Fills in the namespace and the cgroup, for the side in the key. */
INLINE void read_udp_owner(struct bpf_sock *sk, struct key *key)
{
	key->netns = netns_of(sk);
	key->cgroup = key->side == CLIENT ? bpf_sk_cgroup_id(sk) : 0;
}

#else

/* The key of a socket is stored at its first packet, because finding the side is slow, and a closed socket has no port. */
typedef struct key tcp_end;

struct {
	NUMBER(type, SK_STORAGE);
	NUMBER(map_flags, BPF_F_NO_PREALLOC);
	TYPE(key, int);
	TYPE(value, tcp_end);
} tcp_ends SECTION(".maps");

/* Whether somebody listens on the address of a socket. Without a remote address, the look-up finds only listeners. */
INLINE int has_listener(struct __sk_buff *skb, struct bpf_sock *sk, int is_v4)
{
	struct tuple_v4 v4 = { .daddr = FIELD(sk->src_ip4), .dport = BIG16(FIELD(sk->src_port)) };
	struct tuple_v6 v6 = { .dport = v4.dport };

#pragma clang loop unroll(full)
	for (int i = 0; i < 4; i++)
		v6.daddr[i] = FIELD(sk->src_ip6[i]);
	struct bpf_sock *listener = is_v4 ? bpf_sk_lookup_tcp(skb, &v4, sizeof(v4), BPF_F_CURRENT_NETNS, 0) :
					    bpf_sk_lookup_tcp(skb, &v6, sizeof(v6), BPF_F_CURRENT_NETNS, 0);

	if (!listener)
		return 0;
	bpf_sk_release(listener);
	return 1;
}

INLINE tcp_end *end_of_tcp(struct __sk_buff *skb, struct bpf_sock *sk, int is_v4)
{
	if (sk->type != SOCK_STREAM)
		return 0; /* a raw socket can send and receive TCP too */
	tcp_end *end = bpf_sk_storage_get(&tcp_ends, sk, 0, BPF_SK_STORAGE_GET_F_CREATE);

	if (!end || end->port)
		return end;
	u32 *remote = (u32 *)end->remote;

	if (is_v4) {
		remote[2] = BIG32(0xffff);
		remote[3] = FIELD(sk->dst_ip4);
	} else {
#pragma clang loop unroll(full)
		for (int i = 0; i < 4; i++)
			remote[i] = FIELD(sk->dst_ip6[i]);
	}
	end->cgroup = bpf_sk_cgroup_id(sk);
	end->side = has_listener(skb, sk, is_v4) ? SERVER : CLIENT;
	end->port = end->side == SERVER ? BIG16(FIELD(sk->src_port)) : FIELD(sk->dst_port);
	return end;
}

INLINE u32 side_of(tcp_end *tcp)
{
	return tcp->side;
}

INLINE int has_received(UNUSED tcp_end *tcp, struct bpf_sock *sk)
{
	struct bpf_tcp_sock *counters = bpf_tcp_sock(sk);

	return counters && counters->bytes_received;
}

INLINE void read_key(tcp_end *tcp, struct key *key)
{
	u8 protocol = key->protocol;

	*key = *tcp;
	key->protocol = protocol;
}

INLINE void read_udp_owner(struct bpf_sock *sk, struct key *key)
{
	key->cgroup = bpf_sk_cgroup_id(sk);
}

#endif
