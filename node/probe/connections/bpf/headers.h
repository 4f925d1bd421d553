/* SPDX-License-Identifier: Apache-2.0 OR GPL-2.0-only */
/*
 * Finds the header of TCP or UDP in a packet at a socket. The headers are in one piece of memory there, so a program reads them without
 * calling a helper. That matters, because it runs for each packet of the machine.
 */

/* The result of a program that lets a packet pass. */
#define ALLOW 1

#define DNS_PORT 53

/* The part of the headers that the programs read: RFC 791, RFC 8200, RFC 9293 and RFC 768. */
#define IP_BYTES 20
#define TCP_BYTES 14
#define UDP_BYTES 8

struct headers {
	const u8 *ip;
	const u8 *transport; /* not checked yet: see `has_bytes` */
	u32 offset;          /* of `transport` */
	u32 protocol;
	int is_v4;
};

INLINE int has_bytes(const struct __sk_buff *skb, const u8 *from, u32 count)
{
	return from + count <= (const u8 *)(unsigned long)skb->data_end;
}

/* Returns 0 if the packet is too short. An extension header of IPv6 counts as a protocol. */
INLINE int find_headers(const struct __sk_buff *skb, struct headers *headers)
{
	const u8 *ip = (const u8 *)(unsigned long)skb->data;

	if (!has_bytes(skb, ip, IP_BYTES))
		return 0;
	headers->ip = ip;
	headers->is_v4 = ip[0] >> 4 == 4;
	headers->offset = headers->is_v4 ? (ip[0] & 0xf) * 4 : 40;
	headers->protocol = headers->is_v4 ? FIELD(ip[9]) : FIELD(ip[6]);
	headers->transport = ip + headers->offset;
	return 1;
}

INLINE struct bpf_sock *full_socket(struct __sk_buff *skb)
{
	struct bpf_sock *sk = skb->sk;

	return sk ? bpf_sk_fullsock(sk) : 0;
}

#ifndef BASIC
/* The network namespace of a socket of any protocol. */
INLINE u32 netns_of(struct bpf_sock *sk)
{
	/* The verifier has no type for a socket of UDP. A copy of its address is only a number. */
	struct sock *socket = (struct sock *)READ(sk);
	struct net *net = READ(socket->__sk_common.skc_net.net);

	return READ(net->ns.inum);
}
#endif
